package blocksync

import (
	"encoding/binary"
	"fmt"
	"slices"
	"sync"

	"github.com/klauspost/compress/s2"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/rpc"
)

// batchBuffer holds the blocks of one request, in any encoding. Fresh memory would have to be
// cleared and faulted in each time.
type batchBuffer [(readBlocks + 1) * leaf.BlockSize]byte

var batchBuffers = sync.Pool{New: func() any { return new(batchBuffer) }}

func newBatchBuffer() *batchBuffer { return batchBuffers.Get().(*batchBuffer) }

func (b *batchBuffer) release() { batchBuffers.Put(b) }

// frame is the content of consecutive listed blocks, in the encoding in which the node stores it.
type frame struct {
	gap, count int // in blocks; gap is the distance from the previous frame
	typ        uint8
	body       []byte
}

const frameHeadBytes = 8

func (f frame) append(b []byte) []byte {
	b = append(binary.LittleEndian.AppendUint16(b, uint16(f.gap)), byte(f.count), f.typ)
	return append(binary.LittleEndian.AppendUint32(b, uint32(len(f.body))), f.body...)
}

// parseFrames decodes the frames for a list of the given number of blocks, and also returns how
// many blocks they hold.
func parseFrames(b []byte, listed int) (frames []frame, blocks int, err error) {
	for len(b) > 0 {
		if len(b) < frameHeadBytes || int64(binary.LittleEndian.Uint32(b[4:])) > int64(len(b)-frameHeadBytes) {
			return nil, 0, fmt.Errorf("%w: frame %d is truncated", rpc.ErrBadRequest, len(frames))
		}
		f := frame{int(binary.LittleEndian.Uint16(b)), int(b[2]), b[3], b[frameHeadBytes:][:binary.LittleEndian.Uint32(b[4:])]}
		if listed -= f.gap + f.count; listed < 0 || f.count == 0 {
			return nil, 0, fmt.Errorf("%w: frame %d is empty or exceeds the list of blocks", rpc.ErrBadRequest, len(frames))
		}
		frames, blocks, b = append(frames, f), blocks+f.count, b[frameHeadBytes+len(f.body):]
	}
	return frames, blocks, nil
}

// decodeReply fills p with the blocks of a reply.
func decodeReply(p []byte, reply *rpc.ReadBlocksReply) error {
	if !reply.GetFast() {
		return decodeInto(p, pack.BulkZstd, reply.GetData())
	}

	frames, framed, err := parseFrames(reply.GetFrames(), len(p)/leaf.BlockSize)
	if err != nil {
		return err
	}

	// The other blocks wait at the end of p. Each moves to its place before a frame can overwrite
	// it.
	rest := p[framed*leaf.BlockSize:]
	if err := decodeInto(rest, pack.BulkS2, reply.GetData()); err != nil {
		return err
	}

	for _, f := range frames {
		gap, n := copy(p, rest[:f.gap*leaf.BlockSize]), f.count*leaf.BlockSize
		if err := decodeInto(p[gap:][:n], f.typ, f.body); err != nil {
			return err
		}
		p, rest = p[gap+n:], rest[gap:]
	}

	return nil
}

// decodeInto decompresses exactly len(p) bytes, and writes nothing beyond them.
func decodeInto(p []byte, typ uint8, body []byte) (err error) {
	p = slices.Clip(p)
	n := len(body)
	switch typ {
	case pack.BulkRaw:
		copy(p, body)
	case pack.BulkZstd:
		body, err = decompressor().DecodeAll(body, p[:0])
		n = len(body)
		copy(p, body) // a no-op if the decoder wrote into p
	case pack.BulkS2:
		if n, err = s2.DecodedLen(body); err == nil && n == len(p) {
			_, err = s2.Decode(p, body)
		}
	default:
		err = fmt.Errorf("unknown encoding %d", typ)
	}

	if err != nil || n != len(p) {
		return fmt.Errorf("%w: compressed data yields %d bytes, want %d (%v)", rpc.ErrBadRequest, n, len(p), err)
	}
	return nil
}
