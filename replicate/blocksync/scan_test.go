package blocksync

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/ranges"
	"github.com/weirstor/weir/tests/testenv"
)

// table is a volume of which only the leaves exist.
type table []leaf.Leaf

func filledTable(t *testing.T, blocks int) table {
	v, rng := make(table, blocks), testenv.Rand(t)
	for i := range v {
		v[i] = leaf.Leaf(rng.Uint64())
	}
	return v
}

func (v table) size() int64 { return int64(len(v))*leaf.BlockSize - 512 }

func (v table) dataFrom(off, end int64) int64 {
	for off < end && v[off/leaf.BlockSize] == 0 {
		off += leaf.BlockSize
	}
	return min(off, end)
}

func (v table) local() Local {
	return Local{
		Size:     v.size(),
		DataFrom: v.dataFrom,
		Leaves:   func(_ context.Context, first, count int64) ([]leaf.Leaf, error) { return v[first:][:count], nil },
	}
}

// tableNode is a connection to a node that serves a table.
type tableNode struct {
	grpc.ClientConnInterface
	Points

	index, data  table      // the stored leaves, and those of the stored data
	damaged      ranges.Set // blocks
	bytes, calls atomic.Int64
}

func (n *tableNode) Leaves(_ context.Context, r *rpc.LeavesRequest) (*rpc.LeavesReply, error) {
	from, b := n.index, make([]byte, 0, 8*r.Count)
	if r.Read && n.damaged.Touches(target.Range{Off: int64(r.First), Len: int64(r.Count)}) {
		return nil, rpc.ErrDamaged
	} else if r.Read || r.Readable {
		from = n.data
	}
	for _, l := range from[r.First:][:r.Count] {
		b = binary.LittleEndian.AppendUint64(b, uint64(l))
	}
	return &rpc.LeavesReply{Leaves: b}, nil
}

func (n *tableNode) Invoke(ctx context.Context, method string, request, reply any, _ ...grpc.CallOption) error {
	var result proto.Message
	err := status.Error(codes.Unimplemented, method)
	switch r := request.(type) {
	case *rpc.SumBlocksRequest:
		result, err = Server{Points: n}.SumBlocks(ctx, r)
	case *rpc.CompareBlocksRequest:
		result, err = Server{Points: n}.CompareBlocks(ctx, r)
	case *rpc.LeavesRequest:
		result, err = n.Leaves(ctx, r)
	case *rpc.PointExtentsRequest:
		hole := &rpc.Extent{
			Offset: r.Offset,
			Length: n.index.dataFrom(r.Offset, r.Offset+r.Length) - r.Offset,
			Kind:   uint32(target.Hole),
		}
		result, err = &rpc.PointExtentsReply{Extents: []*rpc.Extent{hole}}, nil
	}

	if n.calls.Add(1); err == nil {
		n.bytes.Add(int64(proto.Size(request.(proto.Message)) + proto.Size(result)))
		proto.Merge(reply.(proto.Message), result)
	}

	return err
}

func (n *tableNode) source() *Source {
	return SourceAt(n, ident.Point{}, chain.VolumeState{Size: n.index.size()}, nil)
}

