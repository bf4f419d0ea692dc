package system

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/tests/guest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// failoverScript runs what a test of a failover would: it reads both volumes, and writes to them.
const failoverScript = `
od -An -td8 -N8 -j $((24 << 20)) /dev/vda
od -An -td8 -N8 -j $((24 << 20)) /dev/vdb
for d in vda vdb; do
	mount -t ext4 /dev/$d /mnt
	cat /mnt/origin
	cp /usr/sbin/mke2fs /mnt/tried
	rm /mnt/origin
	umount /mnt
	mount -t ext4 /dev/$d /mnt
	cmp /usr/sbin/mke2fs /mnt/tried
	umount /mnt
	e2fsck -fn /dev/$d >/dev/null 2>&1
done
`

// ext4Image makes a file system of 16 MiB with one file, in an image of 32 MiB.
func ext4Image(t *testing.T, ctx context.Context, text string) string {
	t.Helper()
	dir := t.TempDir()
	files, image := filepath.Join(dir, "files"), filepath.Join(dir, "image")
	if err := os.Mkdir(files, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(files, "origin"), []byte(text+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}

	run(t, ctx, "mkfs.ext4", "-q", "-d", files, image, "16M")
	if err := os.Truncate(image, 32<<20); err != nil {
		t.Fatal(err)
	}
	return image
}

// counter writes the numbers 1, 2, … to both volumes, each first to v and then to w, until it is
// stopped.
type counter struct {
	last atomic.Int64 // written to both
	stop chan struct{}
	wg   sync.WaitGroup
	err  error // valid behind end
}

func startCounter(t *testing.T, v, w *client.Client) *counter {
	t.Helper()
	c := &counter{stop: make(chan struct{})}
	c.wg.Go(func() {
		b := make([]byte, 4096)
		for n := int64(1); c.err == nil; n++ {
			select {
			case <-c.stop:
				return
			default:
			}

			binary.LittleEndian.PutUint64(b, uint64(n))
			if c.err = v.WriteAt(b, 24<<20, true); c.err == nil {
				c.err = w.WriteAt(b, 24<<20, true)
			}
			if c.err == nil {
				c.last.Store(n)
			}
		}
	})

	return c
}

func (c *counter) end() error {
	close(c.stop)
	c.wg.Wait()
	return c.err
}

// TestTestFailover lets a guest boot on writable clones of all volumes of a group, as they were at
// one moment, while the volumes are written to and disks follow them. Nothing of what the guest
// does reaches them, and nothing is left of the clones.
//
//weir:full-only
func TestTestFailover(t *testing.T) {
	testenv.Need(t, "qemu-system-x86_64", "mkfs.ext4", "e2fsck", "busybox")
	testenv.NeedRoot(t, "mount file systems")
	ctx := testContext(t, 8*time.Minute)
	image := imageOf(t, ctx, guest.Default)

	d := start(t, ctx, upSpec(t, "--epoch", "200ms"))
	disks := map[string]string{}
	for _, v := range []string{"v", "w"} {
		weir(t, ctx, d, "volume", "import", v, ext4Image(t, ctx, "origin of "+v))
		disks[v] = filepath.Join(t.TempDir(), "disk.img")
		weir(t, ctx, d, "disk", "add", v, "raw", disks[v])
	}

	waitDisks(t, ctx, d, "v", "w")
	before := filesBelow(t, filepath.Join(d.Data, "clones"))

	count := startCounter(t, dialNBD(t, d, "v"), dialNBD(t, d, "w"))
	atLeast := func(n int64) {
		t.Helper()
		testenv.Eventually(t, "the source continues", func() error {
			if have := count.last.Load(); have < n {
				return fmt.Errorf("%d of %d writes", have, n)
			}
			return nil
		})
	}

	atLeast(10)
	weir(t, ctx, d, "snapshot", "create", "v@drill")
	low := count.last.Load()
	weir(t, ctx, d, "snapshot", "serve", "v@drill", "--writable", "--all-volumes", "--name", "failover")

	var args []string
	for _, v := range []string{"v", "w"} {
		args = append(args, "-drive", "file="+nbdURI(d, v+"@failover")+",if=virtio,format=raw")
	}

	out, err := image.Run(ctx, guest.Config{
		Output: &progressLog{t: t, source: "guest"},
		Script: failoverScript,
		Args:   args,
	})
	if err != nil {
		t.Fatal(err)
	}

	field := strings.Fields(out)
	if len(field) != 8 || field[4] != "v" || field[7] != "w" {
		t.Fatalf("the guest says %q", out)
	}

	nv, err1 := strconv.ParseInt(field[0], 10, 64)
	nw, err2 := strconv.ParseInt(field[1], 10, 64)
	if err := errors.Join(err1, err2); err != nil {
		t.Fatal(err)
	}
	if nv != nw && nv != nw+1 || nv > low+1 || nv < 10 {
		t.Errorf("the clones hold %d and %d: they are not of one moment before write %d", nv, nw, low)
	}

	t.Logf("the drill saw writes %d and %d; the source was at %d behind it", nv, nw, count.last.Load())

	atLeast(count.last.Load() + 10)
	weir(t, ctx, d, "wait", "v", "--timeout", "60s") // replication continues
	weir(t, ctx, d, "clone", "delete", "failover", "--yes")

	if out := weir(t, ctx, d, "clone", "list"); strings.Contains(out, "failover") {
		t.Errorf("the clone is listed still: %s", out)
	}

	for _, v := range []string{"v", "w"} {
		if c, err := client.Dial(d.Addresses.NBD, v+"@failover"); err == nil {
			_ = c.Close()
			t.Errorf("%s@failover is served still", v)
		}
	}

	if after := filesBelow(t, filepath.Join(d.Data, "clones")); len(after) != len(before) {
		t.Errorf("left of the clones: %v; before: %v", after, before)
	}

	weir(t, ctx, d, "snapshot", "delete", "v@drill", "--yes") // nothing holds it
	if err := count.end(); err != nil {
		t.Errorf("the source: %v", err)
	}

	waitDisks(t, ctx, d, "v", "w")
	verified(t, ctx, d)

	for v, disk := range disks {
		sameAsVolume(t, d, v, disk)
		run(t, ctx, "e2fsck", "-fn", disk)
		if _, err := harness.Run(ctx, "debugfs", "-R", "cat /origin", disk); err != nil {
			t.Errorf("disk of %s: %v", v, err)
		}
	}
}

// filesBelow lists regular files below dir; one that is not there has none.
func filesBelow(t *testing.T, dir string) (out []string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, e os.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if e.Type().IsRegular() {
			out = append(out, path)
		}
		return nil
	})
	if err != nil && !os.IsNotExist(err) {
		t.Fatal(err)
	}
	return out
}
