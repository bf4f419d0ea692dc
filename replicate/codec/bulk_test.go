package codec

import (
	"bytes"
	"context"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/poison"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/tests/testenv"
)

// largeWrite returns the change that one large write of new[off:] makes to old.
func largeWrite(old, new []byte, off int) []VolumeChange {
	return []VolumeChange{{
		Volume: volumeID(1),
		Size:   int64(len(new)),
		Old:    memView(old),
		New:    memView(new),
		State:  stateOf(volumeID(1), old),
		Extents: []Extent{{
			Off: int64(off),
			Len: int64(len(new) - off),
			Tag: classify.MakeTag(classify.LargeData, classify.Unknown, true),
		}},
	}}
}

// bulkSlots counts the frames of the bulk packs among packs.
func bulkSlots(t *testing.T, packs [][]byte) (slots int) {
	t.Helper()
	for _, p := range packs {
		if !pack.IsBulk(p) {
			continue
		}
		if err := pack.Frames(p, func(pack.Frame) error { slots++; return nil }); err != nil {
			t.Fatal(err)
		}
	}
	return slots
}

func randomBytes(t *testing.T, n int) []byte {
	b := make([]byte, n)
	fill(rand.New(rand.NewPCG(testenv.Seed(t), uint64(n))), b)
	return b
}

func TestWhatGoesIntoBulkPacks(t *testing.T) {
	const slots = 32
	for _, c := range []struct {
		name   string
		change func(*Encoder, *VolumeChange)
		want   int
	}{
		{"all but the slot that lists the volumes", func(*Encoder, *VolumeChange) {}, slots - 1},
		{"not allowed", func(e *Encoder, _ *VolumeChange) { e.SetEffort(Effort{}) }, 0},
		{"older nodes", func(e *Encoder, _ *VolumeChange) { e.WriteUpTo(bulkFrameType - 1) }, 0},
		{"thorough", func(_ *Encoder, c *VolumeChange) { c.Sensitivity = new(Thorough) }, 0},
		{"small writes", func(_ *Encoder, c *VolumeChange) { c.Extents[0].Tag = classify.MakeTag(classify.SmallData, 0, false) }, 0},
		{"a resync", func(_ *Encoder, c *VolumeChange) { c.Whole, c.Old = true, nil }, 0},
		{"poison", func(_ *Encoder, c *VolumeChange) { poison.Fill(c.Volume, c.New.(memView)[1<<20+512:][:512]) }, slots - 2},
		{"a block of zeroes", func(_ *Encoder, c *VolumeChange) { clear(c.New.(memView)[1<<20:][:blockSize]) }, slots - 2},
		{"a deduplicated block", func(_ *Encoder, c *VolumeChange) { c.Stored = fixedStored{256: {Volume: 1}} }, slots - 2},
	} {
		t.Run(c.name, func(t *testing.T) {
			content := randomBytes(t, slots*pack.SlotBytes+512)
			e, changes := NewEncoder(Options{}), largeWrite(nil, content, 0)
			e.SetEffort(Effort{Bulk: true})
			c.change(e, &changes[0])

			sum, packs := encodeAll(t, e, changes)
			if got := bulkSlots(t, packs); got != c.want {
				t.Errorf("%d slots are in bulk packs, want %d", got, c.want)
			}

			v := sum.Volumes[0]
			if v.State != stateOf(v.Volume, content) {
				t.Error("the state hash is not that of the content")
			}
			if counted, sent := v.Counts[classify.LargeData].WireBytes, len(slices.Concat(packs...)); changes[0].Stored == nil && int(counted) < sent-100 || int(counted) > sent {
				t.Errorf("%d bytes are counted, %d are sent", counted, sent)
			}
		})
	}
}

// Content of the previous point stays a copy, at any alignment, although the new data around it
// goes into bulk packs.
func TestCopiesStayOutOfBulkPacks(t *testing.T) {
	const known, fresh = 2 << 20, 1 << 20
	for _, shift := range []int{0, blockSize, 100_003} {
		e, old := NewEncoder(Options{AlwaysBulk: true}), randomBytes(t, known)
		encodeAll(t, e, largeWrite(nil, old, 0))
		e.Accept()
		new := slices.Concat(old, randomBytes(t, fresh+shift), old, randomBytes(t, fresh+1))
		_, packs := encodeAll(t, e, largeWrite(old, new, known))
		if sent, limit := len(slices.Concat(packs...)), 2*fresh+shift+bulkSampleStep*pack.SlotBytes; sent > limit {
			t.Errorf("shift %d: %d bytes are sent, want at most %d", shift, sent, limit)
		}
		if got := bulkSlots(t, packs); got < 24 {
			t.Errorf("shift %d: only %d slots of the new data are in bulk packs", shift, got)
		}
	}
}

