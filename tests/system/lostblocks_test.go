package system

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

func stop(t *testing.T, d *harness.Daemon) {
	t.Helper()
	if err := d.Stop(); err != nil {
		t.Fatal(err)
	}
}

// failsWith runs a command that must fail, and checks its output.
func failsWith(t *testing.T, ctx context.Context, d *harness.Daemon, command string, parts ...string) {
	t.Helper()
	wants(t, fails(t, ctx, slices.Concat([]string{weirBinary}, strings.Fields(command), []string{"--admin", d.Addresses.Admin})...), parts...)
}

// destageAll makes sure that content, the latest write to volume v, has left the log.
func destageAll(t *testing.T, ctx context.Context, d *harness.Daemon, content []byte) {
	t.Helper()
	moved(t, ctx, d.Spec.Data, content)
	marker := pattern(99, 4096)
	write(t, d, marker, 1<<20-4096)
	moved(t, ctx, d.Spec.Data, marker)
}

// A block that is lost before it is replicated costs only that block. No reader gets the older
// content that the provider has (G9).
//
//weir:extra
func TestLostBlockIsReplicatedAsLost(t *testing.T) {
	ctx := testContext(t, 2*time.Minute)
	disk := filepath.Join(t.TempDir(), "standby.raw")
	spec := upSpec(t, "--volume", "v:1M", "--epoch", "100ms", "--disk", "v:raw:"+disk)
	d := start(t, ctx, spec)
	write(t, d, pattern(40, 12<<10), 0)
	weir(t, ctx, d, "snapshot", "create", "v@before")
	stop(t, d)
	offline := spec
	offline.Args = append(slices.Clone(spec.Args), "--replication", "off")
	d = start(t, ctx, offline)
	content := pattern(41, 12<<10)
	write(t, d, content, 0)
	destageAll(t, ctx, d, content)
	stop(t, d)
	flip(t, spec.Data, "base-*.raw", content[4096:8192])

	d = start(t, ctx, spec)
	weir(t, ctx, d, "snapshot", "create", "v@lost")
	weir(t, ctx, d, "snapshot", "serve", "v@lost", "--writable", "--name", "c")
	waitDisks(t, ctx, d, "v")

	for _, export := range []string{"v", "v@lost", "v@c"} {
		host, p := dialNBD(t, d, export), make([]byte, 4096)
		if err := host.ReadAt(p[:512], 5120); !errors.Is(err, syscall.EIO) {
			t.Errorf("%s: the read of the lost block: %v, want EIO", export, err)
		}
		if err := errors.Join(host.ReadAt(p, 8192), host.Close()); err != nil || !bytes.Equal(p, content[8192:]) {
			t.Errorf("%s: the block after the lost one is wrong: %v", export, err)
		}
	}

	if got, err := os.ReadFile(disk); err != nil || !bytes.HasPrefix(got[4096:], []byte("WEIRGONE")) || !bytes.HasPrefix(got[8192:], content[8192:]) {
		t.Errorf("the standby disk does not have the new content with poison: %v", err)
	}

	image := filepath.Join(t.TempDir(), "lost.img")
	failsWith(t, ctx, d, "snapshot export v@lost "+image, "--salvage")
	failsWith(t, ctx, d, "snapshot export --salvage v@lost "+image, "4096 bytes at 4096")

	want := slices.Concat(content[:4096], make([]byte, 4096), content[8192:])
	if got, err := os.ReadFile(image); err != nil || !bytes.HasPrefix(got, want) {
		t.Errorf("the image lacks the rest of the snapshot: %v", err)
	}

	failsWith(t, ctx, d, "verify", "4096 bytes are lost on both sides")
	weir(t, ctx, d, "migrate", "start")
	failsWith(t, ctx, d, "migrate cutover", "overwrite or discard")

	write(t, d, content[4096:8192], 4096)
	weir(t, ctx, d, "snapshot", "create", "v@after")
	testenv.Until(t, "only the snapshot with the lost block is marked", func() bool {
		list := weir(t, ctx, d, "snapshot", "list")
		return strings.Contains(list, "lost (damaged)") && !strings.Contains(list, "before (damaged)") && !strings.Contains(list, "after (damaged)")
	})

	weir(t, ctx, d, "verify")
	waitDisks(t, ctx, d, "v")
	weir(t, ctx, d, "migrate", "cutover")
}

