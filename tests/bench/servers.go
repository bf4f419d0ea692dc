package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/weirstor/weir/tests/harness"
)

const (
	exportBytes = 1 << 30
	settleMax   = 15 * time.Minute // longest wait for the background work of a turn
	settlePoll  = 50 * time.Millisecond

	// A log with at most this many bytes counts as empty. Without replication, nothing seals the
	// last epoch before its time.
	drainedLog             = 4 << 20
	drainedUnreplicatedLog = 64 << 20
)

// starter starts an NBD server with an empty export of o.export bytes. Its files go into the empty
// directory dir.
type starter func(ctx context.Context, o options, dir string) (*process, error)

// withServers calls use with the running servers, and then stops them and removes their files.
func withServers(ctx context.Context, o options, starters []starter, use func([]*process) error) error {
	if len(starters) == 0 {
		return use(nil)
	}
	return withServer(ctx, o, starters[0], func(first *process) error {
		return withServers(ctx, o, starters[1:], func(rest []*process) error { return use(append([]*process{first}, rest...)) })
	})
}

// withServer is like withServers for one server.
func withServer(ctx context.Context, o options, start starter, use func(*process) error) error {
	return withTempDir("", func(dir string) error {
		p, err := start(ctx, o, dir)
		if err != nil {
			return err
		}
		return errors.Join(use(p), p.stop())
	})
}

func nbdkit(port string, args ...string) []string {
	return append([]string{"nbdkit", "--foreground", "--ipaddr=127.0.0.1", "--port=" + port}, args...)
}

// startForeign starts a third-party NBD server on a free port.
func startForeign(ctx context.Context, name string, argv func(port string) []string) (*process, error) {
	addr, port, err := freePort()
	if err != nil {
		return nil, err
	}
	p, err := startProcess(ctx, name, addr, argv(port)...)
	if err != nil {
		return nil, fmt.Errorf("start %s: %w", name, err)
	}
	p.uri = "nbd://" + addr
	return p, nil
}

// peerFile is the name of the file that a peer exports.
const peerFile = "peer.raw"

// peer returns the starter of a third-party server that replicates nothing.
func peer(name string) starter {
	return func(ctx context.Context, o options, dir string) (*process, error) {
		file := filepath.Join(dir, peerFile)
		if err := createSparse(file, o.export); err != nil {
			return nil, err
		}

		return startForeign(ctx, name, func(port string) []string {
			qemu := []string{"qemu-nbd", "--persistent", "--shared=0", "--format=raw", "--bind=127.0.0.1", "--port=" + port, file}
			return map[string][]string{
				"nbdkit file":         nbdkit(port, "file", file),
				"nbdkit file, synced": nbdkit(port, "--filter=fua", "file", file, "fuamode=force"),
				"nbdkit null":         nbdkit(port, "null", fmt.Sprint(o.export)),
				"qemu-nbd":            qemu,
				"qemu-nbd, synced":    append(qemu, "--cache=writethrough"),
			}[name]
		})
	}
}

// asDurableAs returns the name of the peer's configuration that has the same durability as Weir's
// write mode.
func asDurableAs(writes, name string) string {
	if writes == "cached" {
		return name
	}
	return name + ", synced"
}

// weirReplicating returns the starter of `weir up` with a standby disk, as in normal use.
func weirReplicating(writes string) starter {
	return func(ctx context.Context, o options, dir string) (*process, error) {
		d, err := weirUp(ctx, o, filepath.Join(dir, "weir"), "--writes", writes, "--disk=v:raw:"+filepath.Join(dir, "standby.raw"))
		if err != nil {
			return nil, err
		}
		return ours("weir", d, true), nil
	}
}

// weirAlone returns the starter of `weir up` with replication off.
func weirAlone(writes string) starter {
	return func(ctx context.Context, o options, dir string) (*process, error) {
		d, err := weirUp(ctx, o, filepath.Join(dir, "weir"), "--writes", writes, "--replication=off")
		if err != nil {
			return nil, err
		}
		return ours("weir, replication off", d, false), nil
	}
}

// weirUp starts `weir up` with the volume v and its data in dir, which must be new.
func weirUp(ctx context.Context, o options, dir string, args ...string) (*harness.Daemon, error) {
	return harness.Spec{
		Binary: o.binary,
		Data:   dir,
		Log:    dir + ".log",
		Args: append([]string{"up", "--writes", "cached", "--nbd", "127.0.0.1:0", "--iscsi", "off", "--admin", "127.0.0.1:0",
			"--volume", fmt.Sprintf("v:%d", o.export)}, args...),
	}.Start(ctx)
}

// ours describes a running daemon that serves the volume v.
func ours(name string, d *harness.Daemon, replication bool) *process {
	return &process{
		name:   name,
		addr:   d.Addresses.NBD,
		uri:    uriOf(d),
		pid:    d.PID(),
		daemon: d,
		stop:   d.Kill,
		settle: func(ctx context.Context) error { return settled(ctx, d, replication) },
	}
}

func uriOf(d *harness.Daemon) string { return "nbd://" + d.Addresses.NBD + "/v" }

// settled waits until the writes have reached the volume's base and, with replication, the standby
// disk. It fails after settleMax.
func settled(ctx context.Context, d *harness.Daemon, replication bool) error {
	ctx, cancel := context.WithTimeout(ctx, settleMax)
	defer cancel()

	var drained int64 = drainedUnreplicatedLog
	if replication {
		drained = drainedLog
		if err := waitFor(ctx, d)(); err != nil {
			return fmt.Errorf("waiting for the standby disk: %w", err)
		}
	}

	for {
		st, err := d.Client.Status(ctx)
		if err != nil {
			return fmt.Errorf("waiting for the log to drain: %w", err)
		}
		if len(st.Groups) == 1 && st.Groups[0].Log.UsedBytes <= drained {
			return nil
		}
		if err := sleep(ctx, settlePoll); err != nil {
			return fmt.Errorf("waiting for the log to drain: %w", err)
		}
	}
}

// fill writes every block once, so that no server answers from holes.
func fill(ctx context.Context, p *process) error {
	_, err := runFio(ctx, p.uri, cell{name: "fill", args: []string{"--rw=write", "--bs=1m", "--iodepth=4"}}, 0)
	if err != nil || p.settle == nil {
		return err
	}
	return p.settle(ctx)
}
