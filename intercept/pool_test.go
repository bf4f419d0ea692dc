package intercept

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
	"github.com/weirstor/weir/intercept/wal"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/tests/testenv"
)

// pooled returns options for groups whose logs have files of several sizes.
func pooled(fs vfs.FS, p *Pool) Options {
	return Options{FS: fs, Pool: p, SegmentBytes: 256 << 10, shortBytes: 32 << 10, foreground: true}
}

// join makes a group with one volume, which is closed when the test ends.
func join(t *testing.T, dir string, opt Options) (*Group, *Volume) {
	t.Helper()
	g, err := Create(dir, opt)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { closeGroup(t, g) })
	return g, mustCreateVolume(t, g, "v", mib)
}

const burstWrite = 16 << 10

// burst writes n bytes. After each write it waits until all goroutines in the synctest bubble are
// blocked.
func burst(t *testing.T, v *Volume, n int) {
	t.Helper()
	for i := range n / burstWrite {
		mustWrite(t, v, int64(i*burstWrite)%v.Size(), fill(byte(1+i%200), burstWrite))
		synctest.Wait()
	}
}

// logFiles returns the number of log files in dir, and their size without the holes after their
// headers.
func logFiles(t *testing.T, m *vfstest.Mem, dir string) (files int, n int64) {
	t.Helper()
	names, _ := m.List(dir)
	for _, name := range names {
		if f, err := m.Open(filepath.Join(dir, name)); err == nil && isSegment(name) {
			size, _ := f.Size()
			if data, err := f.NextData(wal.PageBytes); err == nil {
				size -= data - wal.PageBytes
			}
			files, n = files+1, n+size
		}
	}

	return files, n
}

// A group whose link is down may use log space that others leave free, but returns it on demand, so
// that they do not overflow.
func TestOutageLeavesRoomForNeighbours(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const budget = 4 * mib
		m := vfstest.NewMem(1)
		opt := pooled(m, NewPool(PoolOptions{LogBudget: budget}))
		opt.EpochBytes = 128 << 10
		down, v := join(t, "/down", opt)
		opt.Weight = 3
		other, w := join(t, "/other", opt)

		if burst(t, v, budget*55/100); down.Pending().Overflow {
			t.Fatalf("overflow beside an idle group: %+v", down.Pending())
		}

		for range 16 {
			burst(t, w, budget*45/100/16)
			_, a := logFiles(t, m, "/down")
			if _, b := logFiles(t, m, "/other"); a+b > budget+4*opt.shortBytes {
				t.Fatalf("%d and %d bytes of files", a, b)
			}
		}

		if p := down.Pending(); !p.Overflow || p.LogUsed > budget/4 {
			t.Errorf("the lighter group has not made room: %+v", p)
		}
		if burst(t, v, budget); other.Pending().Overflow {
			t.Errorf("overflow within its share: %+v", other.Pending())
		}
	})
}

// A group that cannot destage fills its own log, and no write to another group fails.
func TestStuckGroupFailsAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := vfstest.NewMem(1)
		opt := pooled(m, NewPool(PoolOptions{LogBudget: 2 * mib}))
		_, v := join(t, "/stuck", opt)

		m.SetHook(func(op vfstest.Op) error {
			if op.Name == "write" && strings.HasPrefix(op.Path, "/stuck/base") {
				return syscall.EIO
			}
			return nil
		})

		var err error
		for err == nil {
			err = v.WriteAt(fill(1, burstWrite), 0, false)
		}

		if !errors.Is(err, target.ErrNoSpace) {
			t.Fatal(err)
		}

		_, w := join(t, "/other", opt)
		burst(t, w, mib)
		mustWrite(t, w, 0, fill(2, mib))
	})
}

// A group that becomes idle releases its log files without creating a point, and does no more work
// until it is used again.
func TestIdleGroupRests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := vfstest.NewMem(1)
		var looks atomic.Int64
		opt := pooled(m, NewPool(PoolOptions{LogBudget: 8 * mib}))
		opt.EpochInterval, opt.Now = time.Second, func() time.Time { looks.Add(1); return time.Now() }

		g, v := join(t, "/g", opt)
		for round := range 3 {
			burst(t, v, mib+round*70<<10)
			commit(t, g, next(t, g)) // sealed by time
			if _, n := logFiles(t, m, "/g"); n < mib {
				t.Fatalf("%d bytes of files after a burst", n)
			}

			time.Sleep(3 * defaultIdle)
			if files, n := logFiles(t, m, "/g"); files != 2 || n > 3*opt.shortBytes {
				t.Errorf("%d files of %d bytes at rest", files, n)
			}

			ops, looked := m.Ops(), looks.Load()
			if time.Sleep(time.Hour); m.Ops() != ops || looks.Load() != looked {
				t.Errorf("%d operations and %d looks at the clock in an idle hour", m.Ops()-ops, looks.Load()-looked)
			}
			if p := g.Pending(); p.Epochs > 0 || p.ActiveBytes > 0 || p.Dirtying > 0 {
				t.Errorf("at rest: %+v", p)
			}

			for slot := range int64(2) { // both checkpoint slots must have the log's new start
				lost := m.IfPowerLost()
				if err := lost.Corrupt("/g/checkpoint", slot*checkpoint.SlotBytes, 1); err != nil {
					t.Fatal(err)
				}
				again, err := Open("/g", pooled(lost, nil))
				if err != nil {
					t.Fatal(err)
				}
				same(t, "after a power loss", contentOf(t, again.Volumes()[0]), contentOf(t, v))
				closeGroup(t, again)
			}
		}
	})
}

