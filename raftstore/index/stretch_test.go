package index

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/packs/storepack"
)

// TestStretchesMeet returns a block to an earlier location, and moves two identical blocks to one
// location. Each location must count once, also after the points in between are forgotten, so that
// its pack can be deleted with the last point that needs it.
func TestStretchesMeet(t *testing.T) {
	d, err := Open("index", Options{FS: vfs.NewMem()})
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()

	g := ident.GroupID{UUID: ident.UUID{1}}
	at := func(pack uint32) Block {
		return Block{Leaf: 5, Loc: Loc{Ref: storepack.Ref{Pack: pack, At: 10, Len: 50}}}
	}

	older := Slot{}
	for i, pack := range []uint32{1, 2, 1, 0, 1, 3} {
		number := uint64(i + 1)
		in, err := d.Begin(g, number)
		if err != nil {
			t.Fatal(err)
		}

		var now Slot
		if pack != 0 {
			now[3] = at(pack)
		}
		if err := in.PutSlot(1, 7, &older, nil, &now); err != nil {
			t.Fatal(err)
		}

		p := &Point{
			Point:   ident.Point{Group: g, End: ident.Seq(number)},
			Number:  number,
			Base:    number - 1,
			Volumes: []Volume{{Number: 1, Size: 1 << 20}},
		}

		if err := in.Commit(p); err != nil {
			t.Fatal(err)
		}

		older = now
	}

	live := func(want ...int64) {
		t.Helper()
		for pack, n := range want {
			if got := d.Packs.Usage(uint32(pack + 1)).Live; got != n {
				t.Errorf("pack %d has %d live blocks, want %d", pack+1, got, n)
			}
		}
	}

	forget := func(number uint64) {
		t.Helper()
		if err := d.Forget(g, number, nil); err != nil {
			t.Fatal(err)
		}
	}

	live(3, 1, 1)
	forget(2)
	live(2, 0, 1)
	forget(4)
	live(1, 0, 1)

	m, err := d.NewRelocator()
	if err != nil {
		t.Fatal(err)
	}
	if err := m.Relocate(1, 7, map[Loc]Loc{at(1).Loc: at(3).Loc}); err != nil {
		t.Fatal(err)
	}
	if err := m.Commit(); err != nil {
		t.Fatal(err)
	}
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}

	live(0, 0, 1)
	for _, number := range []uint64{1, 3, 5} {
		forget(number)
	}

	live(0, 0, 1)
	if err := d.ForgetLast(g, 6, nil); err != nil {
		t.Fatal(err)
	}

	live(0, 0, 0)
}
