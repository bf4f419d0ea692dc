package codec

import (
	"bytes"
	"context"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/pack"
)

// TestPiecesOfEverySize cuts volumes with metadata, data and zeroes anywhere, in more than one
// wave: each block is encoded once, metadata first.
func TestPiecesOfEverySize(t *testing.T) {
	old, now := make([]byte, 50*blockSize+512), make([]byte, 50*blockSize+512)
	text(rand.New(rand.NewPCG(1, 1)), old)
	text(rand.New(rand.NewPCG(2, 2)), now)
	copy(now, mbrHead()[:blockSize])
	const zero, zeroes = 20*blockSize + 512, 6 * blockSize
	clear(now[zero:][:zeroes])

	size := int64(len(now))
	m, err := classify.ReadMap(memView(now), size)
	if err != nil {
		t.Fatal(err)
	}

	var changes []VolumeChange
	before, sizes := map[ident.VolumeID][]byte{}, map[ident.VolumeID]int64{}
	for _, v := range []ident.VolumeID{volumeID(2), volumeID(1)} {
		before[v], sizes[v] = old, size

		changes = append(changes, VolumeChange{
			Volume: v,
			Size:   size,
			Old:    memView(old),
			New:    memView(now),
			State:  stateOf(v, old),
			Map:    m,
			Extents: []Extent{{Len: zero}, {
				Off:  zero,
				Len:  zeroes,
				Zero: true,
			}, {Off: zero + zeroes, Len: size - zero - zeroes}},
		})
	}

	for _, blocks := range []int64{1, 2, 3, 7, 20, 21, 22, 44, 45} {
		e := NewEncoder(Options{Sensitivity: Fast, Crew: Goroutines(3)})
		e.pieceSize = blocks * blockSize
		sum, packs := encodeAll(t, e, changes)
		got := apply(t, packs, before, sizes)
		for _, v := range sum.Volumes {
			if !bytes.Equal(got[v.Volume], now) || v.State != stateOf(v.Volume, now) || v.Counts[classify.MetadataOnly].Chunks != 1 || len(packs) != 1 {
				t.Errorf("pieces of %d blocks: equal up to %d, %d packs, %+v", blocks, matchForward(got[v.Volume], now), len(packs), v.Counts)
			}
		}
	}
}

// Small packs stay small even if some text keeps each frame from counting as incompressible.
func TestSmallPacks(t *testing.T) {
	rnd, v := rand.New(rand.NewPCG(1, 1)), volumeID(1)
	old, now := make([]byte, 5<<20), make([]byte, 5<<20)
	fill(rnd, now)
	for off := 0; off < len(now); off += 256 << 10 {
		text(rnd, now[off:][:16<<10])
	}

	size := int64(len(now))
	e := NewEncoder(Options{SmallPacks: func(bytes int64) bool { return bytes == size }})
	_, packs := encodeAll(t, e, []VolumeChange{{
		Volume: v, Size: size, Old: memView(old), New: memView(now), State: stateOf(v, old), Extents: []Extent{{Len: size}},
	}})

	if got := apply(t, packs, map[ident.VolumeID][]byte{v: old}, map[ident.VolumeID]int64{v: size}); !bytes.Equal(got[v], now) {
		t.Error("the packs do not decode to the new content")
	}
	for i, p := range packs {
		if len(p) > smallPacks.most*3/2 {
			t.Errorf("pack %d has %d bytes", i, len(p))
		}
	}
}

func TestFileIsNotCut(t *testing.T) {
	b := make([]byte, 100*blockSize)
	fill(rand.New(rand.NewPCG(1, 1)), b)
	clear(b[60*blockSize-100 : 60*blockSize])
	pieces, err := cut([]VolumeChange{{
		Size:    int64(len(b)),
		Extents: []Extent{{Len: int64(len(b))}},
		New:     memView(b),
	}}, 64*blockSize)
	if err != nil || len(pieces) != 2 || pieces[1].from.off != 60*blockSize {
		t.Errorf("%+v, %v", pieces, err)
	}
}

// seekCounter counts the reads of a View.
type seekCounter struct {
	View
	reads int
}

func (r *seekCounter) ReadAt(p []byte, off int64) error {
	r.reads++
	return r.View.ReadAt(p, off)
}

// Cutting an epoch into pieces uses few, long reads, because no worker has started yet and each
// read may be a seek.
func TestCuttingReadsInLongSteps(t *testing.T) {
	const size, fileEnd = 800 * blockSize, 703 * blockSize
	b := bytes.Repeat([]byte{1}, 2*size)
	clear(b[fileEnd-4 : fileEnd])
	view := &seekCounter{View: memView(b)}
	pieces, err := cut([]VolumeChange{{Size: 2 * size, Extents: []Extent{{Len: 2 * size}}, New: view}}, size)
	if err != nil || len(pieces) != 2 || pieces[1].from.off != fileEnd || view.reads > (size-fileEnd)/lookBytes+1 {
		t.Errorf("%+v by %d reads, %v", pieces, view.reads, err)
	}
}

// slowPool grants a processor after a second, and counts those not returned.
type slowPool struct {
	Goroutines
	out atomic.Int32
}

func (c *slowPool) Start(_ context.Context, _ int64, work func()) (func(), error) {
	c.out.Add(1)
	go work()
	return func() { c.out.Add(-1) }, nil
}

func (c *slowPool) AcquireCPU(context.Context, int64) (func(), error) {
	c.out.Add(1)
	time.Sleep(time.Second)
	return func() { c.out.Add(-1) }, nil
}

// With eight workers, 24 pieces take three rounds of a simulated clock. A cancelled epoch returns
// all processors.
func TestEightSideBySide(t *testing.T) {
	changes := newContent(24*blockSize, false)
	decompressor() // create its channel outside the synctest bubble

	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct{ limit, want time.Duration }{{time.Hour, 3 * time.Second}, {1500 * time.Millisecond, 2 * time.Second}} {
			crew, began := &slowPool{Goroutines: 8}, time.Now()
			e := NewEncoder(Options{Sensitivity: Fast, Crew: crew})
			e.pieceSize = blockSize
			ctx, cancel := context.WithTimeout(t.Context(), c.limit)
			_, err := e.Encode(ctx, changes, func(pack.Pack) error { return nil })
			if cancel(); time.Since(began) != c.want || (err != nil) != (c.limit < c.want) || crew.out.Load() != 0 {
				t.Errorf("after %v: %v, %d not given back", time.Since(began), err, crew.out.Load())
			}
		}
	})
}

// TestEffortOfABurst checks the order of pack sizes for each pressure. The class of the writes
// matters only when CPU-bound.
func TestEffortOfABurst(t *testing.T) {
	changes := newContent(256<<10, false)
	text(rand.New(rand.NewPCG(9, 9)), changes[0].New.(memView))

	size := func(p Pressure, c classify.Class) uint32 {
		e := NewEncoder(Options{})
		e.SetEffort(Effort{Pressure: p, BurstBytes: 1 << 30})
		changes[0].Extents[0].Tag = classify.MakeTag(c, classify.Unknown, false)
		sum, _ := encodeAll(t, e, changes)
		return sum.Packs[0].Size
	}

	got := []uint32{size(BusyLink, classify.LargeData), size(0, classify.LargeData), size(MaxPressure, classify.SmallData), size(MaxPressure, classify.LargeData)}
	if !slices.IsSorted(got) || len(slices.Compact(slices.Clone(got))) != 4 || size(0, classify.SmallData) != got[1] {
		t.Errorf("bytes: %v", got)
	}
}
