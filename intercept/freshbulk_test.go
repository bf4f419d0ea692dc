package intercept

import (
	"slices"
	"sync"
	"testing"

	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/target"
)

// droppingFile notes what leaves the page cache, with neighbours joined.
type droppingFile struct {
	vfs.File
	mu      sync.Mutex
	dropped []target.Range
}

func (f *droppingFile) Drop(off, n int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if last := len(f.dropped) - 1; last >= 0 && f.dropped[last].End() == off {
		f.dropped[last].Len += n
	} else {
		f.dropped = append(f.dropped, target.Range{Off: off, Len: n})
	}
	f.File.Drop(off, n)
}

func (f *droppingFile) take() (dropped []target.Range) {
	f.mu.Lock()
	defer f.mu.Unlock()
	dropped, f.dropped = f.dropped, nil
	return dropped
}

// TestFreshBulkLeavesTheCache: of what is destaged, only the part of a burst that fills holes does.
func TestFreshBulkLeavesTheCache(t *testing.T) {
	opt := testOptions()
	opt.LogBudget = 128 * mib
	g, _ := create(t, opt)
	defer closeGroup(t, g)
	v := mustCreateVolume(t, g, "v", 32*mib)
	b := g.bases.all()[0]
	file := &droppingFile{File: b.file}
	b.file = file
	for i, c := range []struct {
		name     string
		from, to int64
		want     []target.Range
	}{
		{"too little for a burst", 4 * mib, 6 * mib, nil},
		{"a burst around that", 0, 20 * mib, []target.Range{{Len: 4 * mib}, {Off: 6 * mib, Len: 14 * mib}}},
		{"the burst again", 0, 20 * mib, nil},
	} {
		const write = 64 << 10
		for off := c.from; off < c.to; off += write {
			mustWrite(t, v, off, fill(byte(1+i), write))
		}
		end := seal(t, g, "")
		for g.Ledger().Committed.End < end {
			commit(t, g, next(t, g))
		}
		awaitDestaged(t, g, end)
		if got := file.take(); !slices.Equal(got, c.want) {
			t.Errorf("%s: dropped %v, want %v", c.name, got, c.want)
		}
	}
}
