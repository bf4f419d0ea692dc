package codec

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"testing"

	"github.com/klauspost/compress/s2"
	"pgregory.net/rapid"
)

//lint:file-ignore SA1019 The stored and transmitted formats use S2, which its library deprecates.

// blockOf assembles a block of n bytes from streams element by element, as the format describes.
func blockOf(n int, streams [numStreams][]byte) []byte {
	b := binary.AppendUvarint(nil, uint64(n))
	take := func(i, n int) []byte {
		p := streams[i][:n]
		streams[i] = streams[i][n:]
		b = append(b, p...)
		return p
	}

	for len(streams[splitTags]) > 0 {
		switch tag := take(splitTags, 1)[0]; tag & 3 {
		case elementLiteral:
			take(splitLits, literalBytes(tag, take(splitLow, literalMore(tag))))
		case elementNear:
			take(splitLow, repeatMore(tag, take(splitLow, 1)[0]))
		case elementCopy:
			take(splitLow, 1)
			take(splitHigh, 1)
		case elementFar:
			take(splitLow, 1)
			take(splitHigh, 2)
			take(splitLow, 1)
		}
	}

	return b
}

// TestSplitIsABlock checks that the streams reassemble into their original block, and decode to the
// same bytes as with S2.
func TestSplitIsABlock(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		n := rapid.OneOf(rapid.IntRange(1, 300), rapid.IntRange(1, 400000)).Draw(t, "bytes")
		b := splitContent(rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 1)), n)
		s := splitter{block: s2.Encode(nil, b)}
		if rapid.Bool().Draw(t, "better") {
			s.block = s2.EncodeBetter(nil, b)
		}

		s.split()
		block := blockOf(n, s.streams)
		if !bytes.Equal(block, s.block) {
			t.Fatalf("%d bytes of streams are not the block of %d", len(block), len(s.block))
		}

		want, err := s2.Decode(nil, block)
		if err != nil {
			t.Fatal(err)
		}

		got := make([]byte, n)
		if err := s.decodeStreams(got); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("the streams make something else: %v", err)
		}
	})
}

// FuzzTogether decodes hostile streams. The result must be an error, or match S2's decoding of the
// equivalent block.
func FuzzTogether(f *testing.F) {
	for seed := range uint64(4) {
		b := splitContent(rand.New(rand.NewPCG(seed, 3)), 2000)
		s := splitter{block: s2.Encode(nil, b)}
		s.split()
		f.Add(s.streams[splitTags], s.streams[splitLits], s.streams[splitLow], s.streams[splitHigh], uint16(len(b)))
	}

	f.Fuzz(func(t *testing.T, tags, lits, low, high []byte, size uint16) {
		var s splitter
		for i, b := range [][]byte{tags, lits, low, high} {
			s.streams[i] = append(make([]byte, 0, len(b)+elementShort), b...)
		}

		got := make([]byte, size)
		if err := s.decodeStreams(got); err != nil {
			return
		}

		want, err := s2.Decode(nil, blockOf(int(size), s.streams))
		if err != nil || !bytes.Equal(got, want) {
			t.Fatalf("streams that S2 refuses, or reads otherwise, are taken: %v", err)
		}
	})
}
