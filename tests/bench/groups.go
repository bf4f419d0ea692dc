package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// twoSites is a node and a gateway, each in a process of its own.
type twoSites struct{ node, gateway *harness.Daemon }

// startAcrossLink starts a node on the other machine of the network. Its admin port cannot be
// reached from here.
func startAcrossLink(ctx context.Context, network *harness.Network, spec harness.Spec, addr string) (*harness.Daemon, error) {
	argv := network.On(secondaryMachine, spec.Binary)
	spec.Binary = argv[0]
	spec.Args = append(argv[1:], spec.Args...)
	d, err := spec.Launch()
	if err != nil {
		return nil, err
	}
	if err := harness.WaitListening(ctx, addr); err != nil {
		return nil, errors.Join(fmt.Errorf("%w\n%s", err, d.LogTail()), d.Kill())
	}
	return d, nil
}

// withTwoSites starts a node and a gateway with the given additional flags, calls use, and cleans
// up.
func withTwoSites(ctx context.Context, o options, node, gateway []string, use func(*twoSites) error) (err error) {
	dir, err := os.MkdirTemp(o.tempDir, "weir-bench-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()

	certs := filepath.Join(dir, "certs")
	if _, err := harness.Run(ctx, o.binary, "cluster", "init", "--out", certs, "--nodes", "provider", "--gateways", "gateway"); err != nil {
		return err
	}

	addr, err := testenv.ReserveAddress()
	if err != nil {
		return err
	}
	if o.network != nil {
		addr = o.network.Address(secondaryMachine) + ":8481"
	}

	start := func(role string, args []string) (*harness.Daemon, error) {
		data := filepath.Join(dir, role)
		if role == "provider" && o.nodeDir != "" {
			data = filepath.Join(o.nodeDir, role)
		}

		own := filepath.Join(certs, role)
		if role == "gateway" { // a pair needs its certificate in the data directory
			own = filepath.Join(data, "certs")
			if err := os.Mkdir(data, 0o700); err != nil {
				return nil, err
			}
			if err := os.Rename(filepath.Join(certs, role), own); err != nil {
				return nil, err
			}
		}

		spec := harness.Spec{
			Binary: o.binary,
			Data:   data,
			Log:    filepath.Join(dir, role+".log"),
			Args:   append([]string{role, "--certs", own, "--admin", "127.0.0.1:0"}, args...),
		}

		if role == "provider" && o.network != nil {
			return startAcrossLink(ctx, o.network, spec, addr)
		}
		return spec.Start(ctx)
	}

	var s twoSites
	if s.node, err = start("provider", append(node, "--listen", addr, "--bootstrap")); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.node.Kill()) }()

	// A gateway's limit does not apply to a node on the same computer, unless a relay is in between.
	nodeAddr := addr
	if o.network == nil && slices.Contains(gateway, "--limit") {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return err
		}
		relay := harness.NewProxy(listener, func(ctx context.Context) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", addr)
		})
		defer relay.Close()
		nodeAddr = relay.Addr()
	}

	if s.gateway, err = start("gateway", append(gateway, "--providers", nodeAddr, "--nbd", "127.0.0.1:0", "--iscsi", "off")); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.gateway.Kill()) }()
	return use(&s)
}

