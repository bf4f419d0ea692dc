package mirror_test

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/weirstor/weir/intercept/mirror"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
	"github.com/weirstor/weir/tests/testenv"
)

// worker makes random file operations below one directory. It keeps files open while they are
// renamed and removed.
type worker struct {
	fs   vfs.FS
	dir  string
	rng  *rand.Rand
	open []vfs.File
}

func (w *worker) subdir() string { return filepath.Join(w.dir, fmt.Sprint("dir", w.rng.IntN(3))) }

func (w *worker) name() string {
	return filepath.Join(w.subdir(), []string{"a", "b", "log.seg"}[w.rng.IntN(3)])
}

func (w *worker) closeAll() {
	for _, f := range w.open {
		f.Close()
	}
	w.open = nil
}

// step makes one operation. It returns only errors that a working disk cannot cause.
func (w *worker) step() error {
	var err error
	if len(w.open) == 0 || w.rng.IntN(4) == 0 {
		err = w.changeNames()
	} else {
		err = w.changeFile(w.open[w.rng.IntN(len(w.open))])
	}
	if errors.Is(err, fs.ErrExist) || errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOSPC) {
		return nil
	}
	return err
}

func (w *worker) changeNames() error {
	name := w.name()
	switch w.rng.IntN(16) {
	case 0:
		return vfs.RemoveAll(w.fs, w.subdir())
	case 1:
		return w.fs.Rename(w.subdir(), w.subdir())
	case 2:
		return w.fs.Remove(name)
	case 3, 4:
		return w.replace(name)
	case 5, 6:
		return w.fs.SyncDir(w.subdir())
	case 7:
		return w.fs.SyncDir(w.dir)
	}

	if err := w.fs.MkdirAll(filepath.Dir(name)); err != nil {
		return err
	}

	f, err := w.fs.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		f, err = w.fs.Create(name)
	}
	if err != nil {
		return err
	}

	if w.open = append(w.open, f); len(w.open) > 4 {
		i := w.rng.IntN(len(w.open))
		err = w.open[i].Close()
		w.open = slices.Delete(w.open, i, i+1)
	}

	return err
}

// renames makes the names of renamed files unique. After a loss of power, vfstest.Mem may keep both
// names of a renamed file, so reusing the old one would create a hard link, which a real file
// system cannot have.
var renames atomic.Int64

// replace writes a new file and renames it to name, with or without the syncs that would make that
// safe.
func (w *worker) replace(name string) error {
	temp := filepath.Join(w.subdir(), fmt.Sprint("temp", renames.Add(1)))
	if err := errors.Join(w.fs.MkdirAll(filepath.Dir(name)), w.fs.MkdirAll(filepath.Dir(temp))); err != nil {
		return err
	}

	f, err := w.fs.Create(temp)
	if err != nil {
		return err
	}
	defer f.Close()

	for range 3 {
		err = errors.Join(err, w.changeFile(f))
	}

	if renameErr := w.fs.Rename(temp, name); renameErr != nil {
		return errors.Join(err, renameErr, w.fs.Remove(temp))
	}
	return errors.Join(err, w.changeFile(f))
}

func (w *worker) changeFile(f vfs.File) error {
	size, err := f.Size()
	if err != nil {
		return err
	}

	off, n := w.rng.Int64N(300*kib), 1+w.rng.Int64N(1<<w.rng.IntN(16))
	switch w.rng.IntN(12) {
	case 0:
		return f.Truncate(off)
	case 1:
		return f.Allocate(off, n)
	case 2:
		if off >= size {
			return nil
		}
		return f.Punch(off, min(8*n, size-off))
	case 3:
		f.StartWriteback(off, n)
		f.Drop(0, 0)
		return vfs.Writeback(f)
	case 4, 5, 6:
		return f.Datasync()
	case 7:
		return f.WritevAt([][]byte{make([]byte, n), nil, random(w.rng, 700), make([]byte, n)}, off)
	}

	_, err = f.WriteAt(random(w.rng, int(n)), off)
	return err
}

func (w *worker) run(steps int) error {
	for range steps {
		if err := w.step(); err != nil {
			return err
		}
	}
	return nil
}

// workload is several workers that run at the same time.
type workload []*worker

