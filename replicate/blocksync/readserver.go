package blocksync

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"github.com/klauspost/compress/s2"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/blockdiff"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/ranges"
)

//lint:file-ignore SA1019 The stored and transmitted formats use S2, which its library deprecates.

// StoredFrames calls visit, in order, for stored frames that consist of exactly count consecutive
// blocks of a list, from its position first on. It may leave out any frame. body is valid only
// during the call. After an error, none of the frames is used.
type StoredFrames func(point *rpc.Point, volume []byte, list ranges.Set, visit func(first, count int, typ uint8, body []byte)) error

// ReadBlocks implements rpc.BlocksServer.
func (s Server) ReadBlocks(ctx context.Context, r *rpc.ReadBlocksRequest) (*rpc.ReadBlocksReply, error) {
	began := time.Now()
	runs, err := decodeRuns(r.GetBlocks(), readBlocks)
	if err != nil {
		return nil, err
	}
	if len(runs) > 0 && runs[len(runs)-1].End() > blockdiff.Blocks(r.GetSize()) {
		return nil, fmt.Errorf("%w: the blocks exceed a volume of %d bytes", rpc.ErrBadRequest, r.GetSize())
	}

	reply := &rpc.ReadBlocksReply{Fast: r.GetFast()}
	if reply.Fast && s.Frames != nil {
		reply.Frames, runs = s.storedFrames(r, runs)
	}

	data, err := s.readRuns(ctx, r, runs)
	if err != nil {
		return nil, err
	}

	read, buf := time.Now(), newBatchBuffer()
	defer buf.release()

	if reply.Fast {
		reply.Data = bytes.Clone(s2.Encode(buf[:], data))
	} else {
		reply.Data = bytes.Clone(compressor().EncodeAll(data, buf[:0]))
	}

	reply.ReadUs, reply.CompressUs = read.Sub(began).Microseconds(), time.Since(read).Microseconds()
	return reply, nil
}

// storedFrames returns the field frames of a reply, and the blocks that are not in it.
func (s Server) storedFrames(r *rpc.ReadBlocksRequest, runs ranges.Set) ([]byte, ranges.Set) {
	var blocks, rest []int64
	for _, run := range runs {
		blocks = append(blocks, sequence(run.Off, run.End())...)
	}

	buf := newBatchBuffer()
	defer buf.release()

	frames, end := buf[:0], 0
	err := s.Frames(r.GetPoint(), r.GetVolume(), runs, func(first, count int, typ uint8, body []byte) {
		frames = frame{first - end, count, typ, body}.append(frames)
		rest, end = append(rest, blocks[end:first]...), first+count
	})
	if err != nil { // ReadPoint asks another replica, or reports the error
		return nil, runs
	}
	return bytes.Clone(frames), runsOf(append(rest, blocks[end:]...))
}

// readRuns returns the content of some blocks, one after another.
func (s Server) readRuns(ctx context.Context, r *rpc.ReadBlocksRequest, runs ranges.Set) ([]byte, error) {
	read := func(ctx context.Context, run target.Range) ([]byte, error) {
		x := bytesOf(run, r.GetSize())
		reply, err := s.Points.ReadPoint(ctx, &rpc.ReadPointRequest{
			Point:  r.GetPoint(),
			Volume: r.GetVolume(),
			Offset: x.Off,
			Length: uint32(x.Len),
		})
		if err == nil && len(reply.GetData()) != int(x.Len) {
			err = fmt.Errorf("received %d bytes at %d, want %d", len(reply.GetData()), x.Off, x.Len)
		}
		return reply.GetData(), err
	}

	if len(runs) == 1 && runs[0].End()*leaf.BlockSize <= r.GetSize() { // there is nothing to join or to pad
		return read(ctx, runs[0])
	}

	return gather(ctx, runs, leaf.BlockSize, func(ctx context.Context, run target.Range, part []byte) error {
		data, err := read(ctx, run)
		copy(part, data)
		return err
	})
}