// measureGroups compares a gateway that has one group with one that has 200 more, each with a
// volume that was written once.
func measureGroups(ctx context.Context, o options) (string, error) {
	var b strings.Builder
	fmt.Fprintf(&b, "`go run ./tests/bench -seconds %d groups`, %s\n\n", o.seconds, machine())
	row(&b, []string{"idle groups", "gateway: % of a core", "memory, MiB", "disk, MiB", "node: % of a core", "memory, MiB", "disk, MiB",
		"commit of a busy group, median ms", "gateway's start, s", "node's start, s"})
	b.WriteString(strings.Repeat("|---:", 10) + "|\n")

	for _, n := range []int{0, 200} {
		flags, volumes, line := []string{"--volume", "v:64M"}, []string{"v"}, []string{fmt.Sprint(n)}
		for i := range n {
			flags, volumes = append(flags, "--volume", fmt.Sprintf("g%d/v%[1]d:1G", i)), append(volumes, fmt.Sprint("v", i))
		}

		err := withTwoSites(ctx, o, nil, flags, func(s *twoSites) error {
			if err := s.writeOnce(ctx, volumes); err != nil {
				return err
			}
			idle, err := s.idle(ctx, time.Duration(o.seconds)*time.Second)
			commit, commitErr := s.commitTime(ctx)
			gateway, gatewayErr := restartTime(ctx, &s.gateway)
			node, nodeErr := restartTime(ctx, &s.node)
			line = append(append(line, idle...), commit, gateway, node)
			return errors.Join(err, commitErr, gatewayErr, nodeErr)
		})
		if err != nil {
			return "", err
		}

		row(&b, line)
	}

	fmt.Print(b.String())
	return b.String(), nil
}

// writeOnce writes 256 KiB of random bytes to each volume, and waits for their commits.
func (s *twoSites) writeOnce(ctx context.Context, volumes []string) error {
	p := make([]byte, 256<<10)
	for _, v := range volumes {
		host, err := client.Dial(s.gateway.Addresses.NBD, v)
		if err != nil {
			return err
		}
		rand.Read(p)
		if err := errors.Join(host.WriteAt(p, 0, true), host.Close()); err != nil {
			return err
		}
	}

	for _, v := range volumes {
		if _, err := s.gateway.Client.Wait(ctx, v, time.Minute, nil); err != nil {
			return err
		}
	}

	return nil
}

// idle waits for d, and then measures both daemons' CPU use over another d, and their memory and
// disk use at the end.
func (s *twoSites) idle(ctx context.Context, d time.Duration) (figures []string, err error) {
	daemons := []*harness.Daemon{s.gateway, s.node}
	var used [2][2]time.Duration
	for turn := range used {
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(d):
		}
		for i, daemon := range daemons {
			if used[turn][i], err = (&process{pid: daemon.PID()}).cpu(); err != nil {
				return nil, err
			}
		}
	}

	for i, daemon := range daemons {
		memory, memoryErr := statusMiB(daemon, "VmRSS:")
		disk, err := harness.Run(ctx, "du", "-sm", daemon.Data)
		if err := errors.Join(err, memoryErr); err != nil {
			return nil, err
		}
		figures = append(figures, fmt.Sprintf("%.1f", 100*(used[1][i]-used[0][i]).Seconds()/d.Seconds()), memory, strings.Fields(disk)[0])
	}

	return figures, nil
}

// statusMiB returns a size field of proc_pid_status(5) in MiB.
func statusMiB(d *harness.Daemon, field string) (string, error) {
	kib, err := procNumber(d.PID(), "status", field)
	return fmt.Sprint(kib >> 10), err
}

// commitTime returns the median time, in ms, of a flushed 4 KiB write in sync mode.
func (s *twoSites) commitTime(ctx context.Context) (string, error) {
	if _, err := s.gateway.Client.SetGroupMode(ctx, api.DefaultGroup, api.GroupMode{Mode: api.ModeSync}); err != nil {
		return "", err
	}

	host, err := client.Dial(s.gateway.Addresses.NBD, "v")
	if err != nil {
		return "", err
	}

	p, took := make([]byte, 4096), make([]float64, 300)
	for i := 0; i < len(took) && err == nil; i++ {
		rand.Read(p)
		began := time.Now()
		err = errors.Join(host.WriteAt(p, int64(i)*4096, false), host.Flush())
		took[i] = 1000 * time.Since(began).Seconds()
	}

	return fmt.Sprintf("%.1f", median(took)), errors.Join(err, host.Close())
}

// restartTime kills a daemon, and returns how long it takes until it serves again.
func restartTime(ctx context.Context, d **harness.Daemon) (string, error) {
	if err := (*d).Kill(); err != nil {
		return "", err
	}
	began := time.Now()
	next, err := (*d).Restart(ctx)
	if err == nil {
		*d = next
	}
	return fmt.Sprintf("%.1f", time.Since(began).Seconds()), err
}
