package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weirstor/weir/tests/harness"
)

// replicator is an NBD server that replicates its export, together with its other site. That site
// is across the link of options.network, if there is one.
type replicator struct {
	*process
	replica string // path of the copy at the other site
	filled  bool   // both sites already have the content of options.mirrored
	pids    []int
	costs   func() (replayCosts, error)

	// deliver calls write, and returns when the copy has all writes on stable storage.
	deliver func(ctx context.Context, write func() error) error
}

// contender is a kind of replicator.
type contender struct {
	name string
	with func(ctx context.Context, o options, dir string, use func(replicator) error) error
}

var (
	weirContender     = contender{"Weir", withReplicatingWeir}
	plainMirror       = contender{mirrorName, withPlainMirror}
	compressingMirror = contender{mirrorName + " with zstd", withCompressingMirror}
)

// run calls use with new servers, and then removes them.
func (c contender) run(ctx context.Context, o options, use func(replicator) error) error {
	err := withTempDir("", func(dir string) error { return c.with(ctx, o, dir, use) })
	if err != nil {
		return fmt.Errorf("%s: %w", c.name, err)
	}
	return nil
}

func withReplicatingWeir(ctx context.Context, o options, dir string, use func(replicator) error) error {
	standby := filepath.Join(dir, "standby.raw")
	flags := []string{"--writes", o.writes, fmt.Sprint("--volume=v:", o.export), "--disk=v:raw:" + standby}
	return withTwoSites(ctx, o, []string{"--disk-places", dir}, flags, func(s *twoSites) error {
		costs := func() (replayCosts, error) {
			gateway, err := take(ctx, s.gateway)
			if err != nil {
				return replayCosts{}, err
			}
			node, _, err := processorTime(s.node.PID())
			return replayCosts{gateway.cpu, node, databaseCounters{gateway: gateway}.linkBytes()}, err
		}

		deliver := func(ctx context.Context, write func() error) error {
			if err := write(); err != nil {
				return err
			}
			return waitFor(ctx, s.gateway)()
		}

		return use(replicator{
			process: ours("weir", s.gateway, true),
			replica: standby,
			pids:    []int{s.gateway.PID(), s.node.PID()},
			costs:   costs,
			deliver: deliver,
		})
	})
}

// withPlainMirror runs QEMU's mirror with a direct connection. Its replicator has no costs.
func withPlainMirror(ctx context.Context, o options, dir string, use func(replicator) error) error {
	return withMirror(ctx, o, dir, (*qemuMirror).serveReplica, use)
}

// withCompressingMirror runs QEMU's mirror through a zstd tunnel. Each end of the tunnel counts
// towards the costs of its site.
func withCompressingMirror(ctx context.Context, o options, dir string, use func(replicator) error) error {
	return withMirror(ctx, o, dir, (*qemuMirror).serveReplicaThroughTunnel, use)
}

// replicaServer is a method that exports the replica of a qemuMirror.
type replicaServer func(*qemuMirror, context.Context, *harness.Network) (addr string, err error)

func withMirror(ctx context.Context, o options, dir string, serve replicaServer, use func(replicator) error) (err error) {
	m := &qemuMirror{source: filepath.Join(dir, "source.raw"), replica: filepath.Join(dir, "replica.raw")}
	for _, path := range []string{m.source, m.replica} {
		if err := createImage(ctx, path, o.mirrored, o.export); err != nil {
			return err
		}
	}
	defer func() { err = errors.Join(err, m.stop()) }()

	addr, err := serve(m, ctx, o.network)
	if err != nil {
		return err
	}

	uri, err := m.serveSource(ctx, o, addr, "none") // both files are equal
	if err != nil {
		return err
	}

	source := &process{name: mirrorName, uri: uri, pid: m.sourcePID(), settle: m.settle}
	destination := m.processes[0]
	r := replicator{
		process: source,
		replica: m.replica,
		filled:  o.mirrored != "",
		pids:    []int{source.pid, destination.pid},
		deliver: m.deliver,
	}

	if t := m.tunnel; t != nil {
		r.costs = func() (replayCosts, error) {
			qemu, qemuErr := source.cpu()
			nbdkit, nbdkitErr := destination.cpu()
			costs := replayCosts{qemu + t.compressor.used(), nbdkit + t.decompressor.used(), float64(t.bytes.Load())}
			return costs, errors.Join(qemuErr, nbdkitErr)
		}
	}

	return use(r)
}

// mirrorSyncEvery is Weir's default interval between recovery points.
const mirrorSyncEvery = time.Second

// deliver implements replicator.deliver. QEMU never syncs the replica, and one sync at the end would
// keep the mirror waiting for the disk while the link is idle. The replica is therefore also synced
// during the transfer, as Weir's standby disk is.
func (m *qemuMirror) deliver(ctx context.Context, write func() error) error {
	replica, err := os.Open(m.replica)
	if err != nil {
		return err
	}
	defer replica.Close()

	running, stop := context.WithCancel(ctx)
	var syncer errgroup.Group
	syncer.Go(func() error {
		for sleep(running, mirrorSyncEvery) == nil {
			if err := replica.Sync(); err != nil {
				return err
			}
		}
		return nil
	})

	err = write()
	if err == nil {
		err = m.settle(ctx)
	}

	stop()
	syncErr := syncer.Wait()
	return errors.Join(err, syncErr)
}