// scan returns all batches of a comparison as one.
func (n *tableNode) scan(t *testing.T, c Comparison) (all Batch) {
	t.Helper()
	err := n.source().Scan(t.Context(), c, func(b *Batch) error {
		all.Data, all.Zero = append(all.Data, b.Data...), append(all.Zero, b.Zero...)
		all.Bytes, all.Damage = all.Bytes+b.Bytes, errors.Join(all.Damage, b.Damage)
		for i, block := range b.Blocks {
			if c.Fetch && block < int64(len(n.index)) && b.Want[i] != n.index[block] {
				return fmt.Errorf("block %d has a wrong leaf", block)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

var comparisonKinds = map[string]Comparison{
	"stored":   {},
	"fetched":  {Fetch: true},
	"computed": {Mode: Computed},
	"readable": {Mode: Readable},
}

//weir:extra
func TestScanAgreesWithPlainComparison(t *testing.T) {
	rng, filled := testenv.Rand(t), filledTable(t, sumBlocks+3*compareBlocks)
	some := func(v table) table { v = v[rng.IntN(len(v)):]; return v[:min(len(v), 1<<rng.IntN(17))] }
	for round := range 12 {
		there := slices.Clone(filled[:1+rng.IntN(1<<(6+round))])
		if round == 11 {
			there = slices.Clone(filled)
			clear(there[100 : 2*compareBlocks+200])
		}

		clear(some(there))
		here := slices.Clone(there)
		clear(some(here))
		clear(some(there))
		copy(some(here), filled[1:])

		for range 20 {
			here[rng.IntN(len(here))] ^= 1 << rng.IntN(64) // most keep their short hash
		}

		size := len(there) - rng.IntN(min(len(there), 100)) // the local volume has grown
		clear(there[size:])

		var only *roaring64.Bitmap
		if round%4 == 2 {
			only = roaring64.New()
			for range len(here) / 3 {
				only.Add(rng.Uint64N(uint64(len(here))))
			}
		}

		var data, zero []int64
		for i := range int64(len(here)) {
			switch {
			case here[i] == there[i], only != nil && !only.Contains(uint64(i)):
			case there[i] == 0:
				zero = append(zero, i)
			default:
				data = append(data, i)
			}
		}

		for name, c := range comparisonKinds {
			c.Local, c.Only = here.local(), only
			got := (&tableNode{index: there[:size:size], data: there[:size:size]}).scan(t, c)
			if !slices.Equal(got.Data, data) || !slices.Equal(got.Zero, zero) || only == nil && got.Bytes != here.size() {
				t.Fatalf("round %d, %s: %d and %d blocks differ in %d bytes, want %d and %d in %d",
					round, name, len(got.Data), len(got.Zero), got.Bytes, len(data), len(zero), here.size())
			}
		}
	}
}

//weir:extra
func TestScanTrafficFollowsDifferences(t *testing.T) {
	const differences = 16
	for _, gib := range []int64{1, 4} {
		there := filledTable(t, int(gib)<<18)
		here := slices.Clone(there)
		for i := range differences {
			here[i*len(here)/differences]++
		}

		for name, c := range comparisonKinds {
			equal, changed := &tableNode{index: there, data: there}, &tableNode{index: there, data: there}

			c.Local = there.local()
			equal.scan(t, c)
			c.Local = here.local()
			found := len(changed.scan(t, c).Data)
			base, each, calls := equal.bytes.Load()/gib, (changed.bytes.Load()-equal.bytes.Load())/differences, changed.calls.Load()/gib
			t.Logf("%s, %d GiB: %d bytes and %d calls for each GiB, and %d bytes for each difference", name, gib, base, calls, each)

			if found != differences || each > 512 || base > 16<<10 || c.Mode == Stored && (base > 256 || calls > 5) {
				t.Errorf("%s: that is too much, or %d differences are wrong", name, found)
			}
		}
	}
}

// The node's index equals the local volume, but its data does not.
func TestScanReadsTheProvidersData(t *testing.T) {
	index := filledTable(t, 5000)
	n := &tableNode{index: index, data: slices.Clone(index)}
	n.data[4500]++

	for _, mode := range []Mode{Computed, Readable} {
		if got := n.scan(t, Comparison{Local: index.local(), Mode: mode}); !slices.Equal(got.Data, []int64{4500}) || got.Damage != nil {
			t.Errorf("mode %d: blocks %v differ: %v", mode, got.Data, got.Damage)
		}
	}

	n.damaged.Add(1500, 1)
	if got := n.scan(t, Comparison{Local: index.local(), Mode: Computed}); !slices.Equal(got.Data, append(sequence(1024, 2048), 4500)) || got.Damage == nil {
		t.Errorf("%d blocks differ around damage: %v", len(got.Data), got.Damage)
	}
}

func TestScanStopsAtAnError(t *testing.T) {
	v, visits := filledTable(t, 8*compareBlocks), 0
	err := (&tableNode{index: v, data: v}).source().Scan(t.Context(), Comparison{Local: v.local(), Mode: Computed}, func(*Batch) error {
		visits++
		return target.ErrIO
	})
	if !errors.Is(err, target.ErrIO) || visits != 1 {
		t.Errorf("%d visits: %v", visits, err)
	}
}

func TestSumBlocksIsBounded(t *testing.T) {
	var scattered ranges.Set
	for i := range int64(compareBlocks + 1) {
		scattered.Add(2*i, 1)
	}

	for name, r := range map[string]*rpc.SumBlocksRequest{
		"no span":         {},
		"unknown mode":    {Span: 1, Mode: 3},
		"too many blocks": {Span: 64, Blocks: encodeRuns(ranges.Set{{Len: sumBlocks + 1}})},
		"too much data":   {Span: 64, Blocks: encodeRuns(ranges.Set{{Len: compareBlocks + 1}}), Mode: uint32(Computed)},
		"too many sums":   {Span: 1, Blocks: encodeRuns(ranges.Set{{Len: compareBlocks + 1}})},
		"too many runs":   {Span: 64, Blocks: encodeRuns(scattered)},
	} {
		if _, err := (Server{}).SumBlocks(t.Context(), r); !errors.Is(err, rpc.ErrBadRequest) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
