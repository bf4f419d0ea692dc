package system

import (
	"bytes"
	"cmp"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	monitor "github.com/weirstor/weir/appliance/machine/virt/qmp"
	"github.com/weirstor/weir/appliance/protect/vm/vmtest"
	"github.com/weirstor/weir/tests/testenv"
)

var localCopyNode = flag.String("local-copy-node", "", "binary of the provider node in TestVMWithoutLocalCopy, such as an earlier release")

// fill writes a pattern to the raw disk, beyond the numbered writes.
func (p *protectedVM) fill(pattern, n int) {
	p.t.Helper()
	for off := vmBulkStart; off < vmBulkStart+n; off += 16 << 20 {
		p.Monitor("human-monitor-command", monitor.Args{"command-line": fmt.Sprintf(`qemu-io -d hdb "write -q -P %d %d 16M"`, pattern, off)}, nil)
	}
}

// keptBytes returns the disk space of the content in the machine's bases and shadows.
func (p *protectedVM) keptBytes() (n int64) {
	files, _ := filepath.Glob(filepath.Join(p.gateway.Data, "groups", p.machine, "*.raw"))
	for _, f := range files {
		var st syscall.Stat_t
		if syscall.Stat(f, &st) == nil {
			n += st.Blocks * 512
		}
	}
	return n
}

func (p *protectedVM) checkRawDisk(snapshot string) {
	p.t.Helper()
	p.checkSnapshot(snapshot)
	p.Tool("qemu-img", "compare", "--force-share", "-f", "raw", "-F", "raw", p.Images[1], nbdURI(p.gateway, "web-hdb@"+snapshot))
}

// TestVMWithoutLocalCopy takes a VM through a first copy and a round that both exceed the gateway's
// backlog, an outage, a crash, the loss of its hashes, both changes of the mode, and a cutover.
//
//weir:full-only
func TestVMWithoutLocalCopy(t *testing.T) {
	const bulk, backlog = 144 << 20, (64 + 32 + 1) << 20 // the limit, one step, and the other disk
	ctx, c, address, standby := testContext(t, 15*time.Minute), &cluster{dir: t.TempDir()}, testenv.Address(t), t.TempDir()
	certs := filepath.Join(c.dir, "certs")
	run(t, ctx, weirBinary, "cluster", "init", "--out", certs, "--nodes", "p1", "--gateways", "gw")
	// The tests examine earlier points, so no rule may delete one.
	spec := c.spec("p1", []string{"provider", "--listen", address, "--certs", filepath.Join(certs, "p1"), "--admin", "127.0.0.1:0",
		"--bootstrap", "--replicas", "1", "--keep-last", "-1"})
	spec.Binary = cmp.Or(*localCopyNode, spec.Binary)
	node := start(t, ctx, spec)
	p := newVMBeside(t, ctx, start(t, ctx, c.spec("gw", []string{"gateway", "--providers", address, "--certs", filepath.Join(certs, "gw"),
		"--nbd", "127.0.0.1:0", "--iscsi", "off", "--admin", "127.0.0.1:0", "--log-budget", "64MiB", "--epoch-bytes", "16MiB"})), vmtest.Options{Size: vmBulkStart + bulk})
	awaitEviction := func() { testenv.Until(t, "the content is evicted", func() bool { return p.keptBytes() < 1<<20 }) }
	p.write(2 * vmLayout.Slots)
	p.fill(1, bulk)
	wants(t, p.protect("web", "--every", "1s", "--local-copy", "none", "--standby", standby), "keeps only hashes")
	p.awaitFirstCopy()
	p.write(5)
	p.checkRawDisk("first")
	awaitEviction()

	if log, err := os.ReadFile(p.gateway.Log); err != nil || bytes.Contains(log, []byte("no signatures")) {
		t.Errorf("signatures have failed: %v\n%s", err, p.gateway.LogTail())
	}

	testenv.Progress(t, "a large round during an outage")
	p.must(node.Stop())
	p.whileGatewayIsDown(func() { p.write(7); p.fill(2, bulk) })

	waiting := p.await("the round waits", func(s api.Protection) bool { return strings.Contains(s.Reason, "in parts") })
	if left := p.BackupObjects(); waiting.Round.Written > backlog || p.keptBytes() > backlog || len(left) > 0 {
		t.Errorf("the round has written %d bytes, the gateway keeps %d, and the VM has %v", waiting.Round.Written, p.keptBytes(), left)
	}

	p.weir("protect", "pause", "web", "--for", "1h")
	start(t, ctx, spec)
	staged := p.await("a part is staged", func(s api.Protection) bool { return s.Point.End > s.Last.End }).Point
	p.Tool("qemu-img", "compare", "-f", "raw", "-F", "raw", nbdURI(p.gateway, "web-hdb@first"), nbdURI(p.gateway, fmt.Sprint("web-hdb@", staged.End)))

	if points := p.points(); points[len(points)-1].Point.Time.After(waiting.Round.Began) {
		t.Errorf("a staged point is presented as new: %+v", points[len(points)-1])
	}

	p.whileGatewayIsDown(func() {})
	p.weir("protect", "resume", "web")
	p.awaitRound()
	p.checkRawDisk("large")
	awaitEviction()

	testenv.Progress(t, "lost hashes, and both changes of the mode")
	p.whileGatewayIsDown(func() {
		tables, _ := filepath.Glob(filepath.Join(p.gateway.Data, "groups", "web", "base-*.leaf"))
		for _, table := range tables {
			p.must(os.Remove(table))
		}
	})

	p.weir("verify", "--group", "web")
	p.protect("web", "--every", "1s", "--local-copy", "full")
	p.await("the copy is full", func(s api.Protection) bool { return s.LocalCopy == api.LocalCopyFull && p.keptBytes() >= bulk })
	wants(t, p.protect("web", "--every", "1s"), "Local copy: full")
	p.protect("web", "--every", "1s", "--local-copy", "none")
	awaitEviction()
	status, err := p.gateway.Client.Status(ctx)
	p.must(err)

	for _, v := range status.Volumes {
		if v.Host.WrittenBytes > 0 {
			t.Errorf("%d bytes of volume %s were replicated again", v.Host.WrittenBytes, v.Name)
		}
	}

	testenv.Progress(t, "cutover")
	for _, point := range p.points() {
		_, err := p.writesAt(fmt.Sprint(point.Point.End))
		p.must(err)
	}

	p.write(3)
	p.weir("migrate", "start", "web", "--wait")
	p.weir("migrate", "cutover", "web")
	p.Tool("cmp", p.Images[1], filepath.Join(standby, "web-hdb.raw"))
}

