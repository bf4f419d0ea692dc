package blocksync

import (
	"encoding/binary"
	"fmt"
	"sync"

	"github.com/klauspost/compress/zstd"
	"github.com/zeebo/xxh3"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/ranges"
)

const (
	spanBlocks    = 64
	spanBytes     = 24      // of a span in a reply
	compareBlocks = 1 << 14 // in one request
	sumBlocks     = 1 << 18 // in one request for the sums of stored leaves
	readBlocks    = 1 << 10 // in one request
	blocksMax     = 1 << 50 // in a volume

	extentBytesMax = 1 << 40 // in one request
)

// runsOf returns ascending block numbers as runs of blocks.
func runsOf(blocks []int64) (runs ranges.Set) {
	for _, b := range blocks {
		if last := len(runs) - 1; last >= 0 && runs[last].End() == b {
			runs[last].Len++
		} else {
			runs.Add(b, 1)
		}
	}
	return runs
}

func encodeRuns(runs ranges.Set) (b []byte) {
	var end int64
	for _, r := range runs {
		b, end = binary.AppendUvarint(binary.AppendUvarint(b, uint64(r.Off-end)), uint64(r.Len)), r.End()
	}
	return b
}

// decodeRuns refuses a list of more than limit blocks.
func decodeRuns(b []byte, limit int64) (runs ranges.Set, err error) {
	for end := int64(0); len(b) > 0; {
		gap, n := binary.Uvarint(b)
		count, m := binary.Uvarint(b[max(n, 0):])
		if n <= 0 || m <= 0 || count == 0 || count > uint64(limit) || gap > blocksMax || end+int64(gap+count) > blocksMax {
			return nil, fmt.Errorf("%w: the list of blocks is malformed or too long after block %d", rpc.ErrBadRequest, end)
		}
		runs.Add(end+int64(gap), int64(count))
		b, end, limit = b[n+m:], end+int64(gap+count), limit-int64(count)
	}
	return runs, nil
}

// span is the result of comparing up to spanBlocks blocks. Bit i of a mask stands for the span's
// block i.
type span struct {
	differs uint64
	zero    uint64 // those differing blocks that are zero at the point
	sum     uint64 // of the other blocks
}

// mark records that block i differs, and has the leaf l at the point.
func (x *span) mark(i int, l leaf.Leaf) {
	x.differs |= 1 << i
	if l == 0 {
		x.zero |= 1 << i
	}
}

// marked returns those of the span's blocks that differ, divided by their content at the point.
func (x span) marked(blocks []int64) (data, zero []int64) {
	for i, b := range blocks {
		if x.zero>>i&1 != 0 {
			zero = append(zero, b)
		} else if x.differs>>i&1 != 0 {
			data = append(data, b)
		}
	}
	return data, zero
}

// shortHash is 0 only for a block of zeroes.
func shortHash(l leaf.Leaf) uint16 {
	if l == 0 {
		return 0
	}
	return max(uint16(l), 1)
}

// sumOf hashes the leaves of a span, except for those in the mask skip.
func sumOf(leaves []leaf.Leaf, skip uint64) uint64 {
	b := make([]byte, 0, 8*len(leaves))
	for i, l := range leaves {
		if skip>>i&1 == 0 {
			b = binary.LittleEndian.AppendUint64(b, uint64(l))
		}
	}
	return xxh3.Hash(b)
}

var (
	compressor = sync.OnceValue(func() *zstd.Encoder {
		e, _ := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(batchesInFlight), zstd.WithLowerEncoderMem(true), zstd.WithAllLitEntropyCompression(true)) // the options are valid
		return e
	})
	decompressor = sync.OnceValue(func() *zstd.Decoder {
		d, _ := zstd.NewReader(nil, zstd.WithDecodeAllCapLimit(true)) // the option is valid
		return d
	})
)

func compress(b []byte) []byte { return compressor().EncodeAll(b, nil) }

// expand decompresses exactly n bytes.
func expand(b []byte, n int) ([]byte, error) {
	out := make([]byte, n)
	if err := decodeInto(out, pack.BulkZstd, b); err != nil {
		return nil, err
	}
	return out, nil
}
