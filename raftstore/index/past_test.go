package index

import (
	"bufio"
	"bytes"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/packs/storepack"
)

// FuzzPast checks that damaged history is either read or rejected, in bounded memory.
func FuzzPast(f *testing.F) {
	d, err := Open("index", Options{FS: vfs.NewMem()})
	if err != nil {
		f.Fatal(err)
	}
	defer d.Close()

	g := ident.GroupID{UUID: ident.UUID{1}}
	in, err := d.Begin(g, 1)
	if err != nil {
		f.Fatal(err)
	}

	var older, s Slot
	for i := range s {
		s[i] = Block{
			Leaf: leaf.Leaf(i + 1),
			Loc: Loc{
				Ref: storepack.Ref{
					Pack: storepack.Shared | uint32(i/5+1),
					At:   100,
					Len:  50,
				},
				Block: uint8(i % 5),
			},
		}
	}

	if err := in.PutSlot(1, 7, &older, nil, &s); err != nil {
		f.Fatal(err)
	}

	if err := in.Commit(&Point{
		Point:   ident.Point{Group: g, End: 1},
		Number:  1,
		Volumes: []Volume{{Number: 1, Size: 1 << 20}},
	}); err != nil {
		f.Fatal(err)
	}

	var b bytes.Buffer
	objects, err := d.WriteManifest(&b, g, 1, func(*Block) bool { return false })
	if err != nil || objects.GetCardinality() != 4 {
		f.Fatalf("objects %v, %v", objects, err)
	}

	entries := 0
	read := func(b []byte) error {
		p := &pastReader{in: bufio.NewReader(bytes.NewReader(b))}
		if err := p.points(func(*Point) error { return nil }); err != nil {
			return err
		}
		return p.entries(func(volume uint32, slot, number uint64, runs []pastRun) error {
			entries++
			return nil
		})
	}

	if err := read(b.Bytes()); err != nil || entries != 1 {
		f.Fatalf("%d entries, %v", entries, err)
	}

	f.Add(b.Bytes())
	f.Add(b.Bytes()[:b.Len()-5])
	f.Fuzz(func(_ *testing.T, b []byte) { _ = read(b) })
}

// The list of lost blocks in a manifest, as release 0.5.0 writes it.
func TestLostBlocksFormat(t *testing.T) {
	stored := []byte{7, 3, 9, 16, 1, 4, 0, 0x10, 2, 0, 0, 0, 0xcd, 0xab, 0, 0, 0, 0, 0, 0}
	w := pastWriter{isLost: func(*Block) bool { return true }}
	w.extractLost(7, 3, 9, &Slot{2: {Leaf: 0xabcd, Class: 1, Loc: Loc{Ref: storepack.Ref{Pack: 5, At: 16, Len: 100}}}})
	found := false
	err := (&pastReader{in: bytes.NewReader(stored)}).lostBlocks(func(volume uint32, slot, number uint64, s *Slot) error {
		found = volume == 7 && slot == 3 && number == 9 && s.Mask() == 4 && s[2].Leaf == 0xabcd
		return nil
	})
	if err != nil || !found || !bytes.Equal(w.lost, stored) {
		t.Errorf("wrote %x; read: %v, %v", w.lost, found, err)
	}
}
