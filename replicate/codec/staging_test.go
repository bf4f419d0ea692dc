package codec

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"pgregory.net/rapid"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
)

// memStaging is a Staging with a flag for each block.
type memStaging struct{ held, changed []bool }

func (s memStaging) Holds(block int64) bool  { return block < int64(len(s.held)) && s.held[block] }
func (s memStaging) NoteChanged(block int64) { s.changed[block] = true }

// allKnown is a Partial of which every byte is known.
type allKnown struct{ memView }

func (allKnown) Known(int64) uint64      { return AllCells }
func (allKnown) Compressible(int64) bool { return false }

func (v allKnown) Leaves(dst []leaf.Leaf, first int64) error {
	for i := range dst {
		dst[i] = leaf.Key{}.Of(nthBlock(v.memView, int(first)+i))
	}
	return nil
}

func nthBlock(b []byte, i int) []byte { return b[i*blockSize : min(len(b), (i+1)*blockSize)] }

// encodeStaged moves random old blocks of changes into staging volumes, encodes and decodes the
// epoch, and returns the size of its packs.
func encodeStaged(t *testing.T, e *Encoder, seed uint64, changes ...VolumeChange) int {
	t.Helper()
	rnd, old, size := rand.New(rand.NewPCG(seed, 0)), map[ident.VolumeID][]byte{}, map[ident.VolumeID]int64{}
	for i := range changes {
		c, n := &changes[i], blockCeil(changes[i].Size)/blockSize
		s, real, staging := memStaging{make([]bool, n), make([]bool, n)}, bytes.Clone(c.Old.(memView)), make([]byte, c.Size)
		for k := range s.held {
			if s.held[k] = rnd.IntN(3) == 0; s.held[k] {
				copy(nthBlock(staging, k), nthBlock(real, k))
				fill(rnd, nthBlock(real, k))
			}
		}
		id := c.Volume.Staging()
		c.Old, c.Staging, c.State = allKnown{c.Old.(memView)}, s, stateOf(id, staging)
		old[c.Volume], old[id], size[id] = real, staging, c.Size
	}

	sum, packs := encodeAll(t, e, changes)
	got := apply(t, packs, old, size)
	for i, c := range changes {
		s, id := c.Staging.(memStaging), c.Volume.Staging()
		for k := range s.held {
			from := old[c.Volume]
			if s.held[k] || s.changed[k] {
				from = got[id]
			}
			if !bytes.Equal(nthBlock(from, k), nthBlock(c.New.(memView), k)) {
				t.Fatalf("block %d of volume %d differs", k, i)
			}
		}

		if sum.Volumes[i].State != stateOf(id, got[id]) {
			t.Fatalf("the state hash of volume %d is not that of its staging volume", i)
		}
	}

	return len(bytes.Join(packs, nil))
}

//weir:extra
func TestStagedRoundTrip(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		e := NewEncoder(Options{Sensitivity: Sensitivity(rapid.IntRange(0, 2).Draw(r, "sensitivity")), IndexBytes: 64 << 10})
		e.pieceSize = rapid.SampledFrom([]int64{pieceSize, 5 * blockSize}).Draw(r, "piece")

		seed := rapid.Uint64().Draw(r, "seed")
		var changes []VolumeChange
		for i := range byte(3) {
			size := 512 * rapid.IntRange(1, 300).Draw(r, "sectors")
			old := logLines(seed, size)[:size] // the volumes can copy from each other
			edit(r, old)
			now := bytes.Clone(old)
			changes = append(changes, VolumeChange{
				Volume:  ident.VolumeID{UUID: ident.UUID{i + 1}},
				Size:    int64(size),
				Extents: edit(r, now),
				Old:     memView(old),
				New:     memView(now),
			})
		}

		encodeStaged(t, e, seed, changes...)
	})
}

// Copies inside approximate copies and deflate streams are redirected too.
//
//weir:extra
func TestStagedInnerCopies(t *testing.T) {
	const size = 512 << 10
	_, _, inPlace := update(1, 1000, 0)
	_, _, moved := update(1, 1000, size)
	text := append(logLines(1, size)[:size], make([]byte, size)...)
	zipped := bytes.Clone(text)
	copy(zipped[size:], gzipOf(t, text[:size], 6))

	archive := VolumeChange{
		Volume:  volumeID(1),
		Size:    2 * size,
		Old:     memView(text),
		New:     memView(zipped),
		Extents: []Extent{{Off: size, Len: size}},
	}

	for name, c := range map[string]VolumeChange{
		"a program in place":      inPlace,
		"a program in a new file": moved,
		"an archive":              archive,
	} {
		_, packs := encodeAll(t, NewEncoder(Options{}), []VolumeChange{c})
		if direct, staged := len(bytes.Join(packs, nil)), encodeStaged(t, NewEncoder(Options{}), 1, c); staged > direct*5/4+500 {
			t.Errorf("%s takes %d bytes if it is staged, and otherwise %d", name, staged, direct)
		}
	}
}
