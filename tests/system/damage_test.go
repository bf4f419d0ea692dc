package system

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// pattern returns incompressible content that can be searched for in a file.
func pattern(seed uint64, n int) []byte {
	rng := rand.New(rand.NewPCG(seed, 5))
	p := make([]byte, n)
	for i := range p {
		p[i] = byte(rng.Uint32())
	}
	return p
}

// flip changes one byte in the middle of what, in every file below dir whose name matches glob and
// that holds it. It returns the files' names.
func flip(t *testing.T, dir, glob string, what []byte) (names []string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		if ok, err := filepath.Match(glob, entry.Name()); err != nil || !ok {
			return err
		}

		data, err := os.ReadFile(path)
		if errors.Is(err, fs.ErrNotExist) {
			return nil // a running daemon has removed it meanwhile
		}
		if err != nil {
			return err
		}

		at := bytes.Index(data, what)
		if at < 0 {
			return nil
		}

		at += len(what) / 2
		poke(t, path, int64(at), data[at]^0x10)
		names = append(names, entry.Name())
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if len(names) == 0 {
		t.Fatalf("no file %s below %s holds the content", glob, dir)
	}
	return names
}

func poke(t *testing.T, path string, at int64, b byte) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	_, err = f.WriteAt([]byte{b}, at)
	if err := errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
}

// write stores p at off of volume v and flushes.
func write(t *testing.T, d *harness.Daemon, p []byte, off int64) {
	t.Helper()
	c := dialNBD(t, d, "v")
	if err := errors.Join(c.WriteAt(p, off, false), c.Flush(), c.Close()); err != nil {
		t.Fatal(err)
	}
}

func reads(t *testing.T, d *harness.Daemon, want []byte, off int64) {
	t.Helper()
	c := dialNBD(t, d, "v")
	got := make([]byte, len(want))
	if err := c.ReadAt(got, off); err != nil || !bytes.Equal(got, want) {
		t.Errorf("read %d+%d: %v, same content: %v", off, len(want), err, bytes.Equal(got, want))
	}
	_ = c.Close()
}

// A damaged write in the log that was on stable storage costs only its block, and is not taken for
// the end of the log. A damaged segment header costs nothing (guarantee G9).
func TestDamagedLog(t *testing.T) {
	ctx := testContext(t, 2*time.Minute)
	spec := upSpec(t, "--volume", "v:64M", "--epoch", "1h")
	d := start(t, ctx, spec)
	first, second := pattern(1, 64<<10), pattern(2, 64<<10)
	write(t, d, first, 0)
	write(t, d, second, 1<<20)
	write(t, d, second, 2<<20)

	if err := d.Kill(); err != nil {
		t.Fatal(err)
	}

	names := flip(t, spec.Data, "log-*", first)
	segment := filepath.Join(spec.Data, "groups", "main", names[0])
	poke(t, segment, 0, 'X')

	d = start(t, ctx, spec)
	c := dialNBD(t, d, "v")
	if err := c.ReadAt(make([]byte, len(first)), 0); !errors.Is(err, syscall.EIO) {
		t.Errorf("read of the damaged write: %v, want EIO", err)
	}

	reads(t, d, first[:16<<10], 0)
	reads(t, d, first[48<<10:], 48<<10)
	reads(t, d, second, 1<<20)
}

// refused starts a daemon with damaged files. The daemon must serve nothing, and its log must
// contain all parts.
func refused(t *testing.T, ctx context.Context, spec harness.Spec, parts ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()

	d, err := spec.Start(ctx)
	if err == nil {
		defer func() { _ = d.Kill() }()
		if c, err := client.Dial(d.Addresses.NBD, printedExport(d, "v")); err == nil {
			_ = c.Close()
			t.Fatal("the volume is served despite the damage")
		}
	}

	log, err := os.ReadFile(spec.Log)
	if err != nil {
		t.Fatal(err)
	}
	if wants(t, string(log), parts...); strings.Contains(string(log), "panic") {
		t.Errorf("the daemon has panicked:\n%s", log)
	}
}

// A damaged byte of the base is an input/output error for that block and for no other, until the
// provider is available to repair it (guarantee G9).
func TestDamagedBase(t *testing.T) {
	ctx := testContext(t, 2*time.Minute)
	spec := upSpec(t, "--volume", "v:64M", "--epoch", "100ms")
	d := start(t, ctx, spec)
	content := pattern(3, 64<<10)
	write(t, d, content, 1<<20)
	waitDisks(t, ctx, d, "v")
	reads(t, d, content, 1<<20)
	moved(t, ctx, spec.Data, content)
	marker := pattern(6, 4<<10)
	write(t, d, marker, 8<<20)
	moved(t, ctx, spec.Data, marker) // layers move in order: the first one's move is complete

	if err := d.Stop(); err != nil {
		t.Fatal(err)
	}

	flip(t, spec.Data, "base-*.raw", content)
	offline := spec
	offline.Args = append(slices.Clone(spec.Args), "--replication", "off")

	d = start(t, ctx, offline)
	c := dialNBD(t, d, "v")
	var errno syscall.Errno
	if err := c.ReadAt(make([]byte, 64<<10), 1<<20); !errors.As(err, &errno) || errno != syscall.EIO {
		t.Errorf("read of the damaged block: %v, want EIO", err)
	}

	reads(t, d, content[:16<<10], 1<<20)
	reads(t, d, content[48<<10:], 1<<20+48<<10)
	if err := d.Stop(); err != nil {
		t.Fatal(err)
	}

	d = start(t, ctx, spec)
	reads(t, d, content, 1<<20)
	moved(t, ctx, spec.Data, content)
}

