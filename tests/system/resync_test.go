package system

import (
	"bytes"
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

// TestSnapshotOverDamagedBlock writes a sector into a block that the only node cannot read, and takes a snapshot. The gateway
// resends the block, and only the earlier snapshot loses it.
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

// TestFailoverToReadablePoint loses the gateway before it can repair a point that the only node cannot ingest.
func TestFailoverToReadablePoint(t *testing.T) {
	ctx := testContext(t, 2*time.Minute)
	c := startClusterOn(t, ctx, t.TempDir(), []string{"p1"}, nil)
	disk, content := filepath.Join(t.TempDir(), "a.img"), pattern(33, 64<<10)
	put := func(p []byte) {
		host := dialNBD(t, c.gateway, "a")
		if err := errors.Join(host.WriteAt(p, 0, true), host.Close()); err != nil {
			t.Fatal(err)
		}
	}
	weir(t, ctx, c.gateway, "disk", "add", "a", "raw", disk)
	put(content)
	waitDisks(t, ctx, c.gateway, "a")
	readable := c.group(t, ctx).Committed.End
	if err := c.nodes["p1"].Stop(); err != nil {
		t.Fatal(err)
	}
	flip(t, filepath.Join(c.nodes["p1"].Spec.Data, "provider", "replica", "store"), "*.pack", content[:2048])
	node := start(t, ctx, c.nodes["p1"].Spec)
	put(pattern(34, 512))
	testenv.Until(t, "the write is committed", func() bool { return c.group(t, ctx).Committed.End > readable })
	if err := c.gateway.Kill(); err != nil {
		t.Fatal(err)
	}
	if log, _ := os.ReadFile(c.gateway.Spec.Log); bytes.Contains(log, []byte("resend the affected blocks")) {
		t.Skip("the gateway began the repair before it was killed")
	}

	f, err := node.Client.Failover(ctx, api.FailoverRequest{Group: "gw/main", Without: []string{"b"}, Force: true}, nil)
	if err != nil || f.State != api.FailoverDone || f.Point.End != readable || f.Unreadable != 1 {
		t.Fatalf("failover: %+v, %v; want point %d and one unreadable point", f, err, readable)
	}
	if got, err := os.ReadFile(disk); err != nil || !bytes.HasPrefix(got, content) {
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
