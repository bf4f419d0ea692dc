package mirror_test

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstor/weir/intercept/mirror"
	"github.com/weirstor/weir/intercept/mirror/mirrortest"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
)

// call is a function that runs in the background of a synctest bubble.
type call struct {
	done chan struct{}
	err  error
}

func background(fn func() error) *call {
	c := &call{done: make(chan struct{})}
	go func() {
		defer close(c.done)
		c.err = fn()
	}()
	return c
}

// blocked reports whether the call is still running when all goroutines are idle.
func (c *call) blocked() bool {
	synctest.Wait()
	select {
	case <-c.done:
		return false
	default:
		return true
	}
}

func (c *call) wait() error {
	<-c.done
	return c.err
}

// spy is a disk that calls before ahead of each read, write and sync. Unlike a hook of vfstest.Mem,
// before may block.
type spy struct {
	vfs.FS
	before func(op, name string) error
	free   atomic.Int64
}

func (s *spy) Free(string) (int64, bool) { return s.free.Load(), true }

func (s *spy) Create(name string) (vfs.File, error) {
	f, err := s.FS.Create(name)
	if err != nil {
		return nil, err
	}
	return spyFile{f, s, name}, nil
}

func (s *spy) Open(name string) (vfs.File, error) {
	f, err := s.FS.Open(name)
	if err != nil {
		return nil, err
	}
	return spyFile{f, s, name}, nil
}

type spyFile struct {
	vfs.File
	spy  *spy
	name string
}

func (f spyFile) check(op string) error {
	if f.spy.before == nil {
		return nil
	}
	return f.spy.before(op, f.name)
}

func (f spyFile) ReadAt(p []byte, off int64) (int, error) {
	if err := f.check("read"); err != nil {
		return 0, err
	}
	return f.File.ReadAt(p, off)
}

func (f spyFile) WritevAt(bufs [][]byte, off int64) error {
	if err := f.check("write"); err != nil {
		return err
	}
	return f.File.WritevAt(bufs, off)
}

func (f spyFile) Datasync() error {
	if err := f.check("sync"); err != nil {
		return err
	}
	return f.File.Datasync()
}

func (f spyFile) Prefetch(int64, int64) { _ = f.check("prefetch") }

func (f spyFile) Writeback() error { return f.check("writeback") }

// stall makes one kind of operation on one file of a spy block, from begin until end.
type stall struct {
	op, name string
	on       atomic.Bool
	over     chan struct{}
	end      func()
}

func newStall(t *testing.T, op, name string) *stall {
	s := &stall{op: op, name: name, over: make(chan struct{})}
	s.end = sync.OnceFunc(func() { close(s.over) })
	context.AfterFunc(t.Context(), s.end)
	return s
}

func (s *stall) before(op, name string) error {
	if s.on.Load() && op == s.op && name == s.name {
		<-s.over
	}
	return nil
}

func (r *rig) pairWith(store mirror.Store) {
	r.t.Helper()
	r.attach(store)
	must(r.t, r.link.Resync(r.t.Context(), mirror.ResyncOptions{}))
}

// A sync runs on both disks at the same time, and returns only when both are done.
func TestSyncWaitsForBothDisks(t *testing.T) {
	for _, slow := range []string{"primary", "secondary"} {
		synctest.Test(t, func(t *testing.T) {
			r, s := newRig(t, 1, mirror.Options{}), newStall(t, "sync", root+"/f")
			primary, secondary, fast := &spy{FS: r.a, before: s.before}, &spy{FS: r.b}, r.b
			if slow == "secondary" {
				primary.before, secondary.before, fast = nil, s.before, r.a
			}

			r.fs = mirror.New(primary, root, r.opt)
			f := create(t, r.fs, root+"/f", nil) // before the secondary is attached
			r.pairWith(secondary)
			s.on.Store(true)
			write(t, f, 0, noise(9000))

			syncing := background(f.Datasync)
			if !syncing.blocked() {
				t.Fatalf("the sync did not wait for the %s", slow)
			}
			if got, _ := content(fast.IfPowerLost(), root+"/f"); sameBytes(got, noise(9000)) != nil {
				t.Errorf("the other disk has waited for the %s", slow)
			}

			s.end()
			must(t, syncing.wait())
		})
	}
}

