package system

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/protect/vm/vmtest"
	"github.com/weirstor/weir/intercept/vfs/reserve"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// smallSite is a node, and a gateway whose data directory is on a file system of 300 MiB. A third
// of that is its reserve.
type smallSite struct {
	t             *testing.T
	ctx           context.Context
	node, gateway *harness.Daemon
}

func newSmallSite(t *testing.T) *smallSite {
	ctx, c, address := testContext(t, 15*time.Minute), &cluster{dir: t.TempDir()}, testenv.Address(t)
	certs, config, small := filepath.Join(c.dir, "certs"), filepath.Join(c.dir, "weir.yaml"), smallDisk(t, ctx)
	run(t, ctx, "mount", "-o", "remount,size=300M", small)
	run(t, ctx, weirBinary, "cluster", "init", "--out", certs, "--nodes", "p1", "--gateways", "gw")

	if err := os.WriteFile(config, []byte("alerts: {rules: {capacity: {for: 1s}}}\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	node := c.spec("p1", []string{"provider", "--config", config, "--listen", address, "--certs", filepath.Join(certs, "p1"), "--admin", "127.0.0.1:0",
		"--bootstrap", "--replicas", "1", "--serve-nbd", "127.0.0.1:0"})
	gateway := c.spec("gw", []string{"gateway", "--config", config, "--providers", address, "--certs", filepath.Join(certs, "gw"),
		"--nbd", "127.0.0.1:0", "--iscsi", "off", "--admin", "127.0.0.1:0", "--log-budget", "32MiB", "--epoch-bytes", "8MiB"})
	gateway.Data = filepath.Join(small, "gw")
	return &smallSite{t, ctx, start(t, ctx, node), start(t, ctx, gateway)}
}

// whileNodeIsDown runs a script with the node's data directory as $0.
func (s *smallSite) whileNodeIsDown(script string) {
	if err := s.node.Stop(); err != nil {
		s.t.Fatal(err)
	}
	run(s.t, s.ctx, "sh", "-ec", script, s.node.Data)
	s.node = start(s.t, s.ctx, s.node.Spec)
}

// leaveFree fills the file system of dir up to the given free bytes.
func (s *smallSite) leaveFree(dir string, free int64) {
	run(s.t, s.ctx, "fallocate", "-l", fmt.Sprint(reserve.Measure(dir).Free-free), filepath.Join(dir, "filler"))
}

// The provider loses more data than the gateway's file system can hold, and the gateway is killed
// while it sends that data again.
//
//weir:full-only
func TestLargeRollbackWithoutLocalCopy(t *testing.T) {
	const bulk = 240 << 20
	s := newSmallSite(t)
	p := newVMBeside(t, s.ctx, s.gateway, vmtest.Options{Size: vmBulkStart + bulk})
	p.write(5)
	wants(t, p.protect("web", "--every", "1s"), "Local copy: none")
	p.awaitFirstCopy()
	p.checkSnapshot("kept")
	kept := p.awaitRound()
	s.whileNodeIsDown(`cp -a "$0" "$0.old"`)
	p.whileGatewayIsDown(func() { p.write(5); p.fill(1, bulk) })
	p.checkSnapshot("lost")

	p.weir("protect", "pause", "web", "--for", "1h")
	s.whileNodeIsDown(`rm -r "$0"; mv "$0.old" "$0"`)
	p.await("the status shows the provider's point", func(s api.Protection) bool {
		return s.Last == nil && s.Point != nil && s.Point.End == kept.End && !s.Point.Time.After(kept.Moment)
	})

	p.weir("protect", "resume", "web")
	p.await("a part is staged", func(s api.Protection) bool { return s.Point != nil && s.Point.End > kept.End })
	p.whileGatewayIsDown(func() { p.write(5) })
	p.awaitRound()
	p.checkRawDisk("again")

	if n, err := p.writesAt("kept"); n != 5 {
		t.Errorf("the surviving snapshot has %d of 5 writes: %v", n, err)
	}
}

