package codec

import (
	"encoding/binary"
	"fmt"
	"sync"

	"github.com/klauspost/compress/zstd"

	"github.com/weirstor/weir/classify/engine"
)

// zstdWindow is the window size of the compressors. A window that spans a whole column costs no
// more memory than the column. All groups share the compressors, because the higher levels keep
// tables of tens of MiB.
const zstdWindow = 8 << 20

// zstdMagic begins each zstd frame (RFC 8878, section 3.1.1) and is left out of packs.
const zstdMagic = 0xfd2fb528

// squeezeLevels maps engine.SqueezeLow and the answers above it to zstd levels.
var squeezeLevels = [engine.NumSqueeze]zstd.EncoderLevel{
	engine.SqueezeLow:    zstd.SpeedFastest,
	engine.SqueezeNormal: zstd.SpeedDefault,
	engine.SqueezeHigh:   zstd.SpeedBetterCompression,
	engine.SqueezeMost:   zstd.SpeedBestCompression,
}

var compressors = func() (all [engine.NumSqueeze]*kept[zstd.Encoder]) {
	for e, level := range squeezeLevels {
		all[e] = newKept(func() *zstd.Encoder {
			enc, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(level), zstd.WithWindowSize(zstdWindow),
				zstd.WithEncoderConcurrency(1), zstd.WithEncoderCRC(false), zstd.WithLowerEncoderMem(true),
				zstd.WithSingleSegment(true))
			if err != nil {
				panic(fmt.Sprintf("codec: zstd options: %v", err)) // the options are constants
			}
			return enc
		})
	}

	return all
}()

// appendZstd appends src to dst as a zstd frame. e must be engine.SqueezeLow or higher.
func appendZstd(dst, src []byte, e engine.Squeeze) []byte {
	enc := compressors[e].get()
	defer compressors[e].put(enc)
	return enc.EncodeAll(src, dst)
}

var decompressor = sync.OnceValue(func() *zstd.Decoder {
	dec, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(0), zstd.WithDecoderMaxMemory(MaxColumnBytes),
		zstd.WithDecodeAllCapLimit(true))
	if err != nil {
		panic(fmt.Sprintf("codec: zstd options: %v", err)) // the options are constants
	}
	return dec
})

// compress returns src as a zstd frame without the magic number. The result aliases scratch, which
// is returned as kept for reuse.
func compress(src, scratch []byte, e engine.Squeeze) (out, kept []byte) {
	scratch = appendZstd(scratch[:0], src, e)
	return scratch[4:], scratch
}

// expand decompresses src, a zstd frame without the magic number, and appends the result to dst.
// The frame must yield n bytes.
func expand(dst, src []byte, n int, scratch []byte) (out, kept []byte, err error) {
	scratch = binary.LittleEndian.AppendUint32(scratch[:0], zstdMagic)
	scratch = append(scratch, src...)
	if cap(dst)-len(dst) < n {
		dst = append(make([]byte, 0, len(dst)+n), dst...)
	}

	at := len(dst)
	out, err = decompressor().DecodeAll(scratch, dst[:at:at+n])
	if err != nil {
		return dst, scratch, corrupt("zstd column: %v", err)
	}
	if len(out)-at != n {
		return dst, scratch, corrupt("zstd column of %d bytes, want %d", len(out)-at, n)
	}
	return dst[:at+n], scratch, nil // the capacity limit guarantees that DecodeAll wrote into dst
}
