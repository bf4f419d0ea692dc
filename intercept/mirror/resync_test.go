package mirror_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstor/weir/intercept/mirror"
	"github.com/weirstor/weir/intercept/mirror/mirrortest"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/tests/testenv"
)

// A returning secondary is compared only in the ranges of the dirty map, and gets only the blocks
// that differ.
//
//weir:race-soak-only
func TestResyncCopiesWhatChanged(t *testing.T) {
	r := newRig(t, 1, patient)
	f := create(t, r.fs, root+"/base", noise(8*mib))
	create(t, r.fs, root+"/idle", noise(2*mib))

	expect := func(what string, got mirror.Progress, read, copied int64) {
		t.Helper()
		if got.ReadBytes != read || got.CopiedBytes != copied || got.DoneBytes != got.TotalBytes {
			t.Errorf("%s: %+v, want %d bytes read and %d copied", what, got, read, copied)
		}
	}

	expect("first pairing", r.pair(true), 10*mib, 10*mib)

	write(t, f, 7*mib, noise(4096)) // synced on both, so no longer in the map
	must(t, f.Datasync())
	r.disconnect()
	r.b = r.b.AfterPowerLoss()

	for i := range int64(3) {
		write(t, f, i*mib, noise(4096))
	}

	must(t, f.Datasync())
	if n, known := r.fs.DirtyBytes(); !known || n != 3*64*kib {
		t.Errorf("%d dirty bytes, known %v", n, known)
	}

	expect("with the map", r.pair(true), 3*64*kib, 3*4096)

	r.disconnect()
	write(t, f, 5*mib, noise(4096))
	expect("without the map", r.pair(false), 10*mib, 4096)

	r.handOver()
	r.a, r.b = r.b, r.a.AfterPowerLoss()
	r.fs = mirror.New(r.a, root, r.opt)
	must(t, r.fs.Enable(true))
	f, err := r.fs.Open(root + "/base")
	must(t, err)
	write(t, f, 6*mib, noise(4096))
	must(t, f.Close())
	expect("after a switch", r.pair(true), 64*kib, 4096)
	r.handOver()
}

// After a failed sync, the page cache of either side may hold data that its disk lacks.
func TestResyncAfterFailedSync(t *testing.T) {
	for _, side := range []string{"primary", "secondary"} {
		r := newRig(t, 1, patient)
		f := create(t, r.fs, root+"/f", nil)
		r.pair(false)
		stop := r.aloneAfterBreak()

		disk := r.a
		if side == "secondary" {
			disk = r.b
		}

		fired := failAt(disk, 2, syscall.EIO)
		write(t, f, 0, noise(64*kib))
		if err := f.Datasync(); (err != nil) != (side == "primary") {
			t.Fatalf("%s: %v", side, err)
		}

		stop()
		fired()
		r.pair(true)
		r.handOver()
	}
}

// A resync keeps to its rate and reports its progress. Syncs do not wait for it, not even if it
// fails.
func TestResyncRateAndCancel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, s := newRig(t, 1, mirror.Options{}), newStall(t, "sync", root+"/log.seg")
		create(t, r.fs, root+"/base", noise(8*mib))
		log := create(t, r.fs, root+"/log.seg", nil)
		s.on.Store(true)
		r.attach(&spy{FS: r.b, before: s.before})

		ctx, cancel := context.WithCancel(t.Context())
		resync := background(func() error {
			return r.link.Resync(ctx, mirror.ResyncOptions{ScanOptions: mirror.ScanOptions{Rate: mib}})
		})

		time.Sleep(4500 * time.Millisecond)
		if p := r.link.Stats().Resync; p.TotalBytes != 8*mib || p.DoneBytes != 4*mib || p.CopiedBytes != 4*mib {
			t.Errorf("progress: %+v", p)
		}
		if write(t, log, 0, noise(100)); background(log.Datasync).blocked() {
			t.Error("a sync waits during the resync")
		}

		cancel()
		if err := resync.wait(); !errors.Is(err, context.Canceled) || background(log.Datasync).blocked() {
			t.Errorf("after the resync has ended with %v, a sync may wait", err)
		}

		s.end()
		r.disconnect()
		if p := r.pair(true); p.CopiedBytes > 4*mib+100 {
			t.Errorf("the second resync has copied %d bytes", p.CopiedBytes)
		}

		r.handOver()
	})
}

