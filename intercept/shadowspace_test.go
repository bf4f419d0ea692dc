package intercept

import (
	"errors"
	"testing"

	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/firstsync"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
	"github.com/weirstor/weir/tests/testenv"
)

// shortGroup is a group with one adopted volume, whose writes are all destaged before their commit.
type shortGroup struct {
	*Group
	t        *testing.T
	free     freeSpace
	v        *Volume
	provider contents
}

const (
	shortUnit = firstsync.UnitBytesMin // each epoch of the first sync sends one
	shortSize = 4 * shortUnit
)

func newShortGroup(t *testing.T) *shortGroup {
	m := vfstest.NewMem(testenv.Seed(t))
	putImage(t, m, fill(1, shortSize))
	g := &shortGroup{t: t}
	opt := g.free.apply(scenarioOptions(m))
	opt.SpaceWait = testenv.WaitLimit

	var err error
	if g.Group, err = Create(scenarioDir, opt); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { closeGroup(t, g.Group) })

	g.SetReplication(false)
	if g.v, err = g.CreateVolume(VolumeSpec{Name: "v", BlockSize: 512, Adopt: imagePath}); err != nil {
		t.Fatal(err)
	}
	return g
}

// overwrite fills the first n bytes with value, and waits until they are in the base.
func (g *shortGroup) overwrite(value byte, n int, name string) {
	mustWrite(g.t, g.v, 0, fill(value, n))
	awaitDestaged(g.t, g.Group, seal(g.t, g.Group, name))
}

func (g *shortGroup) deliver(e *Epoch) {
	g.t.Helper()
	defer e.Release()
	var err error
	if g.provider, err = applyEpoch(e, g.provider, true); err != nil {
		g.t.Fatal(err)
	}
	commit(g.t, g.Group, e)
}

func (g *shortGroup) catchUp() {
	g.t.Helper()
	for end := seal(g.t, g.Group, ""); g.Ledger().Committed.End < end || g.firstSyncs.any(); {
		g.deliver(next(g.t, g.Group))
	}
	same(g.t, "the provider's copy", g.provider["v"], contentOf(g.t, g.v))
}

// savedBytes returns the size of the content in all shadows.
func (g *shortGroup) savedBytes() (n int64) {
	for _, s := range *g.shadows.chain.Load() {
		for at, f := int64(0), s.file(g.v.number); f != nil && at < shortSize; {
			data, hole, err := nextData(f.file, at, shortSize)
			if err != nil {
				g.t.Fatal(err)
			}
			n, at = n+hole-data, hole
		}
	}
	return n
}

func (g *shortGroup) expectSaved(want int64) {
	g.t.Helper()
	if got := g.savedBytes(); got != want {
		g.t.Errorf("the shadows hold %d bytes, want %d", got, want)
	}
}

// Nothing is saved for blocks that the first sync has neither sent nor put into the epoch in
// flight.
func TestFirstSyncSavesNothing(t *testing.T) {
	g := newShortGroup(t)
	g.deliver(next(t, g.Group))
	g.overwrite(2, shortSize, "")
	g.expectSaved(shortUnit)

	e := next(t, g.Group)
	g.overwrite(3, shortSize, "")
	g.expectSaved(3 * shortUnit) // the first unit at both points, and the piece in flight
	g.deliver(e)
	g.catchUp()
}

// An idle group frees the content that the provider has when something else fills the disk, and
// keeps what is still to be sent.
func TestIdleGroupFreesOldContent(t *testing.T) {
	g := newShortGroup(t)
	g.catchUp()
	g.overwrite(2, shortUnit, "")
	e := next(t, g.Group)
	g.overwrite(3, shortSize, "")
	g.expectSaved(shortUnit + shortSize)

	old := e.Volumes()[0].Old.(LeafView)
	if old.LacksContent() {
		t.Error("content is lacking on an empty disk")
	}

	g.free.Store(littleFree)
	testenv.Until(t, "only the content of the epoch in flight is left", func() bool { return g.savedBytes() == shortUnit })
	if !old.LacksContent() {
		t.Error("the view does not know that content was given up")
	}

	g.deliver(e)
	g.catchUp()
}

// A snapshot that is not sent yet keeps its content on the fullest disk, except for the blocks that
// the provider has.
func TestSnapshotKeepsItsContent(t *testing.T) {
	g := newShortGroup(t)
	g.catchUp()
	g.free.Store(lastFree)
	g.overwrite(2, shortUnit, "monday")
	want := contentOf(t, g.v)
	g.overwrite(3, shortSize, "")
	g.expectSaved(shortUnit)
	g.deliver(next(t, g.Group))
	same(t, "the snapshot", g.provider["v"], want)
	g.catchUp()
}

// The content of a snapshot is freed when the snapshot is dropped, although nothing has been
// committed.
func TestDroppedSnapshotFreesItsContent(t *testing.T) {
	g := newShortGroup(t)
	g.catchUp()
	g.free.Store(lastFree)
	g.overwrite(2, shortUnit, "monday")
	g.overwrite(3, shortSize, "")
	g.expectSaved(shortUnit)
	e := next(t, g.Group)
	g.Abandon(e)
	g.Requeue(e)
	testenv.Until(t, "the content is freed", func() bool { return g.savedBytes() == 0 })
	g.catchUp()
}

// More epochs can be abandoned in a row than the checkpoint has shadows, and none is replaced by
// poison.
func TestManyEpochsAreAbandoned(t *testing.T) {
	g := newShortGroup(t)
	g.catchUp()
	g.free.Store(lastFree)
	g.overwrite(2, 4096, "")

	for i := range 2 * checkpoint.ShadowsMax {
		e := next(t, g.Group)
		g.overwrite(byte(3+i), (2+i)*4096, "")
		if err := e.Volumes()[0].New.(Salvager).Salvage(make([]byte, 4096), 0); !errors.Is(err, ErrGivenUp) {
			t.Errorf("epoch %d: %v", i, err)
		}
		g.Abandon(e)
		g.Requeue(e)
		testenv.Until(t, "one shadow is left", func() bool { return len(*g.shadows.chain.Load()) == 1 })
	}

	g.expectSaved(0)
	g.catchUp()
}

// Hosts can write to an adopted image although the disk has no space for the log's whole budget.
func TestLogOverflowsOnSmallDisk(t *testing.T) {
	m := vfstest.NewMem(testenv.Seed(t))
	putImage(t, m, fill(1, shortSize))
	opt := scenarioOptions(m)
	opt.FS = fixedFreeSpace{m, 1 << 20}
	opt.LogBudget, opt.SpaceWait = 64<<20, testenv.WaitLimit

	g, err := Create(scenarioDir, opt)
	if err != nil {
		t.Fatal(err)
	}
	defer closeGroup(t, g)

	v, err := g.CreateVolume(VolumeSpec{Name: "v", BlockSize: 512, Adopt: imagePath})
	if err != nil {
		t.Fatal(err)
	}

	for value := range byte(40) {
		mustWrite(t, v, 0, fill(2+value, shortUnit/2))
	}

	expect(t, "the volume", v, 0, fill(41, shortUnit/2))
}