func newWorkload(fsys vfs.FS, seed uint64, workers int) workload {
	var all workload
	for i := range workers {
		all = append(all, &worker{
			fs:  fsys,
			dir: filepath.Join(root, fmt.Sprint("worker", i)),
			rng: rand.New(rand.NewPCG(seed, uint64(i))),
		})
	}
	return all
}

// during makes the given number of steps in each worker, while fn runs.
func (all workload) during(t *testing.T, steps int, fn func()) {
	var running sync.WaitGroup
	defer running.Wait()
	for _, w := range all {
		running.Go(func() {
			if err := errors.Join(w.fs.MkdirAll(w.dir), w.run(steps)); err != nil {
				t.Errorf("%s: %v", w.dir, err)
			}
		})
	}
	fn()
}

// reopen closes all files, and continues on another file system.
func (all workload) reopen(fsys vfs.FS) {
	for _, w := range all {
		w.closeAll()
		w.fs = fsys
	}
}

// failAt makes the k-th operation on m from now on fail. The returned function removes the fault,
// and reports whether it has fired.
func failAt(m *vfstest.Mem, k int, fault error) (fired func() bool) {
	at := m.Ops() + k
	m.SetHook(func(op vfstest.Op) error {
		if op.Number == at {
			return fault
		}
		return nil
	})
	return func() bool {
		m.SetHook(nil)
		return m.Ops() >= at
	}
}

// afterPowerLoss returns m after a loss of power. It creates the directories of files that have
// reappeared, because vfstest.Mem, unlike a real file system, would otherwise drop such a directory
// together with its last file.
func afterPowerLoss(t *testing.T, m *vfstest.Mem) *vfstest.Mem {
	m = m.AfterPowerLoss()
	for name := range tree(t, m, root) {
		must(t, m.MkdirAll(filepath.Dir(filepath.Join(root, name))))
	}
	return m
}

// aloneAfterBreak lets the primary continue alone as soon as the link breaks. The returned function
// stops the secondary.
func (r *rig) aloneAfterBreak() (stop func()) {
	var watcher sync.WaitGroup
	watcher.Go(func() {
		<-r.link.Done()
		r.fs.ContinueAlone()
	})
	return func() {
		_ = r.secondary.Stop()
		watcher.Wait()
	}
}

// Workers change files and names while links break, disks fill up, either machine restarts or loses
// power, resyncs are cut off, and the roles are switched. After each resync the copies are equal.
//
//weir:race-soak-only
//weir:extra
func TestRandomOperationsAndFaults(t *testing.T) {
	seeds := 60
	if testing.Short() {
		seeds = 5
	}
	for i := range seeds {
		seed := testenv.Seed(t)
		t.Run(fmt.Sprint(i), func(t *testing.T) { randomFaults(t, seed) })
	}
}

func randomFaults(t *testing.T, seed uint64) {
	r, rng := newRig(t, seed, patient), rand.New(rand.NewPCG(seed, 99))
	work := newWorkload(r.fs, seed, 3)
	defer func() { work.reopen(nil) }()

	faults := []error{vfstest.ErrPowerLost, syscall.EIO, syscall.ENOSPC}
	restartPrimary := func(disk *vfstest.Mem, equal bool) {
		r.a, r.fs = disk, mirror.New(disk, root, r.opt)
		work.reopen(r.fs)
		must(t, r.fs.Enable(equal))
	}

	restartSecondary := func() {
		if rng.IntN(3) == 0 {
			r.b = r.b.AfterKill()
		} else {
			r.b = afterPowerLoss(t, r.b)
		}
	}

	for range 12 {
		work.during(t, rng.IntN(30), func() {})

		if rng.IntN(3) == 0 { // a resync that is cut off
			fired := failAt(r.b, 1+rng.IntN(60), faults[rng.IntN(len(faults))])
			r.attach(r.b)
			stop := r.aloneAfterBreak()
			work.during(t, 20, func() { _ = r.link.Resync(t.Context(), mirror.ResyncOptions{UseMap: true}) })
			stop()
			fired()
			restartSecondary()
		}

		work.during(t, 20, func() { r.pair(rng.IntN(8) != 0) })

		// A full disk on the primary makes writes fail halfway.
		full := rand.New(rand.NewPCG(rng.Uint64(), 0))
		r.a.SetHook(func(op vfstest.Op) error {
			if op.Name != "sync" && op.Name != "writeback" && op.Name != "syncdir" && full.IntN(20) == 0 {
				return syscall.ENOSPC
			}
			return nil
		})

		work.during(t, 20, func() {
			if report, err := r.link.Verify(t.Context(), mirror.ScanOptions{}); err != nil || report.DifferenceCount > 0 {
				t.Errorf("verify: %v, %v", report.Differences, err)
			}
		})

		r.a.SetHook(nil)
		if t.Failed() {
			return
		}

		switch rng.IntN(6) {
		case 0: // a planned switch
			r.handOver()
			old := afterPowerLoss(t, r.a)
			restartPrimary(r.b.AfterKill(), true)
			r.b = old
		case 1: // a takeover
			r.disconnect()
			old := afterPowerLoss(t, r.a)
			restartPrimary(r.b.AfterKill(), false)
			r.b = old
		case 2: // only the link breaks
			stop := r.aloneAfterBreak()
			work.during(t, 20, stop)
		default:
			fired := failAt(r.b, 1+rng.IntN(60), faults[rng.IntN(len(faults))])
			stop := r.aloneAfterBreak()
			work.during(t, 20, func() {})
			stop()
			fired()
			restartSecondary()
		}
	}

	r.pair(true)
	r.handOver()
}

