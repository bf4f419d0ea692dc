package system

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// TestSnapshotOverDamagedBlock writes a sector into a block that the only node cannot read, and
// takes a snapshot. The gateway resends the block, and only the earlier snapshot loses it.
func TestSnapshotOverDamagedBlock(t *testing.T) {
	ctx := testContext(t, 2*time.Minute)
	spec := upSpec(t, "--volume", "v:1M")
	d := start(t, ctx, spec)
	old := append(pattern(31, 64<<10), make([]byte, 960<<10)...)
	write(t, d, old[:64<<10], 0)
	weir(t, ctx, d, "snapshot", "create", "v@old")

	if err := d.Stop(); err != nil {
		t.Fatal(err)
	}

	flip(t, filepath.Join(spec.Data, "provider", "replica", "store"), "*.pack", old[4096:6144])
	d = start(t, ctx, spec)
	write(t, d, pattern(32, 512), 4096)
	weir(t, ctx, d, "snapshot", "create", "v@new")

	if !bytes.Equal(readExport(t, d, "v@new"), readExport(t, d, "v")) {
		t.Error("the new snapshot differs from the volume")
	}
	if log, err := os.ReadFile(spec.Log); err != nil || !bytes.Contains(log, []byte("event=group.resynced")) {
		t.Errorf("no event reports the resync: %v", err)
	}

	if _, err := d.Client.Scrub(ctx, 0, nil); err != nil {
		t.Fatal(err)
	}

	testenv.Until(t, "the earlier snapshot is marked", func() bool { return strings.Contains(weir(t, ctx, d, "snapshot", "list"), "old (damaged)") })
	image := filepath.Join(t.TempDir(), "old.img")
	out, err := harness.Run(ctx, weirBinary, "snapshot", "export", "--salvage", "v@old", image, "--admin", d.Addresses.Admin)
	if err == nil || !strings.Contains(out+err.Error(), "4096 bytes at 4096") {
		t.Errorf("the export does not list the lost block: %s, %v", out, err)
	}

	clear(old[4096:8192])
	if got, err := os.ReadFile(image); err != nil || !bytes.Equal(got, old) {
		t.Errorf("the image lacks the rest of the snapshot: %v", err)
	}
}

// unreadableHead is a cluster of one node that cannot ingest the newest point, and whose gateway is
// lost.
type unreadableHead struct {
	*cluster
	node     *harness.Daemon
	disk     string // the standby disk of volume a
	readable uint64 // the end of the newest readable point
	content  []byte // the start of volume a at that point
}

// newUnreadableHead lets the node ingest a point, kills the gateway, and then puts back the node's
// store and standby disk as they were before, without the point's wire pack. The gateway thus has
// no chance to resend the data.
func newUnreadableHead(t *testing.T, ctx context.Context) *unreadableHead {
	c := startClusterOn(t, ctx, t.TempDir(), []string{"p1"}, nil)
	disks, earlier := t.TempDir(), t.TempDir()
	u := &unreadableHead{cluster: c, disk: filepath.Join(disks, "a.img"), content: pattern(33, 64<<10)}
	replica := filepath.Join(c.nodes["p1"].Spec.Data, "provider", "replica")

	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	put := func(p []byte) {
		host := dialNBD(t, c.gateway, "a")
		must(errors.Join(host.WriteAt(p, 0, true), host.Close()))
		waitDisks(t, ctx, c.gateway, "a")
	}

	copyDir := func(from, to string) {
		must(os.RemoveAll(to))
		_, err := harness.Run(ctx, "cp", "-a", from, to)
		must(err)
	}

	weir(t, ctx, c.gateway, "disk", "add", "a", "raw", u.disk)
	put(u.content)
	must(c.nodes["p1"].Stop())
	copyDir(replica, filepath.Join(earlier, "replica"))
	copyDir(disks, filepath.Join(earlier, "disks"))
	u.readable = c.group(t, ctx).Committed.End
	u.node = start(t, ctx, c.nodes["p1"].Spec)
	put(pattern(34, 512))
	must(errors.Join(c.gateway.Kill(), u.node.Stop()))
	copyDir(filepath.Join(earlier, "replica"), replica)
	copyDir(filepath.Join(earlier, "disks"), disks)
	must(os.RemoveAll(filepath.Join(c.nodes["p1"].Spec.Data, "provider", "packs")))
	u.node = start(t, ctx, c.nodes["p1"].Spec)

	testenv.Until(t, "the node reports that it cannot ingest the point", func() bool {
		list, err := u.node.Client.Failovers(ctx)
		return err == nil && len(list) == 1 && list[0].Unreadable > 0
	})

	return u
}

