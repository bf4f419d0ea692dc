package codec

import (
	"crypto/sha256"
	"math/rand/v2"
	"testing"

	"github.com/weirstor/weir/classify/engine"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/pack"
)

// BenchmarkYardstick measures the unavoidable steps of packaging in the same run, so that figures
// are comparable on any machine: compressing and expanding text, hashing a pack, copying. "At
// least" is the minimum work for one kind of content: reading the new and old content, their
// leaves, compressing and expanding, the result's leaves, the frame checksum, and the pack's ID and
// memory.
func BenchmarkYardstick(b *testing.B) {
	const n = 3 << 20
	rnd := rand.New(rand.NewPCG(1, 2))
	content, random, files, old := make([]byte, n), make([]byte, n), make([]byte, n), make([]byte, n)
	text(rnd, content)
	fill(rnd, random)
	fill(rnd, old)
	goFiles(files)

	squeeze := func(content []byte, e engine.Squeeze) func() {
		var c, back, room columns
		var out, scratch []byte
		c[colData] = content
		var how [numColumns]engine.Squeeze
		how[colData] = e

		return func() {
			out, scratch, _ = c.appendTo(out[:0], scratch, FrameType, how)
			var err error
			if _, scratch, err = back.parse(out, FrameType, &room, scratch); err != nil {
				b.Fatal(err)
			}
		}
	}

	to := make([]byte, n)

	atLeast := func(content []byte, e engine.Squeeze) func() {
		l := least{old: old, content: content, piece: n, col: colData, squeeze: e}
		if e == engine.SqueezeNone {
			l.piece, l.col = frameRaw, colRaw
		}
		return func() {
			if err := l.do(); err != nil {
				b.Fatal(err)
			}
		}
	}

	for _, y := range []struct {
		name string
		do   func()
	}{
		{"S2 and back", squeeze(content, engine.SqueezeS2)}, {"S2 Huffman coded and back", squeeze(content, engine.SqueezeSplit)},
		{"S2 better, Huffman coded, and back", squeeze(content, engine.SqueezeSplitBetter)}, {"zstd-1 and back", squeeze(content, engine.SqueezeLow)},
		{"zstd-3 and back", squeeze(content, engine.SqueezeNormal)}, {"SHA-256", func() { sha256.Sum256(content) }},
		{"copy", func() { copy(to, content) }},
		{"text with S2 at least", atLeast(content, engine.SqueezeS2)}, {"text with S2 Huffman coded at least", atLeast(content, engine.SqueezeSplit)},
		{"source files with S2 at least", atLeast(files, engine.SqueezeS2)},
		{"source files with S2 Huffman coded at least", atLeast(files, engine.SqueezeSplit)},
		{"random bytes at least", atLeast(random, engine.SqueezeNone)},
	} {
		b.Run(y.name, func(b *testing.B) {
			y.do()
			b.SetBytes(n)
			begin, rounds := processTime(b), 0
			for b.Loop() {
				y.do()
				rounds++
			}
			b.ReportMetric(float64(n*rounds)/1e6/(processTime(b)-begin).Seconds(), "core-MB/s")
		})
	}
}

// least is the minimum packaging work for content that forms one column, with one frame per piece.
type least struct {
	old, content []byte
	piece, col   int
	squeeze      engine.Squeeze

	was, is, open, scratch, handed []byte
	room                           columns
	sum                            leaf.Leaf
}

func (l *least) do() (err error) {
	l.was, l.is = extended(l.was[:0], int64(l.piece)), extended(l.is[:0], int64(l.piece))
	l.open = pack.AppendHeader(l.open[:0], pack.Wire)

	namer := pack.NewNamer()
	for at := 0; at < len(l.content); at += l.piece {
		for k := 0; k < l.piece; k += lookBytes {
			copy(l.was[k:k+lookBytes], l.old[at+k:])
			copy(l.is[k:k+lookBytes], l.content[at+k:])
			l.leaves(l.was[k : k+lookBytes])
			l.leaves(l.is[k : k+lookBytes])
		}

		var c, back columns
		var how [numColumns]engine.Squeeze
		c[l.col], how[l.col] = l.is, l.squeeze
		begin := len(l.open)
		l.open = pack.BeginFrame(l.open)
		l.open, l.scratch, _ = c.appendTo(l.open, l.scratch, FrameType, how)
		pack.EndFrame(l.open, begin, FrameType)

		if _, l.scratch, err = back.parse(l.open[begin+pack.FrameHeadBytes:], FrameType, &l.room, l.scratch); err != nil {
			return err
		}

		l.leaves(back[l.col])
		namer.Add(l.open[begin:])
	}

	l.handed = append([]byte(nil), l.open...)
	return nil
}

func (l *least) leaves(b []byte) {
	for k := 0; k < len(b); k += blockSize {
		l.sum ^= leaf.Key{}.Of(b[k : k+blockSize])
	}
}
