package blocksync

import (
	"bytes"
	"context"
	"testing"

	"github.com/klauspost/compress/s2"
	"google.golang.org/grpc"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/rpc"
)

//lint:file-ignore SA1019 The stored and transmitted formats use S2, which its library deprecates.

// A reply either fails or sets every byte, so that nothing of a reused buffer remains.
func FuzzDecodeReply(f *testing.F) {
	block := bytes.Repeat([]byte("text"), leaf.BlockSize/4)
	rest := s2.Encode(nil, block)
	for _, x := range []frame{{1, 1, pack.BulkS2, rest}, {0, 1, pack.BulkZstd, compress(block)}, {2, 1, pack.BulkRaw, block},
		{0, 1, pack.BulkRaw, block[1:]}, {0, 1, pack.BulkZstd, compress(append(block, 1))}, {0, 1, 99, block}, {}} {
		f.Add(x.append(nil), rest)
		f.Add(x.append(nil)[:frameHeadBytes], rest)
	}

	f.Fuzz(func(t *testing.T, frames, data []byte) {
		reply := &rpc.ReadBlocksReply{Fast: true, Frames: frames, Data: data}
		a, b := make([]byte, 2*leaf.BlockSize), bytes.Repeat([]byte{1}, 2*leaf.BlockSize)
		if decodeReply(a, reply) == nil && (decodeReply(b, reply) != nil || !bytes.Equal(a, b)) {
			t.Error("the result depends on the buffer")
		}
	})
}

// badFrames is a node with one block, whose stored frame cannot be decoded.
type badFrames struct {
	grpc.ClientConnInterface
	block []byte
}

func (c badFrames) Invoke(_ context.Context, _ string, request, reply any, _ ...grpc.CallOption) error {
	r := reply.(*rpc.ReadBlocksReply)
	if r.Data = compress(c.block); request.(*rpc.ReadBlocksRequest).GetFast() {
		r.Fast, r.Data, r.Frames = true, s2.Encode(nil, nil), frame{0, 1, pack.BulkZstd, c.block}.append(nil)
	}
	return nil
}

func TestBadFrameIsFetchedAgain(t *testing.T) {
	want, got := bytes.Repeat([]byte{1}, leaf.BlockSize), make([]byte, leaf.BlockSize)
	s := &Source{conn: badFrames{block: want}, size: leaf.BlockSize}
	if err := s.fetchInto(t.Context(), got, []int64{0}, true); err != nil || !bytes.Equal(got, want) {
		t.Errorf("the block was not fetched: %v", err)
	}
}