// A restore takes the newest readable point, and replication continues from there.
//
//weir:full-only
func TestRestoreFromReadablePoint(t *testing.T) {
	ctx := testContext(t, 2*time.Minute)
	u := newUnreadableHead(t, ctx)
	if err := os.RemoveAll(filepath.Join(u.gateway.Spec.Data, "groups", "main")); err != nil {
		t.Fatal(err)
	}

	spec := u.gateway.Spec
	spec.MayFail = true
	d := start(t, ctx, spec)
	weir(t, ctx, d, "group", "restore", "main")
	waitDisks(t, ctx, d, "a")

	if !bytes.HasPrefix(readExport(t, d, "a"), u.content) {
		t.Error("the volume does not have the content of the readable point")
	}

	wants(t, logOf(t, d), "so their writes are lost")
	weir(t, ctx, d, "verify")
}

// TestFailoverToReadablePoint loses the gateway before it can repair a point that the only node
// cannot ingest.
func TestFailoverToReadablePoint(t *testing.T) {
	ctx := testContext(t, 2*time.Minute)
	u := newUnreadableHead(t, ctx)
	f, err := u.node.Client.Failover(ctx, api.FailoverRequest{
		Group:   "gw/main",
		Without: []string{"b"},
		Force:   true,
	}, nil)
	if err != nil || f.State != api.FailoverDone || f.Point.End != u.readable || f.Unreadable != 1 {
		t.Fatalf("failover: %+v, %v; want point %d and one unreadable point", f, err, u.readable)
	}
	if got, err := os.ReadFile(u.disk); err != nil || !bytes.HasPrefix(got, u.content) {
		t.Errorf("the disk does not hold the readable point: %v", err)
	}
}

// TestDamagedCloneIsReported flips a bit in the data of a writable clone.
func TestDamagedCloneIsReported(t *testing.T) {
	ctx := testContext(t, 2*time.Minute)
	spec := upSpec(t, "--volume", "v:1M")
	d := start(t, ctx, spec)
	weir(t, ctx, d, "snapshot", "create", "v@a")
	weir(t, ctx, d, "snapshot", "serve", "v@a", "--writable", "--name", "c")

	content := pattern(35, 4096)
	host := dialNBD(t, d, "v@c")
	if err := errors.Join(host.WriteAt(content, 0, true), host.Close(), d.Stop()); err != nil {
		t.Fatal(err)
	}

	flip(t, filepath.Join(spec.Data, "clones"), "*.data", content[:2048])
	d = start(t, ctx, spec)
	host = dialNBD(t, d, "v@c")
	defer func() { _ = host.Close() }()

	if err := host.ReadAt(make([]byte, 4096), 0); err == nil {
		t.Fatal("the damaged block was returned")
	}

	reported := func() bool {
		st, err := d.Client.Status(ctx)
		if err != nil {
			t.Fatal(err)
		}
		return strings.Contains(st.Health.Reason, "clone c")
	}

	testenv.Until(t, "the status names the clone", reported)
	if err := host.WriteAt(content, 0, true); err != nil || reported() {
		t.Errorf("overwriting the block does not end the report: %v", err)
	}
}
