package index

import (
	"errors"
	"log/slog"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/tests/testenv"
)

// TestBook compares block lookups in a catalogue index with a plain list of everything added. The
// results must match, with the newest usable object first.
func TestBook(t *testing.T) {
	seed := testenv.Seed(t)
	t.Logf("seed %d", seed)
	rng := rand.New(rand.NewPCG(seed, 1))

	fs := vfs.NewMem()
	b, err := OpenCatalogueIndex(fs, "book", 0, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}

	volumes := []ident.VolumeID{{UUID: ident.UUID{1}}, {UUID: ident.UUID{2}}}

	type have struct {
		volume int
		slot   uint64
		block  int
		no     uint32
		leaf   leaf.Leaf
		loc    Loc
	}

	var all []have
	for no := uint32(1); no <= 30; no++ {
		c := &storepack.Catalogue{Volumes: volumes}
		at := uint32(16)
		for range 4 {
			v := rng.IntN(2)
			p := storepack.FrameAt{At: at, Len: 100}
			p.Volume, p.Point = uint32(v), 7

			for slot := range uint64(3) {
				s := storepack.SlotChange{Slot: slot, Data: uint16(rng.Uint32()) & 0x1111, Zero: 2}
				for i := range SlotBlocks {
					if s.Data>>i&1 != 0 {
						l := leaf.Leaf(1 + rng.IntN(3))
						all = append(all, have{v, slot, i, no | storepack.Shared, l,
							Loc{
								Ref: storepack.Ref{
									Pack: no | storepack.Shared,
									At:   at,
									Len:  100,
								},
								Block: uint8(len(p.Blocks)),
							}})
						p.Blocks = append(p.Blocks, storepack.BlockHead{Leaf: l, Class: 1})
					}
				}

				p.Slots = append(p.Slots, s)
			}

			c.Frames = append(c.Frames, p)
			at += 100
		}

		if err := b.Add(no|storepack.Shared, c); err != nil {
			t.Fatal(err)
		}

		for range 20 {
			v, slot := rng.IntN(2), uint64(rng.IntN(3))
			var want [SlotBlocks]leaf.Leaf
			for i := range want {
				want[i] = leaf.Leaf(rng.IntN(4))
			}

			usable := func(no uint32) bool { return no%5 != 0 }
			got, err := b.Find(volumes[v], slot, &want, func(no uint32, _ uint64) bool { return usable(no) })
			if err != nil {
				t.Fatal(err)
			}

			for i := range want {
				var no uint32
				places := map[Loc]bool{}
				for _, h := range all {
					if h.volume != v || h.slot != slot || h.block != i || want[i] == 0 || h.leaf != want[i] || !usable(h.no) || h.no < no {
						continue
					}
					if h.no > no {
						clear(places)
					}
					no, places[h.loc] = h.no, true
				}

				if got[i].IsZero() != (no == 0) || no != 0 && (!places[got[i].Loc] || got[i].Leaf != want[i] || got[i].Class != 1) {
					t.Fatalf("volume %d, slot %d, block %d with leaf %d: %+v, want one of %v", v, slot, i, want[i], got[i], places)
				}
			}
		}
	}

	if got, err := b.Find(ident.VolumeID{UUID: ident.UUID{9}}, 0, &[SlotBlocks]leaf.Leaf{1}, func(uint32, uint64) bool { return true }); err != nil || !got[0].IsZero() {
		t.Errorf("a volume that no object has: %+v, %v", got[0], err)
	}
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := fs.Stat("book"); err == nil {
		t.Error("a closed book is still there")
	}
}

// TestBookOnFullDisk fills the disk under a catalogue index at various writes. The index reports
// the error without crashing or blocking, and releases its space.
func TestBookOnFullDisk(t *testing.T) {
	volume := ident.VolumeID{UUID: ident.UUID{1}}
	for _, left := range []int{0, 1, 3, 10, 40} {
		mem, disk := vfs.NewMem(), &brim{left: left}
		fs := errorfs.Wrap(mem, errorfs.InjectorFunc(disk.take))
		b, err := OpenCatalogueIndex(fs, "book", 0, slog.New(slog.DiscardHandler))
		if err == nil {
			err = fillBook(b, volume)
		}
		if !errors.Is(err, storepack.ErrFull) || b != nil && !b.Lost() {
			t.Errorf("space for %d operations: %v", left, err)
		}

		if b != nil {
			if err := b.Close(); err != nil {
				t.Error(err)
			}
		}

		if _, err := mem.Stat("book"); err == nil {
			t.Errorf("space for %d operations: the book is still there", left)
		}
	}
}

// fillBook adds some 8 MiB, and looks something up.
func fillBook(b *CatalogueIndex, volume ident.VolumeID) error {
	heads := make([]storepack.BlockHead, SlotBlocks)
	for i := range heads {
		heads[i].Leaf = 1
	}

	for no := uint32(1); no <= 40; no++ {
		c := &storepack.Catalogue{Volumes: []ident.VolumeID{volume}}
		for at := uint32(16); at < 16+1200; at++ {
			p := storepack.FrameAt{At: at, Len: 100}
			p.Slots = []storepack.SlotChange{{Slot: uint64(no*7919+at) % 1000, Data: 0xffff}}
			p.Blocks = heads
			c.Frames = append(c.Frames, p)
		}
		if err := b.Add(no|storepack.Shared, c); err != nil {
			return err
		}
	}

	_, err := b.Find(volume, 3, &[SlotBlocks]leaf.Leaf{1}, func(uint32, uint64) bool { return true })
	return err
}
