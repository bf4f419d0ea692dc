package codec

import (
	"testing"

	"github.com/weirstor/weir/intercept/ident"
)

// TestLocations assigns locations to sub-blocks of two volumes. Each is unique and maps back to its
// address.
func TestLocations(t *testing.T) {
	const size = 100 << 20
	x := newIndex(1<<20, 2*size)
	seen := map[uint32]bool{}
	for _, v := range []byte{1, 2} {
		for off := int64(0); off < size; off += int64(x.sub) * 777 {
			loc := x.location(volumeID(v), off)
			if loc == 0 || seen[loc] || x.location(volumeID(v), off) != loc {
				t.Fatalf("volume %d at %d: location %d", v, off, loc)
			}
			seen[loc] = true
			if id, at := x.address(loc); id != volumeID(v) || at != off {
				t.Fatalf("location %d is %v at %d, want %d", loc, id, at, off)
			}
		}
	}
}

// TestLocationsServeAnew requests more locations than exist. The latest ones map back, and memory
// stays bounded.
func TestLocationsServeAnew(t *testing.T) {
	x := newLocations(maxSubBlock)
	x.allow(1 << 14)

	slots := (1<<14)/(slotBytes/maxSubBlock) - 1 // the first one stays unused
	at := func(i int) (ident.VolumeID, int64) { return volumeID(byte(1 + i%3)), int64(i) << 33 }
	for i := range 10 * slots {
		v, off := at(i)
		if loc := x.locate(v, off); loc == 0 || loc >= 1<<14 {
			t.Fatalf("location %d", loc)
		}
		for k := max(0, i-slots+1); k <= i; k += 1 + slots/3 {
			v, off := at(k)
			if id, got := x.address(x.locate(v, off)); id != v || got != off {
				t.Fatalf("location of %v at %d leads to %v at %d", v, off, id, got)
			}
		}
	}

	if len(x.slots) > slots+1 || len(x.first) > slots {
		t.Errorf("%d slots, %d of them known, want at most %d", len(x.slots), len(x.first), slots)
	}
}

// TestIndexFollowsContent encodes small writes at the ends of volumes that total 1 PiB. The index's
// size depends only on the few written blocks, and it keeps its entries.
func TestIndexFollowsContent(t *testing.T) {
	e := NewEncoder(Options{})
	var ch []VolumeChange
	for i := range 64 {
		ch = append(ch, VolumeChange{Volume: volumeID(byte(i)), Size: 16 << 40})
	}

	var first *index
	for i := range 64 {
		c := &ch[i]
		c.Extents, c.Old, c.New = []Extent{{Off: c.Size - 4096, Len: 4096}}, nil, tailView(c.Size)
		if _, packs := encodeAll(t, e, ch); len(packs) != 1 {
			t.Fatalf("volume %d: %d packs", i, len(packs))
		}
		e.Accept()
		c.Extents, c.Old = nil, c.New
		if first == nil {
			first = e.index
		}
	}

	room, used := e.index.table.size()
	if e.index != first || room*entryBytes > 1<<20 || used < 1 {
		t.Errorf("another index: %v; it has space for %d entries, %d are used", e.index != first, room, used)
	}
}