// The default mode goes by the disks' whole size, because thin images can grow to it.
//
//weir:full-only
func TestLargeVMGetsNoLocalCopy(t *testing.T) {
	var fs syscall.Statfs_t
	if err := syscall.Statfs(t.TempDir(), &fs); err != nil {
		t.Fatal(err)
	}

	half := int64(fs.Bavail) * fs.Bsize / 2 &^ (1<<20 - 1)
	p := newProtectedVM(t, testContext(t, 10*time.Minute), vmtest.Options{Size: half}) // two disks
	p.write(3)
	wants(t, p.protect("web", "--every", "1s"), "Local copy: none")
	p.awaitFirstCopy()

	if mode := p.status().LocalCopy; mode != api.LocalCopyNone {
		t.Errorf("the local copy is %q", mode)
	}
}

// The rounds of an idle VM start no backup and store nothing, but keep its recovery point current.
//
//weir:extra
func TestIdleVM(t *testing.T) {
	p := newProtectedVM(t, testContext(t, 5*time.Minute), vmtest.Options{Size: 16 << 20, UEFI: true})
	p.write(3)
	wants(t, p.protect("web", "--every", "200ms"), "Local copy: full")

	traces := func() string {
		end := p.awaitRound().End
		record, err := os.ReadFile(filepath.Join(p.gateway.Data, "groups", "web", "protection.json"))
		p.must(err)
		return fmt.Sprint(end, p.Bitmaps(), string(record)) // each backup adds bitmaps
	}

	p.awaitFirstCopy()
	before, now := traces(), time.Now()
	if after := traces(); after != before || p.status().Point.Time.Before(now) {
		t.Errorf("an empty round has changed\n%s\nto\n%s\nor has not confirmed the point %+v", before, after, p.status().Point)
	}

	p.write(1)
	end := p.awaitRound().End
	if n, err := p.writesAt(fmt.Sprint(end)); n != 4 {
		t.Errorf("the next point has %d of 4 writes: %v", n, err)
	}

	p.Monitor("human-monitor-command", monitor.Args{"command-line": `qemu-io -d /machine/system.flash1 "write -q 0 512"`}, nil)
	if p.awaitRound().End == end {
		t.Error("a change of the UEFI variables has made no point")
	}

	p.stopAndCheckSource()
}