// A running gateway gives an empty provider the data, the definitions, the retention rules and the
// standby disks of its machines.
//
//weir:extra
func TestEmptyProviderIsFilledAgain(t *testing.T) {
	standby, s := t.TempDir(), newSmallSite(t)
	var machines []*protectedVM
	for _, mode := range []string{api.LocalCopyFull, api.LocalCopyNone} {
		p := newVMBeside(t, s.ctx, s.gateway, vmtest.Options{Name: mode, Size: 16 << 20})
		p.write(5)
		p.Tool("dd", "if=/dev/urandom", "of="+p.Images[1], "bs=1M", "seek=15", "count=1", "conv=notrunc")
		p.protect(mode, "--every", "1s", "--local-copy", mode, "--standby", standby)
		p.await("the standby disks are ready", func(s api.Protection) bool { return s.StandbyState == api.StandbyDisksReady })
		p.weir("snapshot", "retention", mode+"-hda", "--keep-last", "33", "--yes")

		testenv.Until(t, "the gateway has recorded the rule", func() bool {
			record, _ := os.ReadFile(filepath.Join(s.gateway.Data, "group-records", mode+".json"))
			return strings.Contains(string(record), `"keep_last": 33`)
		})

		p.weir("group", "limit", "512kbit", mode) // the test must see the time without a point
		machines = append(machines, p)
	}

	s.whileNodeIsDown(`rm -r "$0" ` + standby + "/*")

	for _, p := range machines {
		p.await("the status shows no point", func(s api.Protection) bool { return s.Point == nil && s.State == api.ProtectionFirstCopy })
		testenv.Eventually(t, "the limit is lifted", func() error { // the group may be reopening
			_, err := harness.Run(s.ctx, weirBinary, "group", "limit", "unlimited", p.machine, "--data", s.gateway.Data)
			return err
		})
		p.await("the machine is protected", func(s api.Protection) bool { return s.Point != nil && s.StandbyState == api.StandbyDisksReady })
	}

	testenv.Eventually(t, "the gateway is healthy, although its machines are idle", func() error {
		_, err := harness.Run(s.ctx, weirBinary, "status", "--check", "--data", s.gateway.Data)
		return err
	})

	for _, p := range machines {
		wants(t, p.weir("snapshot", "retention", p.machine+"-hda"), "33 last")
		wants(t, weir(t, s.ctx, s.node, "group", "machine", "gw/"+p.machine), "cpus")
		p.write(3)
		p.checkSnapshot("again")
		p.weir("wait", p.machine+"-hdb")
		p.Tool("cmp", p.Images[1], filepath.Join(standby, p.machine+"-hdb.raw"))
	}
}

// Near the reserve, the gateway gives up the copy that auto has chosen, but not the larger one that
// an operator has asked for.
//
//weir:extra
func TestAutoGivesUpLocalCopy(t *testing.T) {
	s := newSmallSite(t)
	protect := func(name string, data int, flags ...string) *protectedVM {
		p := newVMBeside(t, s.ctx, s.gateway, vmtest.Options{Name: name, Size: 24 << 20})
		p.Tool("qemu-io", "--image-opts", "driver=raw,file.locking=off,file.filename="+p.Images[1], "-c", fmt.Sprintf("write -P 1 8M %dM", data))
		wants(t, p.protect(append(flags, name, "--every", "1s")...), "Local copy: full")
		p.awaitFirstCopy()
		p.protect(name, "--every", "1s") // which keeps the choice
		return p
	}

	auto, full := protect("web", 8), protect("db", 12, "--local-copy", "full")
	testenv.Until(t, "the gateway has the copy", func() bool { return auto.keptBytes() >= 8<<20 })
	s.leaveFree(filepath.Dir(s.gateway.Data), 145<<20)
	auto.await("the copy is given up", func(s api.Protection) bool { return s.LocalCopy == api.LocalCopyNone && auto.keptBytes() < 1<<20 })

	for _, p := range []*protectedVM{full, auto} {
		p.write(5)
		p.checkSnapshot("short")
	}

	auto.checkRawDisk("whole")
	if mode := full.status().LocalCopy; mode != api.LocalCopyFull {
		t.Errorf("the copy that was asked for is %q", mode)
	}
}

//weir:extra
func TestEveryFileSystemHasAnAlert(t *testing.T) {
	ctx := testContext(t, 15*time.Minute)
	standby, clones, scratch, s := smallDisk(t, ctx), smallDisk(t, ctx), smallDisk(t, ctx), newSmallSite(t)
	p := newVMBeside(t, ctx, s.gateway, vmtest.Options{Size: 16 << 20})
	p.protect("web", "--every", "1h", "--standby", standby, "--scratch", scratch)
	point := p.awaitFirstCopy()
	p.weir("wait", "web-hdb")

	_, err := s.node.Client.CreateClone(ctx, api.CloneCreate{
		Group:    "gw/web",
		Point:    fmt.Sprint(point.End),
		Writable: true,
		Volumes:  []string{"web-hdb"},
		Places:   map[string]string{"web-hdb": filepath.Join(clones, "hdb.raw")},
	})
	p.must(err)

	places := []struct {
		daemon   *harness.Daemon
		dir, use string
	}{{s.node, standby, api.SpaceStandby}, {s.node, clones, api.SpaceClones}, {s.gateway, scratch, api.SpaceScratch}, {s.gateway, s.gateway.Data, api.SpaceData}}

	for _, c := range places {
		s.leaveFree(c.dir, reserve.Measure(c.dir).Reserve()+1<<20)
	}

	for _, c := range places {
		name := c.dir + " (" + c.use
		testenv.Until(t, "an alert names "+name, func() bool {
			st, err := c.daemon.Client.Status(ctx)
			return err == nil && slices.ContainsFunc(st.Alerts, func(a api.Alert) bool { return a.Rule == api.RuleCapacity && strings.Contains(a.Text, name) })
		})
		wants(t, weir(t, ctx, c.daemon, "status"), name)
		out, err := harness.Run(ctx, weirBinary, "doctor", "--data", c.daemon.Data)
		wants(t, fmt.Sprint(out, err), name)
		if size, err := c.daemon.Metric(ctx, "weir_filesystem_size_bytes", map[string]string{"path": c.dir}); int64(size) != reserve.Measure(c.dir).Size {
			t.Errorf("the metric of %s is %v: %v", c.dir, size, err)
		}
	}
}
