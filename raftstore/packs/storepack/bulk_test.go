package storepack

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/pack"
)

// slotText returns the content of a slot of the bulk packs in these tests.
func slotText(slot uint64) (b []byte) {
	for i := range SlotBlocks {
		b = append(b, bytes.Repeat(fmt.Appendf(nil, "slot %2d block %2d", slot%100, i), leaf.BlockSize/16)...)
	}
	return b
}

// bulkFrame returns a frame for content, with the given type and body.
func bulkFrame(typ, volume uint8, slot uint64, content, body []byte) []byte {
	var leaves [SlotBlocks]leaf.Leaf
	for i := range leaves {
		leaves[i] = leaf.Key{}.Of(content[i*leaf.BlockSize:][:leaf.BlockSize])
	}
	b := append(pack.BeginBulkFrame(nil, pack.BulkVolumeOf(ident.VolumeID{UUID: ident.UUID{volume}}), slot, &leaves), body...)
	pack.EndFrame(b, 0, typ)
	return b
}

func bulkPack(frames ...[]byte) []byte {
	return append(pack.AppendHeader(nil, pack.Bulk), slices.Concat(frames...)...)
}

func TestInvalidBulkPacks(t *testing.T) {
	text, zeroes := slotText(1), make([]byte, SlotBytes)
	loose, _ := compressLoosely(nil, text)
	good := func(volume uint8, slot uint64) []byte { return bulkFrame(TypeLoose, volume, slot, text, loose) }
	if err := VerifyBulk(bulkPack(good(0, 1), bulkFrame(TypeRaw, 0, 2, text, text)), nil); err != nil {
		t.Fatal(err)
	}

	var many [][]byte
	for slot := range uint64(pack.BulkFramesMax + 1) {
		many = append(many, good(0, slot))
	}

	var part Builder
	part.Add(1, []Block{{Leaf: leaf.Key{}.Of(text[:leaf.BlockSize]), Data: text[:leaf.BlockSize]}})
	part.cut()

	for name, b := range map[string][]byte{
		"empty":             bulkPack(),
		"truncated":         bulkPack(good(0, 1)[:100]),
		"other content":     bulkPack(bulkFrame(TypeLoose, 0, 1, slotText(2), loose)),
		"other raw content": bulkPack(bulkFrame(TypeRaw, 0, 1, slotText(2), text)),
		"short content":     bulkPack(bulkFrame(TypeRaw, 0, 1, text, text[1:])),
		"not zstd":          bulkPack(bulkFrame(TypeZstd, 0, 1, text, loose)),
		"zeroes":            bulkPack(bulkFrame(TypeRaw, 0, 1, zeroes, zeroes)),
		"a point record":    bulkPack(bulkFrame(TypePoint, 0, 1, text, text)),
		"a slot twice":      bulkPack(good(0, 1), good(0, 1)),
		"two volumes":       bulkPack(good(0, 1), good(1, 2)),
		"part of a slot":    bulkPack(part.out),
		"too many frames":   bulkPack(many...),
	} {
		if err := VerifyBulk(b, nil); !errors.Is(err, pack.ErrCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// linkedFixture is a linked pack as release 0.3.0 stores it: pack 5 with the slots 1, 2 and 300 of
// volume 7 at point 9, in frames of the types 7, 2 and 1.
const linkedFixture = "testdata/linked/00000005-00000007-0000000000000009.pack"

func TestLinkedFixture(t *testing.T) {
	b, err := os.ReadFile(linkedFixture)
	if err := errors.Join(err, VerifyBulk(b, nil)); err != nil {
		t.Fatal(err)
	}

	s, err := Open("testdata/linked", Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer closeStore(t, s)

	var got []string
	err = s.Survey(5, func(ref Ref, typ uint8, payload []byte) error {
		f, err := DecodeFrame(typ, payload)
		if err == nil {
			got = append(got, fmt.Sprint(typ, f.Volume, f.Point, f.Slots[0].Slot, bytes.Equal(f.Data, slotText(f.Slots[0].Slot))))
		}
		return err
	}, func(_ Ref, err error) { t.Error(err) })
	if want := []string{"7 7 9 1 true", "2 7 9 2 true", "1 7 9 300 true"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("frames %q, %v; want %q", got, err, want)
	}
}

// FuzzBulk checks that every frame that VerifyBulk accepts is readable, and has the content that
// its leaves describe.
func FuzzBulk(f *testing.F) {
	b, err := os.ReadFile(linkedFixture)
	if err := errors.Join(err, pack.Frames(b, func(fr pack.Frame) error { f.Add(fr.Type, fr.Payload); return nil })); err != nil {
		f.Fatal(err)
	}

	f.Fuzz(func(t *testing.T, typ uint8, payload []byte) {
		if err := VerifyBulk(bulkPack(pack.AppendFrame(nil, typ, payload)), nil); err != nil {
			if !errors.Is(err, pack.ErrCorrupt) {
				t.Fatal(err)
			}
			return
		}

		frame, err := DecodeFrame(typ, payload)
		if err == nil {
			err = checkLeaves(frame, nil)
		}
		if err != nil {
			t.Fatal(err)
		}
	})
}
