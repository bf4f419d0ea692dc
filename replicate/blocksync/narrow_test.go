package blocksync

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
)

// distantNode answers each call after one second of a synctest bubble, whose clock therefore counts
// the sequential calls.
type distantNode struct{ *tableNode }

func (n distantNode) Invoke(ctx context.Context, method string, request, reply any, _ ...grpc.CallOption) error {
	time.Sleep(time.Second)
	return n.tableNode.Invoke(ctx, method, request, reply)
}

// A restore or a failback fetches nothing until its first batch is compared.
func TestBatchIsComparedInFewRoundTrips(t *testing.T) {
	node := &tableNode{index: filledTable(t, sumBlocks)}
	blocks, empty := sequence(0, sumBlocks), make(table, sumBlocks)

	// The shared compressors must not be created within a bubble.
	if _, _, err := node.source().differing(t.Context(), blocks[:compareBlocks], empty[:compareBlocks]); err != nil {
		t.Fatal(err)
	}

	synctest.Test(t, func(t *testing.T) {
		source := SourceAt(distantNode{node}, ident.Point{}, chain.VolumeState{Size: node.index.size()}, nil)
		began := time.Now()
		data, _, err := source.differing(t.Context(), blocks, empty)
		if err != nil || !slices.Equal(data, blocks) {
			t.Fatalf("%d of %d blocks differ: %v", len(data), len(blocks), err)
		}

		// A few short hashes are equal by chance, and cost a call each.
		if calls := time.Since(began) / time.Second; calls > 10 {
			t.Errorf("%d requests took %d sequential calls", sumBlocks/compareBlocks, calls)
		}
	})
}

// slowNodeBlocks is the number of blocks that a slowNode reads within its time limit.
const slowNodeBlocks = 16 << 20 / leaf.BlockSize

// slowNode reaches its time limit if a request for sums covers more than slowNodeBlocks.
type slowNode struct {
	*tableNode
	summed int64 // blocks
}

func (n *slowNode) Invoke(ctx context.Context, method string, request, reply any, _ ...grpc.CallOption) error {
	if r, ok := request.(*rpc.SumBlocksRequest); ok {
		runs, err := decodeRuns(r.GetBlocks(), slowNodeBlocks)
		if err != nil {
			return fmt.Errorf("the request covers more than %d blocks: %w", slowNodeBlocks, err)
		}
		n.summed += runs.Len()
	}
	return n.tableNode.Invoke(ctx, method, request, reply)
}

// The node reads the content of all blocks in a confirming request, and has a time limit for that.
func TestConfirmingRequestsAreLimited(t *testing.T) {
	node := &slowNode{tableNode: &tableNode{index: filledTable(t, compareBlocks)}}
	source := SourceAt(node, ident.Point{}, chain.VolumeState{Size: node.index.size()}, nil)
	hash := func(_ context.Context, _ leaf.Scheme, blocks []int64) ([]leaf.Leaf, error) {
		return node.index[blocks[0]:][:len(blocks)], nil
	}

	b := &Batch{Blocks: sequence(0, compareBlocks), Have: node.index}
	if err := source.addCollisions(t.Context(), b, hash); err != nil {
		t.Fatal(err)
	}
	if node.summed != compareBlocks || len(b.Data) > 0 {
		t.Errorf("%d of %d blocks were confirmed, and %d differ", node.summed, compareBlocks, len(b.Data))
	}
}
