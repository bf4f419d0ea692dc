package storepack

import (
	"bytes"
	"fmt"
	"slices"
	"sync"

	"github.com/klauspost/compress/s2"

	"github.com/weirstor/weir/intercept/leaf"

	"github.com/klauspost/compress/zstd"
)

//lint:file-ignore SA1019 The stored and transmitted formats use S2, which its library deprecates.

// coders returns the zstd encoder and decoder that all stores in the process share. Their EncodeAll
// and DecodeAll methods are safe for concurrent use.
var coders = sync.OnceValue(func() (c struct {
	enc *zstd.Encoder
	dec *zstd.Decoder
}) {
	var err error
	c.enc, err = zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderCRC(false),
		zstd.WithWindowSize(SlotBytes), zstd.WithLowerEncoderMem(true))
	if err == nil {
		c.dec, err = zstd.NewReader(nil, zstd.WithDecoderMaxMemory(SlotBytes), zstd.WithDecoderMaxWindow(1<<20),
			zstd.WithDecoderConcurrency(0), zstd.WithDecoderLowmem(true))
	}
	if err != nil {
		panic(fmt.Sprintf("storepack: the options of the compressor are not valid: %v", err)) // the options are constant
	}
	return c
})

// compress appends data to b, compressed, and reports whether that saved at least an eighth.
func compress(b, data []byte) ([]byte, bool) {
	at := len(b)
	b = coders().enc.EncodeAll(data, b)
	return b, len(b)-at <= len(data)-len(data)/8
}

// coldEncoders holds an encoder for each goroutine that compresses cold frames. The tables of one
// take 4 MiB.
var coldEncoders = sync.Pool{New: func() any {
	enc, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedBetterCompression), zstd.WithEncoderCRC(false),
		zstd.WithWindowSize(SlotBytes), zstd.WithLowerEncoderMem(true), zstd.WithEncoderConcurrency(1))
	if err != nil {
		panic(fmt.Sprintf("storepack: the options of the compressor are not valid: %v", err)) // the options are constant
	}
	return enc
}}

// compressCold is like compress, but takes three times the CPU time for a smaller result. It
// decodes the result again, because that will replace the only copy.
func compressCold(b, data []byte) ([]byte, bool) {
	at := len(b)
	enc := coldEncoders.Get().(*zstd.Encoder)
	defer coldEncoders.Put(enc)
	b = enc.EncodeAll(data, b)
	buf := frameBuffers.Get().(*[FrameBytesMax]byte)
	defer frameBuffers.Put(buf)
	decoded := buf[:len(data)]
	return b, len(b)-at <= len(data)-len(data)/8 && expand(decoded, TypeZstd, b[at:]) == nil && bytes.Equal(decoded, data)
}

// ColdGain returns the bytes that Builder.Cold would save for a local frame, or 0 if the frame
// cannot be read.
func (s *Store) ColdGain(ref Ref) int {
	typ, payload, err := s.ReadRaw(ref)
	if err != nil {
		return 0
	}

	f, err := DecodeFrame(typ, payload)
	if err != nil {
		return 0
	}
	if b, packed := compressCold(f.append(nil), f.Data); packed {
		return len(payload) - len(b)
	}
	return 0
}

// compressLoosely is like compress, but takes a third of the CPU time and produces a quarter more
// bytes.
func compressLoosely(b, data []byte) ([]byte, bool) {
	b = slices.Grow(b, s2.MaxEncodedLen(len(data)))
	n := len(s2.Encode(b[len(b):cap(b)], data))
	return b[:len(b)+n], n <= len(data)-len(data)/8
}

// expand decodes the body of a frame of type typ into p. p must have exactly the size of the
// frame's blocks, which is at most SlotBytes.
func expand(p []byte, typ uint8, body []byte) (err error) {
	p = slices.Clip(p)
	switch typ {
	case TypeRaw:
	case TypeZstd:
		body, err = coders().dec.DecodeAll(body, p[:0])
	case TypeLoose:
		if n, lenErr := s2.DecodedLen(body); lenErr != nil || n != len(p) {
			return fmt.Errorf("%w: it does not begin with the length of its blocks, %d", ErrFrame, len(p))
		}
		body, err = s2.Decode(p, body)
	default:
		return unsupported("type %d has no blocks", typ)
	}

	if err != nil {
		return fmt.Errorf("%w: decompress to %d bytes: %w", ErrFrame, len(p), err)
	}
	if len(body) != len(p) {
		return fmt.Errorf("%w: %d bytes of content for %d blocks", ErrFrame, len(body), len(p)/leaf.BlockSize)
	}

	copy(p, body) // a no-op if the decoder wrote into p
	return nil
}
