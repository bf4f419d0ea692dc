package cloud

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/packs/storepack"
)

// Points 1 and 3 share a block, and point 2 has other content with the same leaf. Rewriting that
// content moves only point 2.
func TestForgedLeafDoesNotReplaceSharedBlock(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	in := func(object uint32) index.Loc { return index.Loc{Ref: storepack.Ref{Pack: object | storepack.Shared}} }
	d, err := index.Open("index", index.Options{FS: vfs.NewMem()})
	must(err)
	defer d.Close()

	var older index.Slot
	for i, object := range []uint32{1, 2, 1} {
		number, now := uint64(i+1), index.Slot{{Leaf: 7, Loc: in(object)}}
		w, err := d.Begin(ident.GroupID{}, number)
		must(err)
		must(errors.Join(w.PutSlot(1, 0, &older, nil, &now), w.Commit(&index.Point{Number: number})))
		older = now
	}

	m, err := d.NewRelocator()
	must(err)
	defer m.Close()

	forged := candidate{object: in(3).Pack, point: 2, block: storepack.BlockHead{Leaf: 7}, loc: in(3)}
	must(errors.Join(relocateSlot(m, 1, 0, &candidates{{forged}}, false), m.Commit()))
	entries, err := m.Entries(1, 0)
	must(err)

	for i, object := range []uint32{1, 3, 1} {
		if e := entries[i]; e.Slot[0].Loc != in(object) {
			t.Errorf("point %d has the location %+v, want object %d", e.Number, e.Slot[0].Loc, object)
		}
	}
}
