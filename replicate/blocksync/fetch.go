package blocksync

import (
	"context"
	"iter"
	"slices"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/blockdiff"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
)

// ReadAt fills p with the volume's content at off, including any poison. It returns rpc.ErrDamaged for a block that has no good copy.
func (s *Source) ReadAt(ctx context.Context, p []byte, off int64) error {
	if err := target.CheckRange(off, int64(len(p)), s.size); err != nil {
		return err
	}
	for blocks := range slices.Chunk(sequence(off/leaf.BlockSize, blockdiff.Blocks(off+int64(len(p)))), readBlocks) {
		data, err := s.content(ctx, blocks)
		if err != nil {
			return err
		}
		n := copy(p, data[off%leaf.BlockSize:])
		p, off = p[n:], off+int64(n)
	}
	return nil
}

// pieces yields the offset of each run of the blocks, and its part of data, which holds the blocks one after another.
func (s *Source) pieces(blocks []int64, data []byte) iter.Seq2[int64, []byte] {
	return func(yield func(int64, []byte) bool) {
		rest := data
		for _, run := range runsOf(blocks) {
			x := bytesOf(run, s.size)
			if !yield(x.Off, rest[:x.Len]) {
				return
			}
			rest = rest[x.Len:]
		}
	}
}

// content returns at most readBlocks blocks, one after another. It fetches only those that s.near lacks.
func (s *Source) content(ctx context.Context, blocks []int64) ([]byte, error) {
	if s.near == nil {
		return s.fetch(ctx, blocks)
	}
	data := make([]byte, len(blocks)*leaf.BlockSize)
	for off, p := range s.pieces(blocks, data) {
		_ = s.near.ReadAt(p, off) // the hashes show what is usable
	}
	if leaf.IsZero(data) {
		return s.fetch(ctx, blocks)
	}
	missing, zero, err := s.differing(ctx, blocks, appendLeaves(nil, data))
	if err != nil {
		return nil, err
	}
	fetched, err := s.fetch(ctx, missing)
	if err != nil {
		return nil, err
	}
	place := func(b int64) []byte {
		i, _ := slices.BinarySearch(blocks, b)
		return blockdiff.Block(data, i)
	}
	for i, b := range missing {
		copy(place(b), blockdiff.Block(fetched, i))
	}
	for _, b := range zero {
		clear(place(b))
	}
	return data, nil
}

func (s *Source) fetch(ctx context.Context, blocks []int64) ([]byte, error) {
	if len(blocks) == 0 {
		return nil, nil
	}
	request := &rpc.ReadBlocksRequest{Point: s.point, Volume: s.volume.UUID[:], Blocks: encodeRuns(runsOf(blocks)), Size: s.size}
	reply, err := call(ctx, s, request, rpc.BlocksClient.ReadBlocks, Server.ReadBlocks)
	if err != nil {
		return nil, err
	}
	s.received.Add(int64(len(reply.GetData())))
	return expand(reply.GetData(), len(blocks)*leaf.BlockSize)
}
