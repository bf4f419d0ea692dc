package blocksync_test

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/blocksync"
	"github.com/weirstor/weir/replicate/blocksync/pointtest"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/ranges"
)

//lint:file-ignore SA1019 The stored and transmitted formats use S2, which its library deprecates.

// fastLink is a connection on which every read asks for stored frames.
type fastLink struct {
	*pointtest.Provider
	stored memory
	err    error // after the frames
}

func (l fastLink) Invoke(ctx context.Context, method string, request, reply any, _ ...grpc.CallOption) error {
	r, ok := request.(*rpc.ReadBlocksRequest)
	if !ok {
		return l.Provider.Invoke(ctx, method, request, reply)
	}
	r.Fast = true
	result, err := blocksync.Server{Points: l.Provider, Frames: l.frames}.ReadBlocks(ctx, r)
	proto.Merge(reply.(proto.Message), result)
	return err
}

// frames has frames of every type, with gaps of different lengths.
func (l fastLink) frames(_ *rpc.Point, _ []byte, list ranges.Set, visit func(first, count int, typ uint8, body []byte)) error {
	var data []byte
	for _, run := range list {
		data = append(data, l.stored[run.Off*leaf.BlockSize:min(run.End()*leaf.BlockSize, int64(len(l.stored)))]...)
	}
	encoder := must(zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(64<<10)))
	for i, first := 0, 0; (first+7)*leaf.BlockSize <= len(data); i, first = i+1, first+7+i%4*5 {
		body := data[first*leaf.BlockSize:][:7*leaf.BlockSize]
		visit(first, 7, []uint8{pack.BulkRaw, pack.BulkZstd, pack.BulkS2}[i%3], [][]byte{body, encoder.EncodeAll(body, nil), s2.Encode(nil, body)}[i%3])
	}
	return l.err
}

// counted is a disk that counts the bytes that are asked of it, and cannot read those before lacks.
type counted struct {
	memory
	lacks int64
	read  atomic.Int64
}

func (c *counted) ReadAt(p []byte, off int64) error {
	if c.read.Add(int64(len(p))); off < c.lacks {
		return target.ErrIO
	}
	return c.memory.ReadAt(p, off)
}

// A new disk is never read, but the state hash still detects a wrong frame.
func TestNewDiskFromStoredFrames(t *testing.T) {
	want := random(1, 1<<20+512)
	clear(want[10_000:50_000])
	wrong := slices.Clone(want)
	wrong[0]++

	for name, c := range map[string]struct {
		link fastLink
		want error
	}{
		"good frames":      {fastLink{stored: want}, nil},
		"a wrong frame":    {fastLink{stored: wrong}, blocksync.ErrMismatch},
		"withdrawn frames": {fastLink{stored: wrong, err: rpc.ErrUnknown}, nil},
	} {
		c.link.Provider = &pointtest.Provider{}
		info, disk := c.link.Commit(map[string][]byte{"v": want}), &counted{memory: make(memory, len(want))}
		s := must(blocksync.NewSource(c.link, info.Point, info.Volumes[0], nil))
		_, err := s.Fill(t.Context(), disk, must(s.Compare(t.Context(), memory{}, quiet)), quiet)
		if !errors.Is(err, c.want) || err == nil && !bytes.Equal(disk.memory, want) || disk.read.Load() != 0 {
			t.Errorf("%s: %d bytes were read: %v", name, disk.read.Load(), err)
		}
	}
}

func TestMissingNearContentIsOnlyProbed(t *testing.T) {
	near := &counted{memory: random(1, 6<<20), lacks: 5 << 20}
	s, _ := commit(&pointtest.Provider{}, near.memory, blocksync.Probed(near))
	got := make([]byte, len(near.memory))
	err := s.ReadAt(t.Context(), got, 0)
	if _, reused := s.Totals(); err != nil || !bytes.Equal(got, near.memory) || reused != 1<<20 || near.read.Load() > 2<<20+5*leaf.BlockSize {
		t.Errorf("%d bytes were read, and %d reused: %v", near.read.Load(), reused, err)
	}
}
