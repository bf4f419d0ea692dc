package codec

import (
	"bytes"
	"context"
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/weirstor/weir/replicate/pack"
)

// TestEveryAlignment hides one sub-block of earlier content in other content, at every offset: its
// peak must be among the anchors.
func TestEveryAlignment(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 1))
	for sub := minSubBlock; sub <= maxSubBlock; sub *= 2 {
		block := make([]byte, sub)
		fill(rnd, block)

		want, at := peak(block)
		content := make([]byte, 3*sub)
		for off := 0; off <= 2*sub; off += 1 + rnd.IntN(sub/64) {
			fill(rnd, content)
			copy(content[off:], block)
			var x anchors
			x.start(0, 0)
			x.search(content, 0, sub)
			if !slices.Contains(x.list, anchor{off + at, want}) {
				t.Fatalf("sub-block of %d bytes at %d is not among %d anchors", sub, off, len(x.list))
			}
		}
	}
}

// Repetitive content yields few anchors.
func TestAnchorsOfRuns(t *testing.T) {
	for period := 1; period < 50; period++ {
		content := make([]byte, anchorStep)
		for i := range content {
			content[i] = byte(1 + i%period)
		}
		var x anchors
		x.start(0, 0)
		x.search(content, 0, minSubBlock)
		if len(x.list) > anchorStep/anchorBytes+1 {
			t.Errorf("period %d: %d anchors", period, len(x.list))
		}
	}
}

// TestCopyWithEmptyBeginning copies a file that starts almost entirely with zeroes, as many do,
// over zeroes. That the old content at the destination matches this start must not prevent finding
// the whole copy.
func TestCopyWithEmptyBeginning(t *testing.T) {
	const size, from, to, n = 4 << 20, 1 << 20, 3 << 20, 512 << 10
	rnd := rand.New(rand.NewPCG(6, 6))
	old := make([]byte, size)
	fill(rnd, old[from:from+n])
	clear(old[from+minGain-4 : from+4096])
	now := bytes.Clone(old)
	copy(now[to:], old[from:from+n])

	ch := []VolumeChange{{
		Volume:  volumeID(1),
		Size:    size,
		Extents: []Extent{{Off: to, Len: n}},
		Old:     memView(old),
		New:     memView(now),
	}}

	_, packs := encodeAll(t, NewEncoder(Options{}), ch)
	wire := 0
	for _, p := range packs {
		wire += len(p)
	}

	if wire > 600 {
		t.Errorf("a copy of %d bytes: %d bytes", n, wire)
	}
}

// TestIndexOverEpochs copies content between volumes. An epoch's content is available to the next
// one after Accept, but not after Forget.
func TestIndexOverEpochs(t *testing.T) {
	rnd := rand.New(rand.NewPCG(2, 2))
	const size = 1 << 20
	a, b := make([]byte, size), make([]byte, size)
	content := make([]byte, 300<<10)
	fill(rnd, content)

	for _, accept := range []bool{false, true} {
		e := NewEncoder(Options{WarmBytes: -1})
		withA := slices.Clone(a)
		copy(withA[4096:], content)

		epochOf := func(oldA, newA, oldB, newB []byte, xa, xb []Extent) int {
			n := 0
			_, err := e.Encode(context.Background(), []VolumeChange{
				{Volume: volumeID(1), Size: size, Extents: xa, Old: memView(oldA), New: memView(newA)},
				{Volume: volumeID(2), Size: size, Extents: xb, Old: memView(oldB), New: memView(newB)},
			}, func(p pack.Pack) error { n += len(p.Bytes); return nil })
			if err != nil {
				t.Fatal(err)
			}
			return n
		}

		if n := epochOf(a, withA, b, b, []Extent{{Off: 4096, Len: 300 << 10}}, nil); n < 300<<10 {
			t.Fatalf("%d bytes for 300 KiB of random bytes", n)
		}

		if accept {
			e.Accept()
		} else {
			e.Forget()
		}

		withB := slices.Clone(b)
		copy(withB[100001:], content) // another volume, another alignment
		n := epochOf(withA, withA, b, withB, nil, []Extent{{Off: 100001, Len: 300 << 10}})
		if accept != (n < 1000) {
			t.Errorf("accepted %v: %d bytes for a copy in another volume", accept, n)
		}
	}
}

// tailView is a volume of the given size whose last byte is 1.
type tailView int64

func (v tailView) ReadAt(p []byte, off int64) error {
	clear(p)
	if at := int64(v) - 1 - off; at >= 0 && at < int64(len(p)) {
		p[at] = 1
	}
	return nil
}

// TestMovedRecords shifts fixed-length records by one record, as a database does when it changes a
// page. Each record mostly matches the old one at its address, and each difference is too small for
// an index lookup. All of it must be found as a nearby copy.
func TestMovedRecords(t *testing.T) {
	const size, record, page, pages = 4 << 20, 128, 8192, 64
	rnd := rand.New(rand.NewPCG(8, 8))
	old := make([]byte, size)
	for at := 0; at < size; at += record {
		binary.LittleEndian.PutUint64(old[at:], rnd.Uint64())
		copy(old[at+12:], "a record that is like the one before it, with a key of its own alone, and much that fills it up to the length")
	}

	now := bytes.Clone(old)
	var xs []Extent
	for p := range pages {
		b := now[p*3*page:][:page]
		copy(b[2*record:], b[record:])
		fill(rnd, b[record:][:8])
		xs = append(xs, Extent{Off: int64(p * 3 * page), Len: page})
	}

	ch := []VolumeChange{{Volume: volumeID(1), Size: size, Extents: xs, Old: memView(old), New: memView(now)}}
	e := NewEncoder(Options{})
	if err := e.Prepare(t.Context(), ch); err != nil {
		t.Fatal(err)
	}

	_, packs := encodeAll(t, e, ch)
	wire := 0
	for _, p := range packs {
		wire += len(p)
	}

	if most := pages * 150; wire > most {
		t.Errorf("%d pages with a record put in: %d bytes, want at most %d", pages, wire, most)
	}
}