// A standby disk with lost blocks is never reported as ok, also after restarts and the loss of the
// node's list, and a failover names the ranges.
func TestStandbyDiskWithLostBlocks(t *testing.T) {
	ctx := testContext(t, 2*time.Minute)
	c := startClusterOn(t, ctx, t.TempDir(), []string{"p1"}, nil)
	weir(t, ctx, c.gateway, "disk", "add", "a", "raw", filepath.Join(t.TempDir(), "a.img"))
	waitDisks(t, ctx, c.gateway, "a")
	stop(t, c.nodes["p1"])

	content, host := pattern(44, 12<<10), dialNBD(t, c.gateway, "a")
	if err := errors.Join(host.WriteAt(content, 8192, true), host.Close(), c.gateway.Stop()); err != nil {
		t.Fatal(err)
	}

	flip(t, c.gateway.Spec.Data, "log-*.seg", content[4096:8192])
	node, gateway := start(t, ctx, c.nodes["p1"].Spec), start(t, ctx, c.gateway.Spec)
	waitDisks(t, ctx, gateway, "a")

	degraded := func(d *harness.Daemon, reason string) {
		t.Helper()
		testenv.Eventually(t, "the status reports the loss", func() error {
			st, err := d.Client.Status(ctx)
			if err == nil && (st.Health.State != api.HealthDegraded || !strings.Contains(st.Health.Reason, reason)) {
				err = fmt.Errorf("health %+v", st.Health)
			}
			return err
		})
	}

	const lost = "4096 bytes at 12288"
	degraded(gateway, "12288")
	degraded(node, lost)
	stop(t, node)
	stop(t, gateway) // it forgets which blocks are unreadable

	if err := os.Remove(filepath.Join(node.Spec.Data, "provider", "replica", "poisoned.json")); err != nil {
		t.Fatal(err)
	}

	node, gateway = start(t, ctx, node.Spec), start(t, ctx, gateway.Spec)
	degraded(gateway, "12288")
	degraded(node, lost)
	stop(t, gateway)
	wants(t, weir(t, ctx, node, "failover", "gw/main", "--without", "b", "--force"), "WARNING", "lost: "+lost)
}

// If both sides can read a block and differ, a move is refused, and weir verify --repair sends the
// gateway's block.
func TestVerifyRepairsTheProvider(t *testing.T) {
	ctx := testContext(t, 2*time.Minute)
	disk := filepath.Join(t.TempDir(), "standby.raw")
	spec := upSpec(t, "--volume", "v:1M", "--epoch", "100ms", "--disk", "v:raw:"+disk)
	d := start(t, ctx, spec)
	content := pattern(42, 4096)
	write(t, d, content, 0)
	destageAll(t, ctx, d, content)
	stop(t, d)

	base := flip(t, spec.Data, "base-*.raw", content)
	tables, err := filepath.Glob(filepath.Join(spec.Data, "groups", "main", "base-*.leaf"))
	if err != nil || len(tables) != 1 {
		t.Fatalf("leaf tables of %v: %v, %v", base, tables, err)
	}

	poke(t, tables[0], leaf.EntryOffset(1), 0xff) // the leaves of this sector are computed again, from the changed block

	d = start(t, ctx, spec)
	weir(t, ctx, d, "group", "create", "other")
	failsWith(t, ctx, d, "volume move v --group other", "weir verify --repair v")
	failsWith(t, ctx, d, "verify v", "the gateway is right for 4096 bytes")

	out := weir(t, ctx, d, "verify", "v", "--repair")
	_, snapshot, _ := strings.Cut(out, "is in the snapshot ")
	if !bytes.HasPrefix(readExport(t, d, "v@"+strings.TrimSpace(snapshot)), content) {
		t.Errorf("the provider's content is not saved: %s", out)
	}

	waitDisks(t, ctx, d, "v")
	sameAsVolume(t, d, "v", disk)
	weir(t, ctx, d, "volume", "move", "v", "--group", "other")
}

