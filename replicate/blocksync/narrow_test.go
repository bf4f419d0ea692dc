package blocksync

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/chain"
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