// Groups that became idle at different times share their wakeups. A group that is written again
// still seals its epoch on time.
func TestFadingGroupsWakeTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		looks := make(map[int64]bool)
		opt := pooled(vfstest.NewMem(1), NewPool(PoolOptions{LogBudget: 64 * mib}))
		opt.EpochInterval, opt.Now = time.Second, func() time.Time {
			mu.Lock()
			defer mu.Unlock()
			looks[time.Now().UnixNano()] = true
			return time.Now()
		}

		var g *Group
		var v *Volume
		for _, dir := range []string{"/a", "/b", "/c", "/d"} {
			time.Sleep(130 * time.Millisecond)
			g, v = join(t, dir, opt)
			mustWrite(t, v, 0, []byte{1})
			commit(t, g, next(t, g))
		}

		time.Sleep(3 * meterEvery)
		mu.Lock()
		clear(looks)
		mu.Unlock()

		time.Sleep(10 * meterEvery)
		mu.Lock()
		if len(looks) > 10 {
			t.Errorf("woken at %d times in 10 s", len(looks))
		}
		mu.Unlock()

		wrote := time.Now()
		mustWrite(t, v, 0, []byte{2})
		if commit(t, g, next(t, g)); time.Since(wrote) == 0 || time.Since(wrote) > opt.EpochInterval {
			t.Errorf("an epoch has ended %v after its write", time.Since(wrote))
		}
	})
}

// Records that take little log space but much map memory are limited by the memory budget.
func TestMemoryBoundsRecords(t *testing.T) {
	const records = 200
	g, v := join(t, "/g", pooled(vfstest.NewMem(1), NewPool(PoolOptions{MemoryBytes: records * recordMemory})))
	for i := range int64(5 * records) {
		mustWrite(t, v, 2*i, []byte{1})
		// The difference is negative if a seal is logged and destaged between the two reads.
		if n := int64(g.log.Watermark()) - int64(g.ledger.baseEnd.Load()); n > records+10 { // seals are never refused
			t.Fatalf("%d records in the log", n)
		}
	}
}

// Cached writes accumulate only while no group in the pool is flushed.
func TestFlushFindsLittle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		opt := Options{
			FS:           vfstest.NewMem(1),
			Pool:         NewPool(PoolOptions{}),
			SegmentBytes: mib,
			Cached:       func(ident.VolumeID) bool { return true },
		}

		g, v := join(t, "/flood", opt)
		_, w := join(t, "/other", opt)
		if burst(t, v, 3*mib); g.log.Watermark()-g.log.Synced() < 3*mib/burstWrite {
			t.Error("synced although nobody flushes")
		}
		if err := w.Flush(); err != nil {
			t.Fatal(err)
		}
		if burst(t, v, burstWrite); g.log.Watermark()-g.log.Synced() > 5*mib/2/burstWrite {
			t.Error("piled up while a neighbour flushes")
		}
	})
}

// Three groups share a budget that is too small and constantly go idle. Power is lost or the
// process dies at the k-th operation of any of them.
//
//weir:race-soak-only
//weir:extra
func TestNeighboursCrashAtEveryOperation(t *testing.T) {
	seed := testenv.Seed(t)
	t.Logf("seed %d", seed)

	for k := firstOf(t, 60); ; k = nextOf(t, k, 60) {
		m, pool, stopped := vfstest.NewMem(seed), crowdedPool(), make(chan struct{})
		var groups [3]*scenario
		for i := range groups {
			groups[i] = &scenario{t: t, name: fmt.Sprint(i), pool: pool, local: i == 0, fault: vfstest.ErrPowerLost}
			groups[i].prepare(m, seed+uint64(i), stopped)
		}

		at := m.Ops() + k
		m.SetHook(func(op vfstest.Op) error {
			if op.Number != at {
				return nil
			}
			close(stopped)
			return vfstest.ErrPowerLost
		})

		var all errgroup.Group
		for _, s := range groups {
			all.Go(s.run)
		}

		if err := all.Wait(); m.Ops() < at {
			if err != nil {
				t.Fatalf("without a fault: %v", err)
			}
			return
		}

		kill, after := testenv.Rand(t).IntN(3) == 0, m.AfterPowerLoss()
		if kill {
			after = m.AfterKill()
		}

		for _, s := range groups {
			least := s.h.flushed
			if kill {
				least = s.h.acked
			}
			s.verify(after, least, fmt.Sprintf("seed %d, operation %d, kill %v, group %s in %s", seed, k, kill, s.name, s.step))
		}
	}
}

func crowdedPool() *Pool { return NewPool(PoolOptions{LogBudget: 320 << 10}) }

// crowdedOptions returns scenarioOptions in a pool, with a log that goes idle at once.
func crowdedOptions(m *vfstest.Mem, p *Pool) Options {
	opt := scenarioOptions(m)
	opt.Pool, opt.shortBytes, opt.idle, opt.SpaceWait = p, wal.SegmentBytesMin, 200*time.Microsecond, time.Minute
	return opt
}