// Another program changes a file in an adopted image. weir scrub names the file, and weir verify
// --repair puts the block back.
//
//weir:full-only
func TestVerifyRepairsAnAdoptedImage(t *testing.T) {
	ctx := testContext(t, 2*time.Minute)
	const text = "the content of a file in an adopted image"
	image := ext4Image(t, ctx, text)
	want, err := os.ReadFile(image)
	if err != nil {
		t.Fatal(err)
	}

	d := start(t, ctx, upSpec(t))
	weir(t, ctx, d, "volume", "create", "v", "--adopt", image)
	waitDisks(t, ctx, d, "v")
	at := int64(bytes.Index(want, []byte(text)))
	poke(t, image, at, 'T')

	scrub, err := d.Client.Scrub(ctx, 0, nil)
	if err != nil || !slices.ContainsFunc(scrub.Volumes, func(v api.ScrubVolume) bool { return len(v.LostFiles) == 1 && v.LostFiles[0][0] == '/' }) {
		t.Errorf("the scrub does not name the file: %+v, %v", scrub.Volumes, err)
	}

	failsWith(t, ctx, d, "verify v", "the provider is right for 4096 bytes")
	r, err := d.Client.RepairVolume(ctx, "v", nil)
	if err != nil || !r.After.Equal || !bytes.Equal(readExport(t, d, "v"), want) {
		t.Fatalf("repair: %+v, %v", r, err)
	}
	if saved, err := os.ReadFile(r.Saved); err != nil || saved[at] != 'T' {
		t.Errorf("the changed block is not saved: %v", err)
	}
}

// A gateway whose files are damaged or missing starts with the right data, or names the file and
// the steps.
//
//weir:full-only
func TestGatewayFilesAreDamaged(t *testing.T) {
	ctx := testContext(t, 3*time.Minute)
	disk := filepath.Join(t.TempDir(), "standby.raw")
	spec := upSpec(t, "--volume", "v:1M", "--epoch", "100ms", "--disk", "v:raw:"+disk)
	d := start(t, ctx, spec)
	content := pattern(43, 64<<10)
	write(t, d, content, 0)
	destageAll(t, ctx, d, content)
	weir(t, ctx, d, "volume", "access", "set", "v", "--host", "127.0.0.1")

	for _, pattern := range []string{"base-*.raw", "checkpoint", "log-*.seg"} {
		waitDisks(t, ctx, d, "v")
		stop(t, d)
		paths, err := filepath.Glob(filepath.Join(spec.Data, "groups", "main", pattern))
		for _, path := range paths {
			err = errors.Join(err, os.Remove(path))
		}

		if err != nil || len(paths) == 0 {
			t.Fatalf("%s: %v, %v", pattern, paths, err)
		}

		d = start(t, ctx, spec)
		moved(t, ctx, spec.Data, content) // without a read
		reads(t, d, content, 0)
	}

	stop(t, d)

	for _, name := range []string{"gateway.json", "access/key", "access/rules.json"} {
		path := filepath.Join(spec.Data, name)
		good, err := os.ReadFile(path)
		if err = errors.Join(err, os.Truncate(path, 10), os.RemoveAll(path+".backup")); err != nil {
			t.Fatal(err)
		}
		spec.Log = filepath.Join(t.TempDir(), "log")
		refused(t, ctx, spec, path, "backup of the configuration")
		if err := os.WriteFile(path, good, 0o600); err != nil {
			t.Fatal(err)
		}
	}

	spec.Data = t.TempDir()
	refused(t, ctx, spec, disk, "holds an earlier volume")

	if err := os.Remove(disk); err != nil {
		t.Fatal(err)
	}

	spec.Log = filepath.Join(t.TempDir(), "log")
	refused(t, ctx, spec, disk+" is missing", "rm "+disk+".weir")
	if err := os.Remove(disk + ".weir"); err != nil {
		t.Fatal(err)
	}

	d = start(t, ctx, spec)
	reads(t, d, make([]byte, len(content)), 0)
}
