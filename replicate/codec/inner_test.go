package codec

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/classify/engine"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/codec/deflate"
	"github.com/weirstor/weir/replicate/pack"
)

// zlibOf returns zlib's output for content at the given level.
func zlibOf(content []byte, level int) []byte {
	return deflateAs(deflate.NewCompressor(), nil, content, level|innerZlib)
}

// TestDeflateStreams writes zlib streams of content that the volume already contains, at odd
// offsets. They must cost almost nothing and decode bit for bit.
func TestDeflateStreams(t *testing.T) {
	rnd := rand.New(rand.NewPCG(5, 6))
	old := make([]byte, 2<<20)
	text(rnd, old[:1<<20])

	for at := 0; at < 1<<20; at += 50 { // nothing that zstd could do alone
		old[at] = byte(rnd.Uint32())
	}

	new := slices.Clone(old)
	at, n := 1<<20, 0
	for level := 1; level <= 9; level++ {
		from := rnd.IntN(900 << 10)
		z := zlibOf(append([]byte("blob 40000\x00"), old[from:from+40000]...), level)
		if level%2 == 0 {
			at = int(blockCeil(int64(at)))
		}
		at, n = at+copy(new[at:], z), n+len(z)
	}

	v := volumeID(1)
	changes := []VolumeChange{{
		Volume:  v,
		Size:    int64(len(new)),
		Extents: []Extent{{Off: 1 << 20, Len: int64(at - 1<<20)}},
		Old:     memView(old),
		New:     memView(new),
		State:   stateOf(v, old),
	}}

	for _, c := range []struct {
		s   Sensitivity
		max int
	}{{Fast, n * 11 / 10}, {Balanced, 1200}, {Thorough, 1200}} {
		_, packs := encodeAll(t, NewEncoder(Options{Sensitivity: c.s}), changes)
		var chunks []Chunk
		if err := Decode(context.Background(), Packs(packs...), target(old, int64(len(new)), &chunks)); err != nil {
			t.Fatalf("%v: %v", c.s, err)
		}

		got := slices.Clone(old)
		for _, ch := range chunks {
			if err := put(got, ch); err != nil {
				t.Fatal(err)
			}
		}

		if !bytes.Equal(got, new) {
			t.Errorf("%v: content differs at %d", c.s, matchForward(got, new))
		}
		if len(packs[0]) > c.max {
			t.Errorf("%v: %d bytes for streams of %d bytes, want at most %d", c.s, len(packs[0]), n, c.max)
		}

		theirs := slices.Clone(old)
		for i := 0; i < 1<<20; i += 1000 {
			theirs[i] ^= 1
		}

		if err := Decode(context.Background(), Packs(packs...), target(theirs, int64(len(new)), &chunks)); c.s != Fast && !errors.Is(err, ErrBaseMismatch) {
			t.Errorf("%v: other content beneath: %v", c.s, err)
		}
	}
}

// TestHiddenStream writes a stream that starts with the same bytes as one on the volume. Copying
// those bytes must not hide that the rest also contains known content.
func TestHiddenStream(t *testing.T) {
	rnd := rand.New(rand.NewPCG(9, 10))
	old := make([]byte, 2<<20)
	text(rnd, old[:1<<20])

	for at := 0; at < 1<<20; at += 50 { // nothing that zstd could do alone
		old[at] = byte(rnd.Uint32())
	}

	known := zlibOf(slices.Concat(old[:150000], old[200000:240000]), 6)
	like := zlibOf(slices.Concat(old[:150000], old[400000:440000]), 6)
	if n := matchForward(known, like); n < 1000 || n > len(like)-10000 {
		t.Fatalf("the streams share %d of %d bytes", n, len(like))
	}

	copy(old[1<<20:], known)
	new := slices.Clone(old)
	at := 1<<20 + 512<<10
	n := copy(new[at:], old[700000:700000+2*blockSize]) // the match begins before the stream
	n += copy(new[at+n:], like)
	changes := []VolumeChange{{
		Volume:  volumeID(1),
		Size:    int64(len(new)),
		Extents: []Extent{{Off: int64(at), Len: blockCeil(int64(n))}},
		Old:     memView(old),
		New:     memView(new),
		State:   stateOf(volumeID(1), old),
	}}

	_, packs := encodeAll(t, NewEncoder(Options{}), changes)
	if len(packs) != 1 || len(packs[0]) > 600 {
		t.Errorf("%d packs, the first of %d bytes, for a stream of %d bytes of known content", len(packs), len(packs[0]), len(like))
	}
}

