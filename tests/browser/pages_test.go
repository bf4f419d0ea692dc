package browser

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// scenarioTimeout bounds one scenario. It is far above the duration on a busy machine, because a hang
// is found earlier: each wait in a scenario has its own limit, and the runner ends a test that makes
// no progress.
const scenarioTimeout = 15 * time.Minute

// A person logs in for the first time, makes a volume, attaches a host that writes, and watches how
// it is sent.
//
//weir:extra
func TestVolume(t *testing.T) {
	need(t, "fio")
	ctx, cancel := context.WithTimeout(context.Background(), scenarioTimeout)
	defer cancel()
	d := start(t, ctx, "up", "up", "--nbd", "127.0.0.1:0", "--iscsi", "127.0.0.1:0", "--admin", "127.0.0.1:0")
	facts := map[string]any{"base": "http://" + d.Addresses.Admin, "setup": setupURL(t, d), "nbd": d.Addresses.NBD}
	playWith(t, ctx, "volume", facts, map[string]func(){"kill the daemon": func() { kill(t, d) }})
}

// Points are made of what a host has written, compared down to files, looked into, cloned and
// deleted; then the server moves.
//
//weir:full-only
func TestPoints(t *testing.T) {
	need(t, "nbdcopy", "nbdinfo", "mkfs.ext4", "debugfs")
	ctx, cancel := context.WithTimeout(context.Background(), scenarioTimeout)
	defer cancel()

	dir := t.TempDir()
	d := start(t, ctx, "up", "up", "--volume", "vm1:64M", "--disk", "vm1:raw:"+filepath.Join(dir, "destination.raw"), "--epoch", "300ms",
		"--nbd", "127.0.0.1:0", "--iscsi", "127.0.0.1:0", "--admin", "127.0.0.1:0")
	report, fresh, image := filepath.Join(dir, "tree", "home", "report.bin"), filepath.Join(dir, "fresh.txt"), filepath.Join(dir, "image")
	content := make([]byte, 2_345_678)
	_, _ = rand.NewChaCha8([32]byte{1}).Read(content)

	if err := errors.Join(os.MkdirAll(filepath.Dir(report), 0o755), os.WriteFile(report, content, 0o644), os.WriteFile(fresh, []byte("new\n"), 0o644)); err != nil {
		t.Fatal(err)
	}
	if _, err := harness.Run(ctx, "mkfs.ext4", "-q", "-d", filepath.Join(dir, "tree"), image, "64M"); err != nil {
		t.Fatal(err)
	}

	play(t, ctx, "points", map[string]any{
		"base":   "http://" + d.Addresses.Admin,
		"setup":  setupURL(t, d),
		"nbd":    d.Addresses.NBD,
		"image":  image,
		"fresh":  fresh,
		"report": report,
	})
}

// Who may do what; everything by keyboard; every page looked at by axe.
//
//weir:full-only
func TestPeople(t *testing.T) {
	need(t)
	ctx, cancel := context.WithTimeout(context.Background(), scenarioTimeout)
	defer cancel()
	d := start(t, ctx, "up", "up", "--nbd", "127.0.0.1:0", "--iscsi", "127.0.0.1:0", "--admin", "127.0.0.1:0")
	play(t, ctx, "people", map[string]any{"base": "http://" + d.Addresses.Admin, "setup": setupURL(t, d)})
}

// Programs come in with tokens, hosts by the rules of a volume; both are made and taken away in the
// pages.
//
//weir:full-only
func TestAccess(t *testing.T) {
	need(t, "nbdinfo", "iscsi-inq")
	ctx, cancel := context.WithTimeout(context.Background(), scenarioTimeout)
	defer cancel()
	d := start(t, ctx, "up", "up", "--volume", "vm1:32M", "--nbd", "127.0.0.1:0", "--iscsi", "127.0.0.1:0", "--admin", "127.0.0.1:0")
	play(t, ctx, "access", map[string]any{
		"base":  "http://" + d.Addresses.Admin,
		"setup": setupURL(t, d),
		"nbd":   d.Addresses.NBD,
		"iscsi": d.Addresses.ISCSI,
	})
}

// Three providers and a gateway lose a follower, and the page of the gateway says so.
//
//weir:full-only
func TestCluster(t *testing.T) {
	need(t)
	ctx, cancel := context.WithTimeout(context.Background(), scenarioTimeout)
	defer cancel()

	names := []string{"p1", "p2", "p3"}
	certs := filepath.Join(t.TempDir(), "certs")
	if _, err := harness.Run(ctx, weirBinary, "cluster", "init", "--out", certs, "--nodes", strings.Join(names, ","), "--gateways", "gw"); err != nil {
		t.Fatal(err)
	}

	var addrs []string
	nodes := map[string]*harness.Daemon{}
	for _, name := range names {
		addr := testenv.Address(t)
		join := "--bootstrap"
		if len(addrs) > 0 {
			join = "--join=" + addrs[0]
		}
		nodes[name] = start(t, ctx, name, "provider", "--listen", addr, "--certs", filepath.Join(certs, name), "--admin", "127.0.0.1:0", join)
		addrs = append(addrs, addr)
	}

	gw := start(t, ctx, "gw", "gateway", "--providers", strings.Join(addrs, ","), "--certs", filepath.Join(certs, "gw"),
		"--nbd", "127.0.0.1:0", "--iscsi", "127.0.0.1:0", "--admin", "127.0.0.1:0", "--volume", "vm1:32M")
	victim := follower(t, ctx, gw)
	left := nodes[names[(slices.Index(names, victim)+1)%len(names)]]
	play(t, ctx, "cluster", map[string]any{
		"base":   "http://" + gw.Addresses.Admin,
		"setup":  setupURL(t, gw),
		"node":   map[string]any{"base": "http://" + left.Addresses.Admin, "setup": setupURL(t, left)},
		"victim": map[string]any{"name": victim, "pid": nodes[victim].PID()},
	})
}

// follower returns a node that does not lead, once all three are known.
func follower(t *testing.T, ctx context.Context, gw *harness.Daemon) string {
	t.Helper()
	var name string
	testenv.Eventually(t, "the cluster has three nodes and a leader", func() error {
		c, err := gw.Client.Cluster(ctx)
		if err != nil {
			return err
		}
		for _, n := range c.Nodes {
			if c.Leader != "" && len(c.Nodes) == 3 && !n.Leader {
				name = n.Name
				return nil
			}
		}
		return fmt.Errorf("the cluster is %+v", c)
	})

	return name
}
