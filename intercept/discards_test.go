package intercept

import (
	"bytes"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/weirstor/weir/intercept/vfs/vfstest"
	"github.com/weirstor/weir/tests/testenv"
)

const fullSize = 4 * mib

func (g *shortGroup) fullOptions(m *vfstest.Mem) Options {
	opt := g.free.apply(scenarioOptions(m))
	opt.LogBudget = 256 * mib
	opt.SegmentBytes = 8 * mib
	opt.SpaceWait = testenv.WaitLimit
	return opt
}

// newFullGroup returns a group whose volume is committed, but has no space in the base.
func newFullGroup(t *testing.T, m *vfstest.Mem, free int64) *shortGroup {
	g := &shortGroup{t: t}
	g.free.Store(plentyFree)

	var err error
	if g.Group, err = Create(scenarioDir, g.fullOptions(m)); err != nil {
		t.Fatal(err)
	}
	if g.v, err = g.CreateVolume(VolumeSpec{Name: "v", Size: fullSize, BlockSize: 512}); err != nil {
		t.Fatal(err)
	}

	mustWrite(t, g.v, 0, fill(1, fullSize))
	written := seal(t, g.Group, "")
	g.free.Store(free)
	for g.Ledger().Committed.End < written {
		g.deliver(next(t, g.Group))
	}
	testenv.Until(t, "the base has no space", g.destager.space.isFull)
	return g
}

// The disk is full while a committed layer is still in the log. A discard must free the log, whether
// or not the provider accepts it, and the provider must end up with the volume's content.
func TestDiscardFreesAFullDisk(t *testing.T) {
	for name, c := range map[string]struct {
		free      int64
		rewritten int // bytes that are written after the discard
		committed bool
	}{
		"the provider is full too":   {free: mib},
		"a write follows":            {free: DefaultLeaveBytes / 2, rewritten: 8192},
		"the provider has the write": {free: DefaultLeaveBytes / 2, rewritten: 8192, committed: true},
	} {
		t.Run(name, func(t *testing.T) {
			g := newFullGroup(t, vfstest.NewMem(testenv.Seed(t)), c.free)
			defer closeGroup(t, g.Group)

			if err := g.v.Trim(0, fullSize, false); err != nil {
				t.Fatal(err)
			}
			want := make([]byte, fullSize)
			if c.rewritten > 0 {
				mustWrite(t, g.v, 0, fill(2, c.rewritten))
				copy(want, fill(2, c.rewritten))
			}

			end := seal(t, g.Group, "")
			if c.committed {
				g.catchUp()
			}
			awaitDestaged(t, g.Group, end)

			expect(t, "the volume", g.v, 0, want)
			g.catchUp()
			g.expectNoDamage("after catching up")
		})
	}
}

// Power is lost while a discard frees a full disk. The write before the discard covers part of a
// block whose content the base may have omitted. The volume must have a prefix of the writes, the
// provider must catch up, and no block may count as damaged.
//
//weir:race-soak-only
//weir:extra
func TestDiscardOnAFullDiskAtEveryOperation(t *testing.T) {
	written := fill(1, fullSize)
	patched := bytes.Clone(written)
	copy(patched[512:], fill(2, 512))
	discarded := append(make([]byte, fullSize-mib), fill(1, mib)...)

	stride := 1
	if testing.Short() {
		stride = 7
	}

	for k := firstOf(t, stride); ; k = nextOf(t, k, stride) {
		m := vfstest.NewMem(testenv.Seed(t) + uint64(k))
		g := newFullGroup(t, m, DefaultLeaveBytes/2)
		mustWrite(t, g.v, 512, fill(2, 512))
		seal(t, g.Group, "")
		if err := g.v.Flush(); err != nil {
			t.Fatal(err)
		}

		var fired atomic.Bool
		last := m.Ops() + k
		m.SetHook(func(op vfstest.Op) error {
			if op.Number < last {
				return nil
			}
			fired.Store(true)
			return vfstest.ErrPowerLost
		})

		// Both calls fail if the power is lost.
		_ = g.v.Trim(0, fullSize-mib, false)
		end, _ := g.Seal(t.Context(), "")
		testenv.Until(t, "the discard is destaged", func() bool {
			return fired.Load() || g.stacks.current.Load().layers[0].first > end
		})
		m = m.AfterPowerLoss()
		done := !fired.Load()
		_ = g.Close() // fails without power

		what := fmt.Sprintf("power lost at operation %d", k)
		g.reopenFull(m)
		if got := contentOf(t, g.v); done || !bytes.Equal(got, patched) {
			same(t, what, got, discarded)
		}

		g.expectNoDamage(what)
		g.free.Store(plentyFree)
		g.catchUp()
		awaitDestaged(t, g.Group, seal(t, g.Group, ""))
		g.expectNoDamage(what + ", after catching up")
		closeGroup(t, g.Group)

		if done {
			return
		}
	}
}

// reopenFull opens the group of newFullGroup from m.
func (g *shortGroup) reopenFull(m *vfstest.Mem) {
	var err error
	if g.Group, err = Open(scenarioDir, g.fullOptions(m)); err != nil {
		g.t.Fatal(err)
	}
	g.v = g.Volumes()[0]
}

func (g *shortGroup) expectNoDamage(when string) {
	g.t.Helper()
	err := g.v.Scrub(0, func(int64, int64) error { return nil })
	if damaged, _ := g.v.Unreadable(1); err != nil || len(damaged) > 0 {
		g.t.Errorf("%s: the ranges %v count as damaged: %v", when, damaged, err)
	}
}
