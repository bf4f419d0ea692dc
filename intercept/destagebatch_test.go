package intercept

import (
	"errors"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
	"github.com/weirstor/weir/tests/testenv"
)

const steadyBytes = 64 << 10

// steadyHost writes a few sectors to each of two volumes in every epoch. The commit of an epoch
// arrives during the next one.
type steadyHost struct {
	g       *Group
	volumes [2]*Volume
	want    [2][]byte
	rng     *rand.Rand
}

func steadyOptions(m *vfstest.Mem) Options {
	return Options{FS: m, LogBudget: 16 * mib, SegmentBytes: 256 << 10, EpochInterval: time.Second}
}

func newSteadyHost(t *testing.T, m *vfstest.Mem, seed uint64) *steadyHost {
	g, err := Create(scenarioDir, steadyOptions(m))
	if err != nil {
		t.Fatal(err)
	}
	h := &steadyHost{g: g, rng: rand.New(rand.NewPCG(seed, 0))}
	for i, name := range []string{"a", "b"} {
		h.volumes[i], h.want[i] = mustCreateVolume(t, g, name, steadyBytes), make([]byte, steadyBytes)
	}
	return h
}

func (h *steadyHost) write(t *testing.T) {
	for i, v := range h.volumes {
		off, p := 512*h.rng.Int64N(steadyBytes/512-16), fill(byte(h.rng.Uint32()), 512*(1+h.rng.IntN(16)))
		mustWrite(t, v, off, p)
		copy(h.want[i][off:], p)
	}
}

func (h *steadyHost) run(t *testing.T, epochs int) {
	for range epochs {
		h.write(t)
		e := next(t, h.g)
		h.write(t)
		p := ident.Point{Group: h.g.ID(), Timeline: h.g.Timeline(), End: e.End()}
		if err := errors.Join(h.g.MarkSent(e, p), h.g.Committed(e, p, nil, nil)); err != nil {
			t.Fatal(err)
		}
		synctest.Wait() // the destager sees the commit while the epoch can still be read
		e.Release()
		synctest.Wait()
	}
}

// A steady trickle of writes costs few syncs besides those of the log, and is destaged as soon as
// it ends.
func TestSyncsPerEpoch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const epochs = 40
		m := vfstest.NewMem(1)
		h := newSteadyHost(t, m, 1)
		defer closeGroup(t, h.g)

		h.run(t, 10)
		var syncs atomic.Int64
		m.SetHook(func(op vfstest.Op) error {
			if strings.HasPrefix(op.Name, "sync") && !strings.HasSuffix(op.Path, ".seg") {
				syncs.Add(1)
			}
			return nil
		})

		h.run(t, epochs)

		// Each epoch writes the checkpoint twice. Each batch syncs the redo file, the checkpoint,
		// and two files for each volume. A batch is due at the instant at which an epoch ends, so
		// it may miss that epoch.
		got := float64(syncs.Load()) / epochs
		if t.Logf("%.2f syncs per epoch", got); got > 2+6.0/(batchEpochs-1)+0.1 {
			t.Error("layers are not destaged in batches")
		}

		commit(t, h.g, next(t, h.g))
		if synctest.Wait(); ident.Seq(h.g.ledger.baseEnd.Load()) != h.g.log.Watermark() {
			t.Error("an idle group has writes that are not destaged")
		}
	})
}

// fixedFreeSpace is a file system that always reports the same free space.
type fixedFreeSpace struct {
	*vfstest.Mem
	bytes int64
}

func (f fixedFreeSpace) Free(string) (int64, bool) { return f.bytes, true }

// Large epochs of small writes are batched, so that a hot page reaches the base once. They do not
// wait on a nearly full disk, where the hosts need their log space.
func TestBatchOfLargeEpochs(t *testing.T) {
	for _, c := range []struct {
		writeBytes int
		freeBytes  int64
		waits      bool
	}{{8 << 10, 1024 * mib, true}, {128 << 10, 1024 * mib, false}, {8 << 10, 100 * mib, false}} {
		synctest.Test(t, func(t *testing.T) {
			g, err := Create(scenarioDir, Options{
				FS:            fixedFreeSpace{vfstest.NewMem(1), c.freeBytes},
				LogBudget:     512 * mib,
				SegmentBytes:  mib,
				EpochInterval: time.Second,
				Cached:        func(ident.VolumeID) bool { return true },
				foreground:    true,
			})
			if err != nil {
				t.Fatal(err)
			}
			defer closeGroup(t, g)

			v := mustCreateVolume(t, g, "v", mib)
			commit(t, g, next(t, g))
			synctest.Wait()

			for range batchBytesMax / c.writeBytes {
				mustWrite(t, v, 0, fill(1, c.writeBytes))
			}

			e := next(t, g)
			mustWrite(t, v, 0, fill(2, 512))
			commit(t, g, e)
			synctest.Wait()

			destaged := func() bool { return ident.Seq(g.ledger.baseEnd.Load()) == e.End() }
			if destaged() == c.waits {
				t.Errorf("%+v: destaged at once is %v", c, destaged())
			}
			if time.Sleep(batchEpochs * time.Second); !destaged() {
				t.Errorf("%+v: the epoch is still waiting", c)
			}
		})
	}
}

// A batch does not wait for a commit that never comes.
func TestBatchEndsWithoutCommits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newSteadyHost(t, vfstest.NewMem(1), 1)
		defer closeGroup(t, h.g)
		h.run(t, 3)
		destaged := func() bool { return ident.Seq(h.g.ledger.baseEnd.Load()) == h.g.ledger.committedEnd() }
		if destaged() {
			t.Fatal("no batch is waiting")
		}
		if time.Sleep(batchEpochs * time.Second); !destaged() {
			t.Error("the batch is still waiting")
		}
	})
}

func TestBatchPowerLossAtEveryOperation(t *testing.T) {
	seed := testenv.Seed(t)
	for k, through := 0, false; !through; k++ {
		synctest.Test(t, func(t *testing.T) {
			m := vfstest.NewMem(seed + uint64(k))
			h := newSteadyHost(t, m, seed)
			h.run(t, batchEpochs)

			last := m.Ops() + k
			m.SetHook(func(op vfstest.Op) error {
				if op.Number > last {
					return vfstest.ErrPowerLost
				}
				return nil
			})

			time.Sleep(batchEpochs * time.Second)
			through = m.Ops() <= last
			after := m.AfterPowerLoss()
			_ = h.g.Close() // the power is off

			g, err := Open(scenarioDir, steadyOptions(after))
			if err != nil {
				t.Fatalf("power lost after %d operations: %v", k, err)
			}
			defer closeGroup(t, g)

			synctest.Wait()
			for i, v := range g.Volumes() {
				same(t, v.Name(), contentOf(t, v), h.want[i])
			}

			if through && k < 10 {
				t.Errorf("the batch had only %d operations", k)
			}
		})
	}
}
