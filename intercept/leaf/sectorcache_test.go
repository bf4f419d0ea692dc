package leaf_test

import (
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs"
)

// watchedFile counts reads. It can also act as one of a pair's two copies.
type watchedFile struct {
	vfs.File
	reads     int
	afterRead func() // called once
	partner   vfs.File
}

func (f *watchedFile) ReadAt(p []byte, off int64) (int, error) {
	f.reads++
	n, err := f.File.ReadAt(p, off)
	if after := f.afterRead; after != nil {
		f.afterRead = nil
		after()
	}
	return n, err
}

func (f *watchedFile) ReadInSync(p []byte, off int64) bool {
	if f.partner == nil {
		return false
	}
	_, err := f.partner.ReadAt(p, off)
	return err == nil
}

func (f *watchedFile) Repair(p []byte, off int64) error {
	_, err := f.WriteAt(p, off)
	return err
}

// watchedTable returns a table in which block 0 has the leaf 1.
func watchedTable(t *testing.T) (*leaf.Table, *watchedFile) {
	t.Helper()
	table, _, f := newTable(t, true)
	if err := errors.Join(table.Store([]leaf.Leaf{1}, 0), table.Sync()); err != nil {
		t.Fatal(err)
	}

	watched := &watchedFile{File: f}
	table, err := leaf.OpenTable(watched, table.Mark())
	if err != nil {
		t.Fatal(err)
	}

	watched.reads = 0
	return table, watched
}

func expectCached(t *testing.T, table *leaf.Table, block int64, want leaf.Leaf) {
	t.Helper()
	var e [1]leaf.Entry
	if err := table.LoadCached(e[:], block); err != nil {
		t.Fatal(err)
	}
	if got, known := e[0].Leaf(); !known || got != want {
		t.Fatalf("block %d has the leaf %d (known: %t), want %d", block, got, known, want)
	}
}

func TestCacheReadsASectorOnce(t *testing.T) {
	table, f := watchedTable(t)
	expectCached(t, table, 0, 1)
	for block := int64(1); block < 2*leaf.SectorEntries; block++ {
		expectCached(t, table, block, 0)
	}
	if f.reads != 2 {
		t.Errorf("%d reads for two sectors", f.reads)
	}
}

// After any sequence of changes, LoadCached returns the same entries as Load. The pages of a table
// compete for the same slots.
func TestCacheFollowsChanges(t *testing.T) {
	const cacheBlocks = 8192 * leaf.SectorEntries
	rnd := rand.New(rand.NewPCG(1, 1))
	zero, _, _ := newTable(t, true)
	unknown, _, _ := newTable(t, false)
	for step := range 5000 {
		table := []*leaf.Table{zero, unknown}[rnd.IntN(2)]
		block := rnd.Int64N(2)*cacheBlocks + rnd.Int64N(4*leaf.PageEntries)
		n := 1 + rnd.IntN(2*leaf.SectorEntries)
		got, want := make([]leaf.Entry, n), make([]leaf.Entry, n)

		var err error
		switch rnd.IntN(8) {
		case 0:
			err = table.Store(slices.Repeat([]leaf.Leaf{leaf.Leaf(step)}, n), block)
		case 1:
			err = table.StoreEach([]int64{block, block + int64(n)}, []leaf.Leaf{leaf.Leaf(step), leaf.Bad})
		case 2:
			err = table.StoreZero(block, int64(n))
		}

		if err := errors.Join(err, table.LoadCached(got, block), table.Load(want, block)); err != nil {
			t.Fatal(err)
		}
		if !slices.Equal(got, want) {
			t.Fatalf("step %d: the %d entries from block %d differ from the file's", step, n, block)
		}
	}
}

func TestCacheDropsAReadThatAStoreHasOvertaken(t *testing.T) {
	table, f := watchedTable(t)
	f.afterRead = func() {
		if err := table.Store([]leaf.Leaf{2}, 0); err != nil {
			t.Error(err)
		}
	}
	expectCached(t, table, 0, 1)
	expectCached(t, table, 0, 2)
}

// The cache neither accepts a damaged sector, nor hides it from Load, nor outlasts its repair.
func TestCacheAndDamage(t *testing.T) {
	table, f := watchedTable(t)
	expectCached(t, table, 0, 1)

	for _, block := range []int64{0, leaf.SectorEntries} {
		if _, err := f.WriteAt([]byte{0xff}, leaf.EntryOffset(block)); err != nil {
			t.Fatal(err)
		}
	}

	var e [1]leaf.Entry
	if err := table.Load(e[:], 0); !errors.Is(err, leaf.ErrTable) {
		t.Errorf("Load of a cached sector: %v", err)
	}

	for range 2 {
		if err := table.LoadCached(e[:], leaf.SectorEntries); !errors.Is(err, leaf.ErrTable) {
			t.Errorf("LoadCached of another sector: %v", err)
		}
	}

	table.SetRebuilder(func(leaves []leaf.Leaf, _ int64) error {
		leaves[0] = 3
		return nil
	})

	expectCached(t, table, leaf.SectorEntries, 3)
	expectCached(t, table, 0, 3)
}

// A copy of the file has the same ID, but its own cached sectors. A repair from that copy replaces
// the cached sector.
func TestCacheAndPartner(t *testing.T) {
	table, f := watchedTable(t)
	_, _, f.partner = newTable(t, true)
	content := make([]byte, leaf.EntryOffset(leaf.PageEntries))
	if _, err := f.ReadAt(content, 0); err != nil {
		t.Fatal(err)
	}
	if _, err := f.partner.WriteAt(content, 0); err != nil {
		t.Fatal(err)
	}

	partner, err := leaf.OpenTable(f.partner, table.Mark())
	if err != nil {
		t.Fatal(err)
	}
	if err := partner.Store([]leaf.Leaf{2}, 0); err != nil {
		t.Fatal(err)
	}

	expectCached(t, partner, 0, 2)
	expectCached(t, table, 0, 1)
	err = table.RepairFromPartner(leaf.EntryOffset(0), func(leaves []leaf.Leaf, _ int64) error {
		leaves[0] = 2
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}

	expectCached(t, table, 0, 2)
}