// After the link has broken, syncs block until the primary may continue alone. No call returns an
// error.
func TestSyncsBlockUntilContinueAlone(t *testing.T) {
	for name, c := range map[string]struct {
		fault  func(*rig, *stall)
		reason string
	}{
		"closed":  {func(r *rig, _ *stall) { r.link.Close() }, mirror.ErrClosed.Error()},
		"stopped": {func(r *rig, _ *stall) { _ = r.secondary.Stop() }, "mirror link"},
		"full":    {func(r *rig, _ *stall) { failAt(r.b, 1, syscall.ENOSPC) }, "no space left"},
		"failed":  {func(r *rig, _ *stall) { failAt(r.b, 2, syscall.EIO) }, "input/output error"},
		"hung":    {func(_ *rig, s *stall) { s.on.Store(true) }, mirror.ErrStalled.Error()},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, s := newRig(t, 1, mirror.Options{}), newStall(t, "sync", root+"/f")
				r.pairWith(&spy{FS: r.b, before: s.before})
				f := create(t, r.fs, root+"/f", nil)
				c.fault(r, s)
				write(t, f, 0, noise(100))
				syncing := background(f.Datasync)
				<-r.link.Done()

				if !strings.Contains(r.link.Err().Error(), c.reason) {
					t.Errorf("the reason is %q, want %q", r.link.Err(), c.reason)
				}

				must(t, r.fs.Rename(root+"/f", root+"/g"))
				syncingDir := background(func() error { return r.fs.SyncDir(root) })
				time.Sleep(time.Hour)

				if !syncing.blocked() || !syncingDir.blocked() {
					t.Fatal("a sync has returned without the secondary")
				}

				r.fs.ContinueAlone()
				must(t, errors.Join(syncing.wait(), syncingDir.wait(), f.Datasync()))
				s.end()

				if _, disk := errors.AsType[*mirror.DiskError](r.secondary.Wait()); disk != (name == "full" || name == "failed") {
					t.Errorf("the secondary has ended with %v", r.secondary.Wait())
				}
			})
		})
	}
}

// While the secondary is slow to write a base file, the log is written and synced. The writer of
// the base file waits for space in the queue, until the link breaks.
func TestDestagingDoesNotDelayTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, s := newRig(t, 1, mirror.Options{}), newStall(t, "write", root+"/base")
		r.pairWith(&spy{FS: r.b, before: s.before})
		log, base := create(t, r.fs, root+"/log.seg", nil), create(t, r.fs, root+"/base", nil)
		s.on.Store(true)

		destaging := background(func() error { return base.WritevAt([][]byte{noise(12 * mib)}, 0) })
		if !destaging.blocked() {
			t.Fatal("the queue has no limit")
		}

		write(t, log, 0, noise(4096))
		must(t, log.Datasync())
		create(t, r.fs, root+"/next.seg", noise(100))

		if !destaging.blocked() || r.link.Err() != nil {
			t.Fatalf("the log has waited for the base file: %v", r.link.Err())
		}
		if must(t, destaging.wait()); !errors.Is(r.link.Err(), mirror.ErrStalled) {
			t.Errorf("the link has ended with %v", r.link.Err())
		}
	})
}

// countingConn counts the calls of Write.
type countingConn struct {
	net.Conn
	writes *atomic.Int64
}

func (c countingConn) Write(p []byte) (int, error) {
	c.writes.Add(1)
	return c.Conn.Write(p)
}

// A small write travels together with its sync, and zeroes travel as lengths.
func TestCostOnTheLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 1, mirror.Options{})
		var conns [mirror.Conns]net.Conn
		r.secondary, conns = mirrortest.Start(t, func(ctx context.Context, conns [mirror.Conns]net.Conn) error {
			return mirror.ServeStore(ctx, r.b, root, conns, mirror.ServeOptions{})
		})

		var writes atomic.Int64
		for i := range conns {
			conns[i] = countingConn{conns[i], &writes}
		}

		must(t, r.fs.Enable(false))
		link, err := r.fs.Attach(conns)
		must(t, err)
		must(t, link.Resync(t.Context(), mirror.ResyncOptions{}))
		f := create(t, r.fs, root+"/log.seg", noise(2*mib))
		synctest.Wait()
		writes.Store(0)
		before := link.Stats().SentBytes
		write(t, f, 0, make([]byte, mib))
		must(t, f.WritevAt([][]byte{noise(64), noise(4096), make([]byte, 4032)}, 0))
		must(t, f.Datasync())

		if sent := link.Stats().SentBytes - before; writes.Load() != 1 || sent > 4600 {
			t.Errorf("%d bytes in %d writes", sent, writes.Load())
		}

		sameTree(t, "the secondary", tree(t, r.b.IfPowerLost(), root), tree(t, r.a, root))
	})
}

