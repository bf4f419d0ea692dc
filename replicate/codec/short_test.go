package codec

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/pack"
)

// smallEdit changes a few bytes of the second of three volumes.
func smallEdit() (old, new []byte, changes []VolumeChange) {
	old, _, _ = sample()
	new = slices.Clone(old)
	copy(new[9000:], "a few bytes")

	for i := range byte(3) {
		changes = append(changes, VolumeChange{
			Volume: volumeID(3 - i),
			Size:   int64(len(old)),
			Old:    memView(old),
			New:    memView(old),
		})
	}

	changes[1].New, changes[1].Extents = memView(new), []Extent{{Off: 8192, Len: 4096}}
	return old, new, changes
}

// TestShortPack encodes an 11-byte edit. It must fit into a 45-byte pack for readers of short
// packs, and use the normal form for other readers. Decoding it against other volumes must fail.
func TestShortPack(t *testing.T) {
	old, new, changes := smallEdit()
	var chunks []Chunk
	sizes, before := map[ident.VolumeID]int64{}, map[ident.VolumeID][]byte{}
	for _, c := range changes {
		sizes[c.Volume], before[c.Volume] = c.Size, old
	}

	for _, formatMax := range []uint32{shortFrameType - 1, shortFrameType} {
		e := NewEncoder(Options{})
		e.WriteUpTo(formatMax)
		sum, packs := encodeAll(t, e, changes)
		short := formatMax == shortFrameType
		if len(packs) != 1 || pack.IsShort(packs[0]) != short || short && len(packs[0]) > 45 {
			t.Errorf("format %d: %d packs, the first has %d bytes: %x", formatMax, len(packs), len(packs[0]), packs[0])
		}

		n := uint64(0)
		for _, c := range sum.Volumes[1].Counts {
			n += c.WireBytes
		}

		if n != uint64(len(packs[0])) {
			t.Errorf("format %d: %d bytes are accounted for, the pack has %d", formatMax, n, len(packs[0]))
		}

		got := apply(t, packs, before, sizes)
		for i, want := range [][]byte{old, new, old} {
			if !bytes.Equal(got[changes[i].Volume], want) {
				t.Errorf("format %d: volume %d differs", formatMax, i)
			}
		}

		if !short {
			continue
		}

		for _, volumes := range [][]ident.VolumeID{nil, {changes[0].Volume}} {
			to := target(old, int64(len(old)), &chunks)
			to.Volumes = volumes
			if err := Decode(context.Background(), Packs(packs...), to); !errors.Is(err, ErrCorrupt) {
				t.Errorf("of %d volumes: error is %v, want ErrCorrupt", len(volumes), err)
			}
		}

		to := target(slices.Concat(old[:8200], []byte("x"), old[8201:]), int64(len(old)), &chunks)
		to.Volumes = slices.Collect(maps.Keys(sizes))
		if err := Decode(context.Background(), Packs(packs...), to); !errors.Is(err, ErrBaseMismatch) {
			t.Errorf("over other content: error is %v, want ErrBaseMismatch", err)
		}
	}
}

// TestShortDamage flips bytes of a short pack's payload. Decoding must fail, or give a result that
// the digest protects.
func TestShortDamage(t *testing.T) {
	old, new, changes := smallEdit()
	_, packs := encodeAll(t, NewEncoder(Options{}), changes)
	for i := pack.ShortHeadBytes; i < len(packs[0]); i++ {
		for _, flip := range []byte{1, 0x80, 0xff} {
			b := slices.Clone(packs[0])
			b[i] ^= flip
			checkShort(t, old, new, b)
		}
	}
}

// checkShort decodes a short pack with an arbitrary payload. There must be no panic, only known
// errors, and no invalid chunk.
func checkShort(t testing.TB, old, new, b []byte) {
	t.Helper()
	var chunks []Chunk
	to := target(old, int64(len(old)), &chunks)
	to.Volumes = []ident.VolumeID{volumeID(1), volumeID(2), volumeID(3)}

	err := Decode(context.Background(), Packs(b), to)
	if err != nil && !errors.Is(err, ErrCorrupt) && !errors.Is(err, ErrBaseMismatch) {
		t.Fatalf("error is %v", err)
	}

	for _, c := range chunks {
		if !c.Unchanged && (c.Off < 0 || c.Len <= 0 || c.Off+c.Len > int64(len(new)) || !c.Zero && int64(len(c.Data)) != c.Len) {
			t.Fatalf("chunk of %d bytes at %d with %d", c.Len, c.Off, len(c.Data))
		}
	}
}

// FuzzShort feeds the decoder arbitrary short packs.
func FuzzShort(f *testing.F) {
	old, new, changes := smallEdit()
	_, packs := encodeAll(f, NewEncoder(Options{}), changes)
	f.Add(packs[0][pack.ShortHeadBytes:])
	f.Add([]byte{0})
	f.Fuzz(func(t *testing.T, payload []byte) {
		checkShort(t, old, new, append(pack.AppendShort(nil, FrameType), payload...))
	})
}
