package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/appliance/protect/remote"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

var fleetNodes, fleetGateways = []string{"p1", "p2", "p3"}, []string{"gw1", "gw2", "gw3", "gw4"}

// fleet is a cluster and its gateways, with simulated machines. Every node is a replica of every
// machine, and has a third of the standby disks.
type fleet struct {
	dir             string
	nodes, gateways []*harness.Daemon
	machines        []*fleetMachine
	still           atomic.Bool // the machines have stopped writing

	protectors     sync.WaitGroup
	stopProtectors context.CancelFunc
}

// withFleet protects n machines, waits for their first copies, and calls use. It then compares all
// standby disks with the machines.
func withFleet(ctx context.Context, o options, n int, use func(*fleet) error) (err error) {
	f := new(fleet)
	if f.dir, err = os.MkdirTemp("", "weir-bench-"); err != nil {
		return err
	}

	protecting, stop := context.WithCancel(ctx)
	f.stopProtectors = stop
	defer func() {
		stop()
		f.protectors.Wait()
		for _, d := range slices.Concat(f.gateways, f.nodes) {
			err = errors.Join(err, d.Kill())
		}
		err = errors.Join(err, os.RemoveAll(f.dir))
	}()

	if err := f.startDaemons(ctx, o); err != nil {
		return err
	}

	for i := range n {
		if err := f.protect(protecting, i); err != nil {
			return err
		}
	}

	if err := f.awaitPoints(ctx, time.Time{}); err != nil {
		return err
	}
	if err := use(f); err != nil {
		return err
	}
	return f.verify(ctx)
}

func (f *fleet) startDaemons(ctx context.Context, o options) error {
	certs := filepath.Join(f.dir, "certs")
	_, err := harness.Run(ctx, o.binary, "cluster", "init", "--out", certs, "--nodes", strings.Join(fleetNodes, ","), "--gateways", strings.Join(fleetGateways, ","))
	if err != nil {
		return err
	}

	start := func(list *[]*harness.Daemon, name string, args ...string) error {
		d, err := harness.Spec{
			Binary: o.binary,
			Data:   filepath.Join(f.dir, name),
			Log:    filepath.Join(f.dir, name+".log"),
			Args:   append(args, "--certs", filepath.Join(certs, name), "--admin", "127.0.0.1:0"),
		}.Start(ctx)
		if err == nil {
			*list = append(*list, d)
		}
		return err
	}

	var addrs []string
	for _, name := range fleetNodes {
		addr, err := testenv.ReserveAddress()
		if err != nil {
			return err
		}

		args := []string{"provider", "--listen", addr, "--bootstrap", "--replicas", "3"}
		if len(addrs) > 0 {
			args = append(args[:3], "--join", addrs[0])
		}
		if err := start(&f.nodes, name, args...); err != nil {
			return err
		}

		addrs = append(addrs, addr)
	}

	for _, name := range fleetGateways {
		if err := start(&f.gateways, name, "gateway", "--providers", strings.Join(addrs, ","), "--nbd", "127.0.0.1:0", "--iscsi", "off"); err != nil {
			return err
		}
	}

	return os.Mkdir(filepath.Join(f.dir, "standby"), 0o700)
}

func (f *fleet) gatewayOf(machine int) *client.Client {
	return f.gateways[machine%len(f.gateways)].Client
}

// protect starts the protector of machine number i, which runs until ctx is done.
func (f *fleet) protect(ctx context.Context, i int) error {
	m := newFleetMachine(i, f.still.Load)
	c, err := client.New(client.Options{Data: f.gateways[i%len(f.gateways)].Data}) // each agent has its own connections
	if err != nil {
		return err
	}

	of := calls.OfMachine{Machine: m.name}
	_, err = client.Do(ctx, c, calls.StartProtection, calls.StartProtectionIn{
		OfMachine: of,
		Body:      api.ProtectionStart{ProtectionSettings: api.ProtectionSettings{Kind: api.SourceOther}},
	})
	if err == nil {
		_, err = client.Do(ctx, c, calls.SetProtectionStandby, calls.SetProtectionStandbyIn{
			OfMachine: of,
			Body:      api.ProtectionStandby{Directory: filepath.Join(f.dir, "standby"), Node: fleetNodes[i%len(fleetNodes)]},
		})
	}

	if err != nil {
		return err
	}

	f.machines = append(f.machines, m)

	f.protectors.Go(func() {
		defer c.Close()
		_ = protect.Run(ctx, protect.Options{
			Machine: m.name,
			Source:  m,
			Target:  remote.Target{Client: c},
		}) // ends with ctx
	})

	return nil
}

// awaitPoints waits until every machine has standby disks, and a recovery point that was current at
// the given time or later.
func (f *fleet) awaitPoints(ctx context.Context, after time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, 15*time.Minute)
	defer cancel()

	for i := 0; i < len(f.machines); {
		p, err := client.Do(ctx, f.gatewayOf(i), calls.GetProtection, calls.OfMachine{Machine: f.machines[i].name})
		if err == nil && p.Point != nil && p.StandbyState == api.StandbyDisksReady && p.PointAge < time.Since(after).Seconds() {
			i++
			continue
		}
		if stopped := backoff.Sleep(ctx, time.Second); stopped != nil {
			return errors.Join(stopped, err, errors.New("no new recovery point of machine "+f.machines[i].name+": "+p.Reason))
		}
	}

	return nil
}

func (f *fleet) verify(ctx context.Context) error {
	f.still.Store(true)
	if err := f.awaitPoints(ctx, time.Now()); err != nil {
		return err
	}

	for i, m := range f.machines {
		if _, err := f.gatewayOf(i).Wait(ctx, api.MachineVolume(m.name, "a"), time.Minute, nil); err != nil {
			return err
		}
	}

	f.stopProtectors()
	f.protectors.Wait()

	for _, m := range f.machines {
		if err := m.compare(filepath.Join(f.dir, "standby", api.MachineVolume(m.name, "a")+".raw")); err != nil {
			return err
		}
	}

	return nil
}
