package codec

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
)

// TestLongStream encodes an epoch longer than the encoder's window of results, with copies from
// just inside and just outside that window, in frames of all kinds.
func TestLongStream(t *testing.T) {
	const size = 2*MaxRepeat + 6<<20
	rnd := rand.New(rand.NewPCG(9, 9))
	now := make([]byte, size)
	repeated := 0
	for at := 0; at < size; {
		n := min(size-at, (1+rnd.IntN(200))*blockSize)
		switch back := MaxRepeat - (rnd.IntN(9)-4)*blockSize; {
		case at >= back && rnd.IntN(2) == 0:
			copy(now[at:at+n], now[at-back:])
			repeated += n
		case rnd.IntN(4) == 0:
			text(rnd, now[at:at+n])
		case rnd.IntN(4) == 0 && at > 0:
			copy(now[at:at+n], now[rnd.IntN(at):at])
		default:
			fill(rnd, now[at:at+n])
		}

		at += n
	}

	v := volumeID(1)
	ch := []VolumeChange{{Volume: v, Size: size, Extents: []Extent{{Len: size}}, Old: memView(nil), New: memView(now)}}
	e := NewEncoder(Options{IndexBytes: -1})
	e.pieceSize *= metaTimes // as long as a metadata piece

	_, packs := encodeAll(t, e, ch)
	wire := 0
	for _, p := range packs {
		wire += len(p)
	}

	if wire > size-repeated/3 {
		t.Errorf("%d bytes for %d, of which %d are repeated", wire, size, repeated)
	}

	got := apply(t, packs, nil, map[ident.VolumeID]int64{v: size})
	if !bytes.Equal(got[v], now) {
		t.Error("the result differs")
	}
}

// The encoder's self-check detects a wrong literal, result leaf or base leaf. The next epoch in the
// same memory is unaffected.
func TestWrongLeaf(t *testing.T) {
	old, now := make([]byte, 8*blockSize), make([]byte, 8*blockSize)
	fill(rand.New(rand.NewPCG(1, 1)), now)

	for _, c := range []struct {
		name  string
		spoil func(w *frameWriter)
	}{
		{"literal", func(w *frameWriter) { w.cols[colRaw][5000]++ }},
		{"result", func(w *frameWriter) { w.seg.after[3]++ }},
		{"base", func(w *frameWriter) { w.seg.base[3]++ }},
	} {
		e := NewEncoder(Options{IndexBytes: -1})
		ch := []VolumeChange{{
			Volume:  volumeID(1),
			Size:    int64(len(now)),
			Extents: []Extent{{Len: int64(len(now))}},
			Old:     memView(old),
			New:     memView(now),
		}}

		ep, err := newEpoch(e, ch)
		if err != nil {
			t.Fatal(err)
		}

		j := &job{epoch: ep, piece: ep.pieces[0]}
		j.begin()
		if err := j.volume(t.Context(), j.piece.stretches(ch)[0]); err != nil {
			t.Fatal(err)
		}

		c.spoil(&j.frame)
		if err := j.closeFrame(); err == nil {
			t.Errorf("%s: what does not decode to what was read is sent", c.name)
		}

		j.release()
		for range keptFew + 1 {
			encodeAll(t, e, ch)
		}
	}
}

// TestRoom fills the ring of results both in place and by copying, wrapping around many times, and
// reads it back.
func TestRoom(t *testing.T) {
	var r, want results
	r.ahead, want.ahead = MaxRepeat, MaxRepeat
	rnd := rand.New(rand.NewPCG(7, 7))
	got, have := make([]byte, MaxRepeat), make([]byte, MaxRepeat)

	placed := 0
	for r.total < 3*r.ring() {
		b := make([]byte, (1+rnd.IntN(300))*blockSize)
		fill(rnd, b[:64])
		want.add(b)

		room := r.nextBuffer(len(b))
		if rnd.IntN(3) == 0 {
			room = nil
		}

		if room == nil {
			r.add(b)
			continue
		}

		if copy(room, b) != len(b) {
			t.Fatalf("space for %d bytes of %d", len(room), len(b))
		}

		for n := 0; n < len(b); n += blockSize {
			r.take(blockSize)
		}

		placed++
	}

	if placed == 0 || r.total != want.total {
		t.Fatalf("%d pieces in place; %d bytes, want %d", placed, r.total, want.total)
	}

	for _, x := range []struct {
		r *results
		p []byte
	}{{&r, got}, {&want, have}} {
		if err := x.r.ReadAt(x.p, x.r.total-MaxRepeat); err != nil {
			t.Fatal(err)
		}
	}

	if !bytes.Equal(got, have) {
		t.Error("the stream is not what was added")
	}
}