// Only while the FS is paired, a failure of the primary's disk is reported, before the failed call
// returns.
func TestLocalDiskFailure(t *testing.T) {
	for _, c := range []struct {
		op       string
		err      error
		reported bool
	}{
		{"read", syscall.EIO, true}, {"write", syscall.EROFS, true}, {"sync", syscall.ENOSPC, true}, {"writeback", syscall.EIO, true},
		{"write", syscall.ENOSPC, false}, {"read", io.EOF, false},
	} {
		var reports []error
		var failing atomic.Bool
		opt := patient
		opt.DiskFailed = func(err error) { reports = append(reports, err) }

		r := newRig(t, 1, opt)
		r.fs = mirror.New(&spy{
			FS: r.a,
			before: func(op, _ string) error {
				if op == c.op && failing.Swap(false) {
					return c.err
				}
				return nil
			},
		}, root, opt)

		f := create(t, r.fs, root+"/f", noise(100))
		fail := func() {
			failing.Store(true)
			err := map[string]func() error{
				"read":      func() error { _, err := f.ReadAt(make([]byte, 1), 0); return err },
				"write":     func() error { return f.WritevAt([][]byte{{1}}, 0) },
				"writeback": func() error { return vfs.Writeback(f) },
				"sync":      f.Datasync,
			}[c.op]()
			if !errors.Is(err, c.err) {
				t.Fatalf("%s: got %v, want %v", c.op, err, c.err)
			}
		}

		if fail(); len(reports) > 0 {
			t.Errorf("%s of a single gateway: reported %v", c.op, reports)
		}

		r.pair(false)
		if fail(); (len(reports) == 1) != c.reported || (r.link.Err() != nil) != c.reported {
			t.Errorf("%s with %v: reported %v, and the link has error %v", c.op, c.err, reports, r.link.Err())
		}
	}
}

// A slow call is a hang only if no sync completes meanwhile.
func TestLocalDiskHang(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reports := make(chan error, 1)
		r, s := newRig(t, 1, mirror.Options{DiskFailed: func(err error) { reports <- err }}), newStall(t, "sync", root+"/slow")
		r.fs = mirror.New(&spy{FS: r.a, before: s.before}, root, r.opt)
		slow, fast := create(t, r.fs, root+"/slow", nil), create(t, r.fs, root+"/fast", nil)
		r.pair(false)
		time.Sleep(time.Minute) // idle
		s.on.Store(true)
		background(slow.Datasync)

		for range 60 {
			time.Sleep(time.Second)
			must(t, r.link.Err())
			must(t, fast.Datasync())
		}

		began := time.Now()
		if err := <-reports; !errors.Is(err, mirror.ErrDiskHung) || time.Since(began) > 17*time.Second || r.link.Err() == nil {
			t.Errorf("after %v: %v; the link has error %v", time.Since(began), err, r.link.Err())
		}
	})
}

// Each kind of read passes AfterRead while the FS is paired, even if the link has broken.
func TestAfterRead(t *testing.T) {
	checks, opt := 0, patient
	opt.AfterRead = func() { checks++ }
	r := newRig(t, 1, opt)
	f := create(t, r.fs, root+"/f", noise(4096))
	direct, err := r.fs.OpenDirect(root + "/f")
	must(t, err)

	expect := func(state string, want int) {
		t.Helper()
		checks = 0
		p := vfs.AlignedBuffer(4096)
		_, err1 := f.ReadAt(p, 0)
		_, err2 := direct.ReadAt(p, 0)
		_, err3 := f.NextData(0)
		_, err4 := f.NextHole(0)
		if must(t, errors.Join(err1, err2, err3, err4, f.ReadvAt([][]byte{p}, 0))); checks != want {
			t.Errorf("%s: %d checks, want %d", state, checks, want)
		}
	}

	expect("single", 0)
	r.pair(false)
	expect("paired", 5)
	r.link.Close()
	expect("link broken", 5)
	r.fs.ContinueAlone()
	expect("alone", 0)
}

func TestOnlyFreeOnBothCountsTheSecondary(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 1, mirror.Options{})
		primary, secondary := &spy{FS: r.a}, &spy{FS: r.b}
		r.fs = mirror.New(primary, root, r.opt)
		primary.free.Store(100)
		secondary.free.Store(60)

		expect := func(dir string, want int64) {
			t.Helper()
			if got, ok := r.fs.FreeOnBoth(dir); !ok || got != want {
				t.Errorf("%s: %d bytes free on both disks, want %d", dir, got, want)
			}
			if got, _ := r.fs.Free(dir); got != 100 {
				t.Errorf("%s: %d bytes free, want the primary's 100", dir, got)
			}
		}

		r.pairWith(secondary)
		expect(root, 60)
		expect("/elsewhere", 100)
		secondary.free.Store(500)
		time.Sleep(time.Second)
		expect(root, 100)
		secondary.free.Store(5)
		time.Sleep(time.Second)
		expect(root, 5)
		r.disconnect()
		expect(root, 100)
	})
}

