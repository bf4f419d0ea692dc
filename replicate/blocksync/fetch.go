package blocksync

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"time"

	"google.golang.org/grpc"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/blockdiff"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
)

// ReadAt fills p with the volume's content at off, including any poison. It returns rpc.ErrDamaged
// for a block that has no good copy.
func (s *Source) ReadAt(ctx context.Context, p []byte, off int64) error {
	if err := target.CheckRange(off, int64(len(p)), s.size); err != nil {
		return err
	}

	buf := newBatchBuffer()
	defer buf.release()

	for blocks := range slices.Chunk(sequence(off/leaf.BlockSize, blockdiff.Blocks(off+int64(len(p)))), readBlocks) {
		data := buf[:len(blocks)*leaf.BlockSize]
		if err := s.ReadBlocks(ctx, data, blocks); err != nil {
			return err
		}
		n := copy(p, data[off%leaf.BlockSize:])
		p, off = p[n:], off+int64(n)
	}

	return nil
}

// RemoteClient is a client for a provider at another site. Its ReadPoint is compressed on the link.
type RemoteClient struct {
	rpc.ProviderClient
	conn grpc.ClientConnInterface
}

// NewProviderClient returns a RemoteClient.
func NewProviderClient(conn grpc.ClientConnInterface) rpc.ProviderClient {
	return RemoteClient{rpc.NewProviderClient(conn), conn}
}

// Source returns a volume of the given size at a point, for reads that no state hash verifies.
func (c RemoteClient) Source(point *rpc.Point, volume ident.VolumeID, size int64) *Source {
	return &Source{conn: c.conn, point: point, volume: volume, size: size, coding: compressed}
}

// ReadPoint implements rpc.ProviderClient.
func (c RemoteClient) ReadPoint(ctx context.Context, r *rpc.ReadPointRequest, _ ...grpc.CallOption) (*rpc.ReadPointReply, error) {
	id, err := rpc.ToUUID(r.GetVolume())
	if err != nil {
		return nil, err
	}

	// The size of the volume is unknown, but only has to cover the read.
	s := c.Source(r.GetPoint(), ident.VolumeID{UUID: id}, r.GetOffset()+int64(r.GetLength()))
	data := make([]byte, r.GetLength())
	return &rpc.ReadPointReply{Data: data}, s.ReadAt(ctx, data, r.GetOffset())
}

// pieces yields the byte ranges of some blocks of a volume, split at the multiples of
// blockdiff.RunBytesMax. Each comes with its offset in a buffer that holds the blocks one after
// another.
func pieces(blocks []int64, size int64) iter.Seq2[int64, target.Range] {
	return func(yield func(int64, target.Range) bool) {
		start := 0
		for i, b := range blocks {
			if i+1 < len(blocks) && blocks[i+1] == b+1 && (b+1)*leaf.BlockSize%blockdiff.RunBytesMax != 0 {
				continue
			}
			if !yield(int64(start)*leaf.BlockSize, bytesOf(target.Range{Off: blocks[start], Len: int64(i + 1 - start)}, size)) {
				return
			}
			start = i + 1
		}
	}
}

// sizeOf returns the bytes in some blocks of a volume, whose last block may be short.
func sizeOf(blocks []int64, size int64) (n int64) {
	for _, b := range blocks {
		n += min(leaf.BlockSize, size-b*leaf.BlockSize)
	}
	return n
}

// ReadBlocks implements readahead.Source. It fetches only the blocks that the source's local content
// lacks.
func (s *Source) ReadBlocks(ctx context.Context, data []byte, blocks []int64) error {
	if s.near == nil {
		return s.fetch(ctx, data, blocks)
	}

	clear(data)
	for at, x := range pieces(blocks, s.size) {
		_ = s.near.ReadAt(data[at:][:x.Len], x.Off) // the hashes show what is usable
	}

	if leaf.IsZero(data) {
		return s.fetch(ctx, data, blocks)
	}

	place := func(b int64) []byte {
		i, _ := slices.BinarySearch(blocks, b)
		return blockdiff.Block(data, i)
	}

	missing, zero, err := s.differingContent(ctx, blocks, place)
	if err != nil {
		return err
	}

	fetched := make([]byte, len(missing)*leaf.BlockSize)
	if err := s.fetch(ctx, fetched, missing); err != nil {
		return err
	}

	s.reused.Add(sizeOf(blocks, s.size) - sizeOf(missing, s.size))
	for i, b := range missing {
		copy(place(b), blockdiff.Block(fetched, i))
	}

	for _, b := range zero {
		clear(place(b))
	}

	return nil
}

