package codec

import (
	"bytes"
	"math/rand/v2"
	"sync/atomic"
	"testing"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/pack"
)

// countedReads counts the reads below an offset.
type countedReads struct {
	memView
	before int64
	reads  *atomic.Int64
}

func (v countedReads) ReadAt(p []byte, off int64) error {
	if off < v.before {
		v.reads.Add(1)
	}
	return v.memView.ReadAt(p, off)
}

// TestRushReadsWhatPays writes content with small scraps of the old content everywhere, and a few
// copied files. Under time pressure the scraps are not worth reading, but the files are still
// found.
func TestRushReadsWhatPays(t *testing.T) {
	const known, fresh, file, files = 4 << 20, 6 << 20, 64 << 10, 16
	rnd, v := rand.New(rand.NewPCG(1, 2)), volumeID(1)
	old := make([]byte, known+fresh)
	for i := range known {
		old[i] = 'a' + byte(rnd.IntN(16))
	}

	now := bytes.Clone(old)
	for i := range fresh {
		now[known+i] = 'a' + byte(rnd.IntN(16))
	}

	for at := known; at < len(now); at += 1024 {
		copy(now[at+100:][:200], old[rnd.IntN(known-200):])
	}

	for i := range files {
		copy(now[known+i*(fresh/files)+777:][:file], old[i*2*file+123:])
	}

	var reads [2]int64
	for i, pressure := range []Pressure{limitSearches, MaxPressure} {
		var counter atomic.Int64
		changes := []VolumeChange{{
			Volume: v,
			Size:   int64(len(now)),
			Old:    countedReads{old, known, &counter},
			New:    memView(now),
			Extents: []Extent{{
				Off: known,
				Len: fresh,
				Tag: classify.MakeTag(classify.LargeData, classify.Unknown, false),
			}},
		}}

		e := NewEncoder(Options{Sensitivity: Balanced})
		if err := e.Warm(t.Context(), changes, int64(len(old))); err != nil {
			t.Fatal(err)
		}

		counter.Store(0)
		e.uncached = true
		e.SetEffort(Effort{Pressure: pressure})
		_, packs := encodeAll(t, e, changes)
		reads[i] = counter.Load()

		if got := apply(t, packs, map[ident.VolumeID][]byte{v: old}, map[ident.VolumeID]int64{v: int64(len(now))}); !bytes.Equal(got[v], now) {
			t.Fatalf("%v: differs at %d", pressure, matchForward(got[v], now))
		}
		if n := literalBytesOf(t, packs); n > fresh-file*files {
			t.Errorf("%v: %d bytes are literals, of %d that are in no copied file", pressure, n, fresh-file*files)
		}
	}

	if reads[1] > reads[0]/2 {
		t.Errorf("%d reads in a rush, %d without", reads[1], reads[0])
	}
}

// Reads that sample a chunk for the model are not charged to the search, which would otherwise skip
// copies.
func TestOnlyTheSearchPays(t *testing.T) {
	rnd, v := rand.New(rand.NewPCG(5, 6)), volumeID(1)
	old := make([]byte, windowBytes)
	for i := range old {
		old[i] = byte(rnd.Uint32())
	}

	e := NewEncoder(Options{})
	changes := []VolumeChange{{Volume: v, Size: windowBytes, Old: memView(old), New: memView(old)}}
	if err := e.Warm(t.Context(), changes, windowBytes); err != nil {
		t.Fatal(err)
	}

	ep, err := newEpoch(e, changes)
	if err != nil {
		t.Fatal(err)
	}

	j := &job{epoch: ep}
	j.begin()
	defer j.release()

	j.matcher.readBudget.cost = readCostMax
	if known := j.matcher.known(&window{new: old[100:]}, 0, windowBytes/2); known == 0 {
		t.Fatal("nothing of a copy is known")
	}
	if leap := j.matcher.readBudget.charge(0, 0); leap > 0 {
		t.Errorf("%d bytes are leapt over", leap)
	}
}

func literalBytesOf(t *testing.T, packs [][]byte) (n int) {
	t.Helper()
	for _, p := range packs {
		err := pack.Frames(p, func(f pack.Frame) error {
			var r frameReader
			_, _, err := r.open(f.Payload, f.Type, nil, nil)
			n += len(r.cols[colData]) + len(r.cols[colRaw])
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}

	return n
}
