package blocksync

import (
	"context"
	"encoding/binary"
	"errors"
	"iter"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/blockdiff"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/ranges"
)

// The lengths of the spans whose sums are compared, from coarse to fine. A difference costs at most
// 16 sums at each level. A provider that reads its data does so again at each level, so its first
// spans are short.
var (
	storedSpans  = []int{1 << 14, 1 << 10, spanBlocks}
	readingSpans = []int{256, 16}
)

// candidates are blocks that may differ from the point, with their local leaves.
type candidates struct {
	blocks []int64
	have   []leaf.Leaf
}

func (c *candidates) add(block int64, have leaf.Leaf) {
	c.blocks = append(c.blocks, block)
	c.have = append(c.have, have)
}

// chunks yields the candidates n at a time, with the number of each chunk.
func (c candidates) chunks(n int) iter.Seq2[int, candidates] {
	return func(yield func(int, candidates) bool) {
		for at := 0; at < len(c.blocks); at += n {
			end := min(at+n, len(c.blocks))
			if !yield(at/n, candidates{c.blocks[at:end], c.have[at:end]}) {
				return
			}
		}
	}
}

// unlike returns the blocks whose leaves are not want, divided by whether want is zero.
func (c candidates) unlike(want []leaf.Leaf) (data, zero []int64) {
	for i, l := range want {
		switch l {
		case c.have[i]:
		case 0:
			zero = append(zero, c.blocks[i])
		default:
			data = append(data, c.blocks[i])
		}
	}
	return data, zero
}

// without drops the spans of n blocks that have the given sums.
func (c candidates) without(sums []leaf.Leaf, n int) (rest candidates) {
	for i, part := range c.chunks(n) {
		if sumOf(part.have, 0) != uint64(sums[i]) {
			rest.blocks, rest.have = append(rest.blocks, part.blocks...), append(rest.have, part.have...)
		}
	}
	return rest
}

// narrow drops the candidates that sums show to be equal. It takes at most one round trip for each
// of the spans.
func (s *Source) narrow(ctx context.Context, c candidates, mode Mode, spans []int) (candidates, error) {
	for _, n := range spans {
		if len(c.blocks) <= n { // the next level is as cheap as a request
			continue
		}

		reply, err := rpc.NewBlocksClient(s.conn).SumBlocks(ctx, s.sumRequest(c.blocks, mode, n))
		if err != nil {
			return c, err
		}

		sums, err := expand(reply.GetSums(), (len(c.blocks)+n-1)/n*8)
		if err != nil {
			return c, err
		}

		c = c.without(blockdiff.Decode(sums), n)
	}

	return c, nil
}

func (s *Source) sumRequest(blocks []int64, mode Mode, span int) *rpc.SumBlocksRequest {
	return &rpc.SumBlocksRequest{
		Point:  s.point,
		Volume: s.volume.UUID[:],
		Blocks: encodeRuns(runsOf(blocks)),
		Span:   uint32(span),
		Mode:   uint32(mode),
		Scheme: rpc.FromScheme(s.scheme),
	}
}

// differing returns those of the blocks whose stored leaves at the point are not have, divided by
// their content at the point.
func (s *Source) differing(ctx context.Context, blocks []int64, have []leaf.Leaf) (data, zero []int64, err error) {
	c := candidates{blocks, have}
	if !blockdiff.AllZero(have) { // the short hashes of an empty disk compress to less than any sums
		if c, err = s.narrow(ctx, c, Stored, storedSpans); err != nil {
			return nil, nil, err
		}
	}

	requests := (len(c.blocks) + compareBlocks - 1) / compareBlocks
	dataOf, zeroOf := make([][]int64, requests), make([][]int64, requests)
	comparing, ctx := errgroup.WithContext(ctx)
	comparing.SetLimit(comparisonsInFlight)
	for i, request := range c.chunks(compareBlocks) {
		comparing.Go(func() (err error) {
			dataOf[i], zeroOf[i], err = s.differingByShortHashes(ctx, request)
			return err
		})
	}

	if err := comparing.Wait(); err != nil {
		return nil, nil, err
	}
	return slices.Concat(dataOf...), slices.Concat(zeroOf...), nil
}

// comparisonsInFlight is how many requests of one batch share a round trip. The transfer of a batch
// cannot begin before all of them are answered.
const comparisonsInFlight = 8

// differingByShortHashes is differing for the candidates of one request.
func (s *Source) differingByShortHashes(ctx context.Context, c candidates) (data, zero []int64, _ error) {
	spans, err := s.spans(ctx, c.blocks, c.have)
	if err != nil {
		return nil, nil, err
	}

	for i, part := range c.chunks(spanBlocks) {
		d, z := spans[i].marked(part.blocks)
		if sumOf(part.have, spans[i].differs) != spans[i].sum { // two short hashes are equal by chance
			want, err := s.fetchLeaves(ctx, part.blocks, Stored)
			if err != nil {
				return nil, nil, err
			}
			d, z = part.unlike(want)
		}
		data, zero = append(data, d...), append(zero, z...)
	}

	return data, zero, nil
}