func TestMisuse(t *testing.T) {
	r := newRig(t, 1, patient)
	attach := func() error {
		s, conns := mirrortest.Start(t, func(ctx context.Context, conns [mirror.Conns]net.Conn) error {
			return mirror.ServeStore(ctx, r.b, root, conns, mirror.ServeOptions{})
		})
		defer s.Stop()
		_, err := r.fs.Attach(conns)
		return err
	}

	if attach() == nil {
		t.Error("attached without Enable")
	}

	r.attach(r.b)
	if _, err := r.link.Verify(t.Context(), mirror.ScanOptions{}); err == nil || r.link.Handover(t.Context()) == nil {
		t.Error("Verify or Handover succeeded before the resync")
	}

	r.pair(false)
	if r.link.Resync(t.Context(), mirror.ResyncOptions{}) == nil || r.link.Err() != nil {
		t.Errorf("a second resync was accepted, or has broken the link: %v", r.link.Err())
	}
	if r.link.Close(); attach() == nil || r.link.Handover(t.Context()) == nil {
		t.Error("Attach or Handover succeeded while syncs wait for a broken link")
	}
}

// Verify finds each kind of difference, and a resync without the map removes them.
func TestVerify(t *testing.T) {
	r := newRig(t, 1, patient)
	for _, name := range []string{"equal", "flipped", "missing", "short", "unreadable"} {
		create(t, r.fs, root+"/"+name, noise(3*4096))
	}

	must(t, create(t, r.fs, root+"/hole", nil).Truncate(3*mib))

	var bad atomic.Bool
	store := &spy{
		FS: r.b,
		before: func(op, name string) error {
			if name == root+"/unreadable" && op == "write" {
				bad.Store(false)
			} else if name == root+"/unreadable" && op == "read" && bad.Load() {
				return syscall.EIO
			}
			return nil
		},
	}

	r.pairWith(store)

	verify := func() (found []string) {
		report, err := r.link.Verify(t.Context(), mirror.ScanOptions{})
		must(t, err)
		for _, d := range report.Differences {
			found = append(found, d.String())
		}
		slices.Sort(found)
		return found
	}

	if found := verify(); len(found) > 0 {
		t.Fatal(found)
	}

	bad.Store(true)
	short, err := r.b.Open(root + "/short")
	must(t, errors.Join(err, short.Truncate(2*4096), r.b.Corrupt(root+"/flipped", 5000, 1), r.b.Corrupt(root+"/hole", 2*mib, 1), r.b.Remove(root+"/missing")))
	create(t, r.b, root+"/extra/file", nil)

	want := []string{
		"extra: exists only on the secondary",
		"flipped: the content differs in 4096 bytes at offset 4096",
		"hole: the content differs in 4096 bytes at offset 2097152",
		"missing: missing on the secondary",
		"short: 12288 bytes long on the primary and 8192 on the secondary",
		"short: the content differs in 4096 bytes at offset 8192",
		"unreadable: the content differs in 12288 bytes at offset 0",
	}

	if found := verify(); !slices.Equal(found, want) {
		t.Errorf("found:\n%s", strings.Join(found, "\n"))
	}

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := r.link.Verify(ctx, mirror.ScanOptions{}); !errors.Is(err, context.Canceled) || r.link.Err() != nil {
		t.Errorf("canceled: %v; the link has error %v", err, r.link.Err())
	}

	r.disconnect()
	r.pairWith(store)
	if found := verify(); len(found) > 0 {
		t.Error(found)
	}
}

// The names of many files do not fit into one message.
func TestLongListing(t *testing.T) {
	r := newRig(t, 1, patient)
	for i := range 400 {
		f, err := r.b.Create(fmt.Sprint(root, "/", strings.Repeat("n", 3000), i))
		must(t, errors.Join(err, f.Close()))
	}
	r.pair(false)
	sameTree(t, "the secondary", tree(t, r.b, root), nil)
}

// serveDir pairs fsys with a secondary for a real directory.
func serveDir(t *testing.T, fsys *mirror.FS, dir string) (*mirror.Link, *mirrortest.Secondary) {
	t.Helper()
	s, conns := mirrortest.Start(t, func(ctx context.Context, conns [mirror.Conns]net.Conn) error {
		return mirror.Serve(ctx, dir, conns, mirror.ServeOptions{})
	})

	t.Cleanup(func() {
		_ = s.Stop()
		fsys.ContinueAlone()
	})

	must(t, fsys.Enable(false))
	link, err := fsys.Attach(conns)
	must(t, err)
	must(t, link.Resync(t.Context(), mirror.ResyncOptions{UseMap: true}))
	return link, s
}