// Content that a piece repeats is sent at most once more than without bulk packs.
func TestRepeatsStayOutOfBulkPacks(t *testing.T) {
	const unit = 256 << 10
	changes := largeWrite(nil, bytes.Repeat(randomBytes(t, unit), 24), 0)
	_, plain := encodeAll(t, NewEncoder(Options{}), changes)
	_, packs := encodeAll(t, NewEncoder(Options{AlwaysBulk: true}), changes)
	if sent, want := len(slices.Concat(packs...)), len(slices.Concat(plain...))+unit; sent > want || bulkSlots(t, packs) == 0 {
		t.Errorf("%d bytes are sent, want at most %d; %d slots are in bulk packs", sent, want, bulkSlots(t, packs))
	}
}

// Packs that are made again after a broken session need not be sent again.
func TestBulkPacksAreDeterministic(t *testing.T) {
	changes := largeWrite(nil, randomBytes(t, 6<<20), 0)
	var made [2][]pack.Ref
	for i := range made {
		e := NewEncoder(Options{AlwaysBulk: true, Crew: Goroutines(1 + 2*i)})
		e.pieceSize = 2 << 20
		sum, _ := encodeAll(t, e, changes)
		made[i] = sum.Packs
	}
	if len(made[0]) < 4 || !slices.Equal(made[0], made[1]) {
		t.Errorf("packs %v, then %v", made[0], made[1])
	}
}

// The ID of a pack must not tell a gateway that another group has sent the same content.
func TestBulkPacksDifferBetweenVolumes(t *testing.T) {
	changes := largeWrite(nil, randomBytes(t, 2<<20), 0)
	first, _ := encodeAll(t, NewEncoder(Options{AlwaysBulk: true}), changes)
	changes[0].Volume = volumeID(2)
	second, packs := encodeAll(t, NewEncoder(Options{AlwaysBulk: true}), changes)
	if bulkSlots(t, packs) == 0 || slices.ContainsFunc(first.Packs, func(r pack.Ref) bool { return slices.Contains(second.Packs, r) }) {
		t.Errorf("packs %v and %v", first.Packs, second.Packs)
	}
}

// Ransomware is noticed in bulk packs too.
func TestBulkCountsScrambledData(t *testing.T) {
	const size = 2 << 20
	sum, packs := encodeAll(t, NewEncoder(Options{AlwaysBulk: true}), largeWrite(bytes.Repeat([]byte("an invoice. "), size/12+1)[:size], randomBytes(t, size), 0))
	if got := sum.Volumes[0].Scrambled; got < size*9/10 || bulkSlots(t, packs) == 0 {
		t.Errorf("%d of %d bytes count as scrambled, %d slots are in bulk packs", got, size, bulkSlots(t, packs))
	}
}

// fixedStored is a Stored with fixed answers.
type fixedStored map[int64]pack.Location

func (s fixedStored) Stored(context.Context, int64, int64, bool) (map[int64]pack.Location, error) {
	return s, nil
}

// A database copies single pages of its first copy to its journal. They must be found although that
// copy was sent in a hurry, and although the index of a large volume is coarse.
func TestPagesOfAHurriedCopyAreFound(t *testing.T) {
	const page, pages, size = 8 << 10, 256, 100 << 30

	// S2 cannot compress these letters, as it cannot compress many tables.
	table := randomBytes(t, pages*page)
	for i := range table {
		table[i] = 'a' + table[i]%16
	}

	var journal []byte
	for _, i := range rand.New(rand.NewPCG(testenv.Seed(t), 1)).Perm(pages)[:pages/4] {
		journal = append(append(journal, "a record's header"...), table[i*page:][:page]...)
	}
	journal = journal[:len(journal)/blockSize*blockSize]

	for _, bulk := range []bool{true, false} {
		e := NewEncoder(Options{})
		e.index = newIndexOf(maxSubBlock, 64<<20, size)
		e.index.scanned[volumeID(1)] = size // the volume was empty

		e.SetEffort(Effort{Pressure: MaxPressure, Bulk: bulk})
		encodeAll(t, e, largeWrite(nil, table, 0))
		e.Accept()

		e.SetEffort(Effort{Steady: true})
		_, packs := encodeAll(t, e, largeWrite(table, slices.Concat(table, journal), len(table)))
		if sent := len(slices.Concat(packs...)); sent > len(journal)/20 {
			t.Errorf("bulk packs %v: %d bytes are sent for a journal of %d", bulk, sent, len(journal))
		}
	}
}