// differingByReading is differing for the modes in which the provider reads its data.
func (s *Source) differingByReading(ctx context.Context, c candidates, mode Mode) (data, zero []int64, err error) {
	if c, err = s.narrow(ctx, c, mode, readingSpans); err != nil {
		return nil, nil, err
	}
	want, err := s.fetchLeaves(ctx, c.blocks, mode)
	data, zero = c.unlike(want)
	return data, zero, err
}

// differingAroundDamage compares in small parts, and counts all blocks of a part as different if
// the provider cannot read it.
func (s *Source) differingAroundDamage(ctx context.Context, c candidates) (data, zero []int64, _ error) {
	for _, part := range c.chunks(readBlocks) {
		d, z, err := s.differingByReading(ctx, part, Computed)
		if errors.Is(err, rpc.ErrDamaged) {
			d = part.blocks
		} else if err != nil {
			return nil, nil, err
		}
		data, zero = append(data, d...), append(zero, z...)
	}
	return data, zero, nil
}

// wanted returns the stored leaves of c at the point. Unless most are expected to differ, it
// fetches only those that do.
func (s *Source) wanted(ctx context.Context, c candidates, mostDiffer bool) ([]leaf.Leaf, error) {
	if mostDiffer || blockdiff.AllZero(c.have) {
		return s.fetchLeaves(ctx, c.blocks, Stored)
	}

	data, zero, err := s.differing(ctx, c.blocks, c.have)
	if err != nil {
		return nil, err
	}

	fetched, err := s.fetchLeaves(ctx, data, Stored)
	if err != nil {
		return nil, err
	}

	want := slices.Clone(c.have)
	for i, b := range c.blocks {
		if len(data) > 0 && data[0] == b {
			want[i], data, fetched = fetched[0], data[1:], fetched[1:]
		} else if len(zero) > 0 && zero[0] == b {
			want[i], zero = 0, zero[1:]
		}
	}

	return want, nil
}

// fetchLeaves returns the leaves of ascending blocks at the point.
func (s *Source) fetchLeaves(ctx context.Context, blocks []int64, mode Mode) (leaves []leaf.Leaf, _ error) {
	for part := range slices.Chunk(blocks, compareBlocks) {
		reply, err := rpc.NewBlocksClient(s.conn).SumBlocks(ctx, s.sumRequest(part, mode, 1))
		if err != nil {
			return nil, err
		}
		b, err := expand(reply.GetSums(), 8*len(part))
		if err != nil {
			return nil, err
		}
		leaves = append(leaves, blockdiff.Decode(b)...)
	}

	return leaves, nil
}

// spans has the provider compare some blocks with the short hashes of have.
func (s *Source) spans(ctx context.Context, blocks []int64, have []leaf.Leaf) (spans []span, err error) {
	var hashes []byte
	for _, l := range have {
		hashes = binary.LittleEndian.AppendUint16(hashes, shortHash(l))
	}

	request := &rpc.CompareBlocksRequest{
		Point:  s.point,
		Volume: s.volume.UUID[:],
		Blocks: encodeRuns(runsOf(blocks)),
		Hashes: compress(hashes),
		Scheme: rpc.FromScheme(s.scheme),
	}

	reply, err := rpc.NewBlocksClient(s.conn).CompareBlocks(ctx, request)
	if err != nil {
		return nil, err
	}

	b, err := expand(reply.GetSpans(), (len(blocks)+spanBlocks-1)/spanBlocks*spanBytes)
	for x := range slices.Chunk(b, spanBytes) {
		spans = append(spans, span{binary.LittleEndian.Uint64(x), binary.LittleEndian.Uint64(x[8:]), binary.LittleEndian.Uint64(x[16:])})
	}

	return spans, err
}

// Leaves returns the source of the volume's leaves. Blocks beyond its end are zero.
func (s *Source) Leaves() blockdiff.Source {
	return blockdiff.Padded(func(ctx context.Context, first, count int64) ([]leaf.Leaf, error) {
		return s.leaves(ctx, ranges.Set{{Off: first, Len: count}})
	}, s.size)
}

// LeavesIn is like Leaves for any scheme. Where the point has another one, the provider hashes its
// content.
func (s *Source) LeavesIn(scheme leaf.Scheme) blockdiff.Source { return s.in(scheme).Leaves() }

// in returns a source for the leaves of the same volume in a scheme. It has no state hash.
func (s *Source) in(scheme leaf.Scheme) *Source {
	return &Source{conn: s.conn, point: s.point, volume: s.volume, size: s.size, scheme: scheme}
}

func (s *Source) leaves(ctx context.Context, runs ranges.Set) ([]leaf.Leaf, error) {
	return leafReader{remotePoints{rpc.NewProviderClient(s.conn)}, s.point, s.volume.UUID[:], rpc.FromScheme(s.scheme), Stored}.read(ctx, runs)
}