// On real directories, holes are neither read nor filled, reserved space is reserved on both sides,
// and no file stays open.
func TestRealDirectories(t *testing.T) {
	a, b, outside := t.TempDir(), t.TempDir(), t.TempDir()
	t.Chdir(filepath.Dir(a))
	relative := filepath.Base(a)
	fsys := mirror.New(vfs.OS{}, relative, patient)
	const huge = 1 << 40
	sparse := create(t, fsys, relative+"/group/volume.raw", noise(mib))
	write(t, sparse, huge, noise(4096))
	must(t, create(t, fsys, a+"/group/spare", nil).Allocate(0, 2*mib))
	must(t, syscall.Mkfifo(a+"/fifo", 0o600))
	stale := create(t, vfs.OS{}, b+"/group/volume.raw", nil)
	write(t, stale, huge/2, noise(4*mib))
	must(t, stale.Close())
	create(t, vfs.OS{}, outside+"/keep", noise(10))
	must(t, errors.Join(os.Symlink(outside, b+"/link"), os.Symlink(outside+"/keep", b+"/group/spare")))

	link, secondary := serveDir(t, fsys, b)
	if p := link.Stats().Resync; p.ReadBytes > 12*mib || p.CopiedBytes != mib+4096 || p.DoneBytes < huge {
		t.Errorf("resync: %+v", p)
	}

	lock, err := fsys.Lock(relative + "/group/lock")
	must(t, err)
	defer lock.Close()

	must(t, errors.Join(fsys.Rename(a+"/group", a+"/moved"), sparse.Punch(0, mib/2), sparse.Datasync()))
	if report, err := link.Verify(t.Context(), mirror.ScanOptions{}); err != nil || report.Files != 3 || report.DifferenceCount > 0 {
		t.Errorf("verify: %+v, %v", report, err)
	}
	if used, err := mirror.Usage(vfs.OS{}, b, nil); err != nil || used < 2*mib+mib/2 || used > 3*mib {
		t.Errorf("the secondary uses %d bytes: %v", used, err)
	}

	sameTree(t, "the target of the symbolic links", tree(t, vfs.OS{}, outside), map[string][]byte{"keep": noise(10)})

	must(t, sparse.Close())
	isOpen := func() bool {
		descriptors, _ := filepath.Glob("/proc/self/fd/*")
		return slices.ContainsFunc(descriptors, func(fd string) bool {
			name, _ := os.Readlink(fd)
			return strings.HasPrefix(name, b+"/") && strings.HasSuffix(name, "volume.raw")
		})
	}

	testenv.Until(t, "the secondary has closed the file", func() bool { return !isOpen() })
	f, err := fsys.Open(a + "/moved/volume.raw")
	must(t, errors.Join(err, f.Datasync()))
	defer f.Close()

	if _ = secondary.Stop(); isOpen() {
		t.Error("a file is open after Serve has returned")
	}
}

// An administrator may create and remove files without the FS. At worst that breaks the link, and
// the next resync repairs the copy.
func TestChangesByOtherPrograms(t *testing.T) {
	a, b := t.TempDir(), t.TempDir()
	fsys := mirror.New(vfs.OS{}, a, patient)
	link, _ := serveDir(t, fsys, b)
	write(t, create(t, fsys, a+"/dir/f", noise(10)), 0, noise(20))
	create(t, fsys, a+"/again", noise(30))
	must(t, errors.Join(os.RemoveAll(a+"/dir"), os.Remove(a+"/again"), os.WriteFile(a+"/added", noise(40), 0o600), os.WriteFile(a+"/gone", nil, 0o600)))
	create(t, fsys, a+"/again", noise(5))
	must(t, errors.Join(fsys.Remove(a+"/gone"), link.Err()))
	must(t, fsys.Rename(a+"/added", a+"/renamed"))
	<-link.Done()
	fsys.ContinueAlone()
	link, _ = serveDir(t, fsys, b)
	must(t, link.Handover(t.Context()))
	sameTree(t, "the secondary", tree(t, vfs.OS{}, b), tree(t, vfs.OS{}, a))
}

// A file that the secondary has lost is copied although the dirty map does not have it, even if the
// first attempt is cut off.
func TestResyncRestoresLostFile(t *testing.T) {
	r := newRig(t, 1, patient)
	create(t, r.fs, root+"/dir/f", noise(100))
	r.pair(false)
	r.disconnect()
	must(t, vfs.RemoveAll(r.b, root+"/dir"))
	fired := failAt(r.b, 2, syscall.EIO) // the operation after the creation
	r.attach(r.b)

	if err := r.link.Resync(t.Context(), mirror.ResyncOptions{UseMap: true}); err == nil || !fired() {
		t.Fatal("the resync was not cut off")
	}

	r.disconnect()
	r.pair(true)
	r.handOver()
}

// A handover also syncs a directory that was removed and created again, so that its former entries
// cannot come back.
func TestHandoverSyncsNewDirectory(t *testing.T) {
	r := newRig(t, 1, patient)
	r.pair(false)
	for i := range 16 {
		create(t, r.fs, fmt.Sprint(root, "/dir/", i), nil)
	}
	must(t, errors.Join(vfs.RemoveAll(r.fs, root+"/dir"), r.fs.MkdirAll(root+"/dir")))
	r.handOver()
}