func TestLocalPathsAreLeftAlone(t *testing.T) {
	opt := patient
	opt.Local = func(rel string) bool { return rel == "run" || strings.HasSuffix(rel, "/lock") }
	r := newRig(t, 1, opt)
	for _, name := range []string{"/run/b", "/lost+found/b", "/vm/lock", "/stray"} {
		create(t, r.b, root+name, nil)
	}

	for _, name := range []string{root + "/run/a", root + "/vm/state", "/outside/f"} {
		create(t, r.fs, name, nil)
	}

	r.pair(false)
	create(t, r.fs, root+"/run/later", nil)
	create(t, r.fs, root+"-sibling/f", nil)

	want := map[string][]byte{
		"run/":         nil,
		"run/b":        nil,
		"lost+found/":  nil,
		"lost+found/b": nil,
		"vm/":          nil,
		"vm/lock":      nil,
		"vm/state":     nil,
	}

	sameTree(t, "the secondary", tree(t, r.b, root), want)
	if err := r.fs.Rename(root+"/run/a", root+"/a"); !errors.Is(err, mirror.ErrUnsupported) {
		t.Errorf("renaming a local file to a mirrored path: %v", err)
	}

	must(t, errors.Join(vfs.RemoveAll(r.fs, root+"/vm"), r.link.Err()))
	if _, err := r.b.Stat(root + "/vm"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a removed directory that holds a local file: %v", err)
	}
}

func TestAdoptedDevicesAreRefused(t *testing.T) {
	r := newRig(t, 1, patient)
	create(t, r.fs, "/images/disk", nil)
	must(t, r.fs.Link("/images/disk", root+"/volume.raw"))

	if err := r.fs.Enable(false); !errors.Is(err, mirror.ErrUnsupported) || !strings.Contains(err.Error(), "volume.raw") {
		t.Errorf("Enable with a link: %v", err)
	}

	must(t, errors.Join(r.fs.Remove(root+"/volume.raw"), r.fs.Enable(false)))
	_, claimErr := r.fs.Claim("/images/disk")
	if err := r.fs.Link("/images/disk", root+"/volume.raw"); !errors.Is(err, mirror.ErrUnsupported) || !errors.Is(claimErr, mirror.ErrUnsupported) {
		t.Errorf("in a pair: Link: %v; Claim: %v", err, claimErr)
	}

	r.fs.Disable()
	must(t, r.fs.Link("/images/disk", root+"/volume.raw"))
}

// nopFile is a file that costs nothing.
type nopFile struct{ vfs.File }

func (nopFile) ReadAt(p []byte, _ int64) (int, error)  { return len(p), nil }
func (nopFile) WriteAt(p []byte, _ int64) (int, error) { return len(p), nil }
func (nopFile) WritevAt([][]byte, int64) error         { return nil }
func (nopFile) Datasync() error                        { return nil }

type nopFS struct{ vfs.FS }

func (nopFS) Open(string) (vfs.File, error) { return nopFile{}, nil }

func singleGatewayIO(tb testing.TB) func() {
	f, err := mirror.New(nopFS{}, root, mirror.Options{}).Open(root + "/f")
	must(tb, err)
	bufs := [][]byte{make([]byte, 4096)}
	return func() {
		_, _ = f.ReadAt(bufs[0], 0)
		_, _ = f.WriteAt(bufs[0], 0)
		_ = f.WritevAt(bufs, 0)
		_ = f.Datasync()
	}
}

// BenchmarkSingleGateway measures what the wrapper adds to a read, two writes and a sync.
func BenchmarkSingleGateway(b *testing.B) {
	for calls := singleGatewayIO(b); b.Loop(); {
		calls()
	}
}

func TestSingleGatewayLosesNothing(t *testing.T) {
	if n := testing.AllocsPerRun(10, singleGatewayIO(t)); n != 0 {
		t.Errorf("%v allocations", n)
	}

	var calls []string
	f := create(t, mirror.New(&spy{
		FS: vfstest.NewMem(1),
		before: func(op, _ string) error {
			calls = append(calls, op)
			return nil
		},
	}, root, mirror.Options{}), root+"/f", nil)

	vfs.Prefetch(f, 0, 1)
	if must(t, vfs.Writeback(f)); strings.Join(calls, " ") != "sync prefetch writeback" {
		t.Errorf("calls: %v", calls)
	}

	dir := t.TempDir()
	if at, err := mirror.New(vfs.OS{}, dir, mirror.Options{}).Modified(dir); err != nil || at.IsZero() {
		t.Errorf("modified at %v: %v", at, err)
	}
}