// TestInnerRefused checks that deflate streams that no encoder writes are rejected.
func TestInnerRefused(t *testing.T) {
	plain := make([]byte, 5000)
	text(rand.New(rand.NewPCG(7, 8)), plain)
	z := zlibOf(plain, 6)
	good := func() match {
		return match{n: len(z), op: opInner, inner: &inner{kind: 6 | innerZlib, content: plain}}
	}

	for _, c := range []struct {
		name   string
		change func(m *match)
		ok     bool
	}{
		{"nothing wrong", func(*match) {}, true},
		{"level 0", func(m *match) { m.inner.kind = innerZlib }, false},
		{"level 10", func(m *match) { m.inner.kind = 10 }, false},
		{"unknown kind", func(m *match) { m.inner.kind = 6 | 32 }, false},
		{"another length", func(m *match) { m.n++ }, false},
		{"only deflate", func(m *match) { m.inner.kind = 6 }, false},
		{"too large", func(m *match) { m.inner.content = make([]byte, MaxInnerBytes+1) }, false},
		{"too much for its length", func(m *match) { m.inner.content = make([]byte, MaxInnerRatio*len(z)+1) }, false},
		{"too little content", func(m *match) { m.inner.content = plain[:4999] }, false},
		{"too much content", func(m *match) { m.inner.matches = []match{{n: 5001, op: opZero}} }, false},
		{"the same address", func(m *match) { m.inner.matches = []match{{n: 5000, op: opSelf}} }, false},
		{"a stream in a stream", func(m *match) { m.inner.matches = []match{good()} }, false},
	} {
		m := good()
		c.change(&m)
		w := &frameWriter{}
		w.startEpoch()
		w.begin(passData, volumeID(1), blockSize, 0)
		var page [blockSize]byte
		copy(page[:], z)
		w.leaves(0, leaf.Key{}.Of(page[:]))
		content := make([]byte, m.n)
		w.dataChunk(0, classify.LargeData, content, 0, []match{m})
		w.closeSegment()
		payload, _, _ := w.appendTo(nil, nil, FrameType, [numColumns]engine.Squeeze{})
		b := pack.AppendFrame(pack.AppendHeader(nil, pack.Wire), FrameType, payload)
		var chunks []Chunk
		err := Decode(context.Background(), Packs(b), target(nil, 1<<20, &chunks))
		if c.ok != (err == nil) || err != nil && !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: error is %v", c.name, err)
		}
	}
}

// TestMayBegin checks the quick test for the start of a stream against streams of all levels and
// kinds of content.
func TestMayBegin(t *testing.T) {
	rnd := rand.New(rand.NewPCG(5, 5))
	random, passed := make([]byte, 64), 0
	for round := range 4000 {
		content := make([]byte, rnd.IntN(1<<rnd.IntN(16)))
		switch round % 3 {
		case 0:
			text(rnd, content)
		case 1:
			fill(rnd, content)
		}

		if b := zlibOf(content, rnd.IntN(10)); !mayBegin(b[2:]) {
			t.Fatalf("round %d: the stream of %d bytes begins with %x", round, len(content), b[:min(len(b), 24)])
		}
		if fill(rnd, random); mayBegin(random) {
			passed++
		}
	}

	if passed > 4000/3 {
		t.Errorf("%d of 4000 random beginnings pass", passed)
	}
}