// The secondary loses power at the k-th operation of a resync, with and without the dirty map,
// while the primary is in use. The next resync makes the copies equal.
//
//weir:race-soak-only
//weir:extra
func TestResyncCutOffAtEveryOperation(t *testing.T) {
	seed := testenv.Seed(t)
	stride := 1
	if testing.Short() {
		stride = 5
	}

	for _, useMap := range []bool{false, true} {
		k := 1 + int(seed%uint64(stride))
		for cutResync(t, seed, k, useMap) {
			testenv.Progress(t, "operation %d", k)
			k += stride
		}
		if t.Logf("with the map %v: %d operations", useMap, k); k < 10 {
			t.Errorf("the resync had nothing to do")
		}
	}
}

func cutResync(t *testing.T, seed uint64, k int, useMap bool) (fired bool) {
	r := newRig(t, seed+uint64(k), patient)
	work := newWorkload(r.fs, seed, 2)
	defer work.reopen(nil)

	r.pair(false)
	work.during(t, 60, func() {})
	r.disconnect()
	r.b = afterPowerLoss(t, r.b)
	work.during(t, 60, func() {})

	hasFired := failAt(r.b, k, vfstest.ErrPowerLost)
	r.attach(r.b)
	stop := r.aloneAfterBreak()
	var err error
	work.during(t, 10, func() { err = r.link.Resync(t.Context(), mirror.ResyncOptions{UseMap: useMap}) })
	stop()

	if fired = hasFired(); !fired {
		must(t, err)
	}

	r.b = afterPowerLoss(t, r.b)
	r.pair(true)
	r.handOver()
	return fired
}

// Once Resync has returned, everything that was synced before or during it survives a loss of power
// on the secondary.
func TestSyncsDuringResyncAreDurable(t *testing.T) {
	for seed := range uint64(40) {
		r := newRig(t, seed, patient)
		name := root + "/log.seg"
		f := create(t, r.fs, name, nil)
		var acked atomic.Int64
		var over atomic.Bool
		var host sync.WaitGroup
		host.Go(func() {
			for n := int64(1); !over.Load(); n++ {
				file := fmt.Sprint(root, "/file", n%16)
				_ = r.fs.Remove(file)
				g, err := r.fs.Create(file)
				if err == nil {
					err = errors.Join(g.Close(), r.fs.SyncDir(root), f.Truncate(n), f.Datasync())
				}
				if err != nil {
					t.Error(err)
					return
				}
				acked.Store(n)
			}
		})

		testenv.Until(t, "the host has begun", func() bool { return acked.Load() > 0 })
		r.pair(false)
		least := acked.Load()
		after := r.b.IfPowerLost()
		over.Store(true)
		host.Wait()

		if got, err := content(after, name); err != nil || int64(len(got)) < least {
			t.Fatalf("the secondary has %d of %d acknowledged changes: %v", len(got), least, err)
		}

		sameTree(t, "the secondary", tree(t, r.b.IfPowerLost(), root), tree(t, r.a, root))
	}
}