// A host writes to a block that is damaged on the gateway. The standby disk gets the right content,
// and so does the gateway after a revert (guarantee G9).
//
//weir:extra
func TestWriteToADamagedBase(t *testing.T) {
	ctx := testContext(t, 2*time.Minute)
	disk := filepath.Join(t.TempDir(), "standby.raw")
	spec := upSpec(t, "--volume", "v:64M", "--epoch", "100ms", "--disk", "v:raw:"+disk)
	d := start(t, ctx, spec)
	content := pattern(3, 4<<10)
	write(t, d, content, 1<<20)
	moved(t, ctx, spec.Data, content)
	marker := pattern(6, 4<<10)
	write(t, d, marker, 8<<20)
	moved(t, ctx, spec.Data, marker)

	if err := d.Stop(); err != nil {
		t.Fatal(err)
	}

	flip(t, spec.Data, "base-*.raw", content)
	d = start(t, ctx, spec)
	write(t, d, marker[:512], 1<<20)
	copy(content, marker[:512])
	weir(t, ctx, d, "snapshot", "create", "v@now")
	weir(t, ctx, d, "restore", "v", "--at", "now", "--yes")
	waitDisks(t, ctx, d, "v")
	reads(t, d, content, 1<<20)
	sameAsVolume(t, d, "v", disk)
}

// moved waits until the volume's base contains the bytes in what.
func moved(t *testing.T, ctx context.Context, data string, what []byte) {
	t.Helper()
	bases, err := filepath.Glob(filepath.Join(data, "groups", "*", "base-*.raw"))
	if err != nil || len(bases) != 1 {
		t.Fatalf("bases %v, %v", bases, err)
	}

	testenv.Eventually(t, "content moved to the base", func() error {
		b, err := os.ReadFile(bases[0])
		if err == nil && !bytes.Contains(b, what) {
			err = errors.New("it is not there yet")
		}
		return err
	})
}

// A damaged byte in the provider's store is detected, and is not written to a standby disk
// (guarantee G9). The disk is filled past it, and the advised scrub completes the disk.
func TestDamagedPack(t *testing.T) {
	ctx := testContext(t, 2*time.Minute)
	spec := upSpec(t, "--volume", "v:64M", "--epoch", "100ms")
	d := start(t, ctx, spec)
	content := pattern(4, 64<<10)
	write(t, d, content, 1<<20)
	waitDisks(t, ctx, d, "v")

	if err := d.Stop(); err != nil {
		t.Fatal(err)
	}

	names := flip(t, filepath.Join(spec.Data, "provider"), "*", content[:2048])
	d = start(t, ctx, spec)
	reads(t, d, content, 1<<20)

	result, err := d.Client.Verify(ctx, "v", nil)
	if err != nil || result.Equal || !strings.Contains(result.Volumes[0].Error, "damaged") || len(result.Volumes[0].Differ) == 0 {
		t.Errorf("verify does not name the damage in %v: %+v, %v", names, result, err)
	}

	place := filepath.Join(t.TempDir(), "disk")
	if _, err := d.Client.AddDisk(ctx, api.DiskAdd{Volume: "v", Kind: "raw", Place: place}); err != nil {
		t.Fatal(err)
	}

	testenv.Eventually(t, "the damage is reported", func() error {
		disks, err := d.Client.Disks(ctx)
		if err != nil {
			return err
		}
		if len(disks) != 1 || disks[0].State != "clean" {
			return fmt.Errorf("disks %+v", disks)
		}
		if disks[0].Error == "" || len(disks[0].Lost) != 1 || disks[0].Lost[0].Off != 1<<20 {
			t.Fatalf("the disk does not name the damage in %v: %+v", names, disks)
		}
		return nil
	})

	if b, err := os.ReadFile(place); err != nil || bytes.Contains(b, content[2048:4096]) {
		t.Errorf("the damaged block was written to the disk: %v", err)
	}

	weir(t, ctx, d, "scrub")
	testenv.Eventually(t, "the disk has the gateway's copy of the block", func() error {
		disks, err := d.Client.Disks(ctx)
		if err == nil && len(disks[0].Lost) > 0 {
			err = fmt.Errorf("disk %+v", disks[0])
		}
		return err
	})

	sameAsVolume(t, d, "v", place)
	if !d.Alive() {
		t.Fatalf("the process died of a damaged pack\n%s", d.LogTail())
	}
}
