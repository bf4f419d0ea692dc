package operator

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/intercept/vfs/reserve"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

const node = "p1"

// The node's store has a file system of its own, whose free space the steps change.
const (
	nodeStore  = node + "/provider/replica"
	ampleBytes = 100 << 30
)

var gateways = []string{"gw1", "gw2"}

// world is the daemons of one sequence. They are replaced only while no command runs.
type world struct {
	binary  string
	dir     string // also has the disks and images that commands name
	daemons map[string]*harness.Daemon

	scheduled sync.Map // has GATEWAY/GROUP for each group that may have a schedule
	lost      lostHosts
}

func (w *world) start(ctx context.Context) (err error) {
	w.daemons = map[string]*harness.Daemon{}
	if w.dir, err = os.MkdirTemp("", "weir-operator-"); err != nil {
		return err
	}

	if err := os.MkdirAll(w.path(nodeStore), 0o700); err != nil {
		return err
	}
	if err := syscall.Mount("tmpfs", w.path(nodeStore), "tmpfs", 0, fmt.Sprint("mode=0700,size=", ampleBytes)); err != nil {
		return err
	}

	authority, err := certs.NewAuthority(w.path("ca"), time.Now())
	if err != nil {
		return err
	}

	listen, err := testenv.ReserveAddress()
	if err != nil {
		return err
	}

	const free = "127.0.0.1:0"
	for _, name := range append([]string{node}, gateways...) {
		role, args := certs.Gateway, []string{"gateway", "--providers", listen, "--nbd", free, "--iscsi", free, "--epoch", "20ms", "--log-budget", "256M"}
		if name == node {
			role, args = certs.Node, []string{"provider", "--bootstrap", "--listen", listen, "--serve-nbd", free, "--keep-last", "3", "--disk-places", w.dir}
		}
		if _, err := authority.Issue(w.path(name+".certs"), role, name, time.Now()); err != nil {
			return err
		}

		spec := harness.Spec{
			Binary:  w.binary,
			Args:    append(args, "--admin", free, "--certs", w.path(name+".certs")),
			Data:    w.path(name),
			Log:     w.path(name + ".log"),
			Env:     []string{"XDG_CACHE_HOME=" + w.path("cache")},
			MayFail: true,
		}

		d, err := acrossLine(spec).Start(ctx)
		if err != nil {
			return err
		}

		w.daemons[name] = d
	}

	if err := w.awaitProvider(ctx); err != nil {
		return err
	}

	rule := api.DefaultsSet{Retention: &api.Retention{Last: 3, JournalSeconds: 3600}}
	return eventually(ctx, func() error {
		return errorOf(client.Do(ctx, w.api(node), calls.SetDefaults, calls.With[api.DefaultsSet]{Body: rule}))
	})
}

// awaitProvider waits until the node leads its cluster, and both gateways reach it.
func (w *world) awaitProvider(ctx context.Context) error {
	return eventually(ctx, func() error {
		for name, d := range w.daemons {
			if c, err := d.Client.Cluster(ctx); err != nil || c.Leader == "" {
				return fmt.Errorf("%s sees no leader: %v", name, err)
			}
		}
		return nil
	})
}

// restart starts a daemon that was killed.
func (w *world) restart(ctx context.Context, name string) error {
	w.api(name).Close()
	d, err := w.daemons[name].Restart(ctx)
	if err != nil {
		return violated(ruleRecovers, "%v", err)
	}
	w.daemons[name] = d
	return w.awaitProvider(ctx)
}

// stop kills the daemons. It returns an error for each that has ended by itself.
func (w *world) stop() (err error) {
	for name, d := range w.daemons {
		if !d.Alive() {
			err = errors.Join(err, fmt.Errorf("%s has ended:\n%s", name, d.LogTail()))
		}
		d.Client.Close()
		_ = d.Kill() // fails only if it has ended
	}
	return errors.Join(err, syscall.Unmount(w.path(nodeStore), syscall.MNT_DETACH))
}

// leaveFree resizes the node's store, so that n bytes are free.
func (w *world) leaveFree(ctx context.Context, n int64) error {
	return eventually(ctx, func() error { // it fails if the node has written more than that meanwhile
		used := reserve.Measure(w.path(nodeStore))
		return syscall.Mount("", w.path(nodeStore), "", syscall.MS_REMOUNT, fmt.Sprint("size=", used.Size-used.Free+n))
	})
}

func (w *world) api(daemon string) *client.Client { return w.daemons[daemon].Client }

func (w *world) path(name string) string { return filepath.Join(w.dir, name) }

// paths returns files, which maps volumes to file names, with absolute paths.
func (w *world) paths(files map[string]string) map[string]string {
	out := map[string]string{}
	for volume, name := range files {
		out[volume] = w.path(name)
	}
	return out
}

// eventually repeats check until it returns nil, and returns its last error if that takes too long.
func eventually(ctx context.Context, check func() error) error {
	ctx, cancel := context.WithTimeout(ctx, *patience)
	defer cancel()
	return testenv.Poll(ctx, check)
}