// differingContent is like differing for blocks whose local content is in memory.
func (s *Source) differingContent(ctx context.Context, blocks []int64, content func(block int64) []byte) (data, zero []int64, err error) {
	hash := func(_ context.Context, scheme leaf.Scheme, blocks []int64) ([]leaf.Leaf, error) {
		leaves := make([]leaf.Leaf, len(blocks))
		for i, block := range blocks {
			leaves[i] = scheme.Of(block, content(block))
		}
		return leaves, nil
	}

	b := &Batch{Blocks: blocks}
	b.Have, _ = hash(ctx, s.scheme, blocks)
	if b.Data, b.Zero, err = s.differing(ctx, blocks, b.Have); err != nil {
		return nil, nil, err
	}

	err = s.addCollisions(ctx, b, hash)
	return b.Data, b.Zero, err
}

// fetch fills data with blocks from the provider.
func (s *Source) fetch(ctx context.Context, data []byte, blocks []int64) error {
	if s.coding == uncompressed {
		return s.fetchUncompressed(ctx, data, blocks)
	}

	for done := 0; done < len(blocks); {
		part := blocks[done:min(len(blocks), done+blocksPerRead(s.conn))]
		into := data[done*leaf.BlockSize:][:len(part)*leaf.BlockSize]
		if err := s.fetchInto(ctx, into, part, s.coding == adaptive && s.bottleneck.isProcessor()); err != nil {
			return err
		}
		done += len(part)
	}
	return nil
}

func (s *Source) fetchUncompressed(ctx context.Context, data []byte, blocks []int64) error {
	node := Server{Points: remotePoints{rpc.NewProviderClient(s.conn)}}
	request := &rpc.ReadBlocksRequest{Point: s.point, Volume: s.volume.UUID[:], Size: s.size}
	content, err := node.readRuns(ctx, request, runsOf(blocks))
	if err != nil {
		return err
	}

	copy(data, content)
	s.fetched.Add(sizeOf(blocks, s.size))
	s.received.Add(int64(len(content)))
	return nil
}

// blocksPerRead returns readBlocks, or fewer while a bandwidth limit applies to conn.
func blocksPerRead(conn grpc.ClientConnInterface) int {
	if c, ok := underlying(conn).(*rpc.Client); ok {
		return cmp.Or(int(c.ReadBytesMax()/leaf.BlockSize), readBlocks)
	}
	return readBlocks
}

func (s *Source) fetchInto(ctx context.Context, data []byte, blocks []int64, fast bool) error {
	request := &rpc.ReadBlocksRequest{
		Point:  s.point,
		Volume: s.volume.UUID[:],
		Blocks: encodeRuns(runsOf(blocks)),
		Size:   s.size,
		Fast:   fast,
	}

	began := time.Now()
	reply, err := rpc.NewBlocksClient(s.conn).ReadBlocks(ctx, request, rpc.ReplyBytes{Max: int64(len(data))})
	if err != nil {
		return err
	}

	s.bottleneck.observe(reply, len(blocks), time.Since(began))
	s.fetched.Add(sizeOf(blocks, s.size))
	s.received.Add(int64(len(reply.GetData()) + len(reply.GetFrames())))

	if err := decodeReply(data, reply); err == nil || !fast {
		return err
	}

	// The node has not decoded the frames. When it does, it finds the damage and looks for another
	// copy.
	return s.fetchInto(ctx, data, blocks, false)
}
