package signature

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"testing"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/rpc"
)

// repeated is a volume in which all blocks are equal.
type repeated struct {
	Reader
	block []byte
}

func (r repeated) ReadAt(p []byte, _ int64) error {
	copy(p, r.block)
	return nil
}

func (r repeated) ReadPoint(_ context.Context, q *rpc.ReadPointRequest) (*rpc.ReadPointReply, error) {
	return &rpc.ReadPointReply{Data: bytes.Repeat(r.block, int(q.GetLength())/leaf.BlockSize)}, nil
}

// compareWithSample returns the Result for a block that replaces the sample, and the bytes of its
// hashes. With oneStep, it asks for whole signatures.
func compareWithSample(t *testing.T, block []byte, oneStep bool) (Result, int) {
	t.Helper()
	var blocks []int64
	for i := range int64(twoStepsMin) {
		blocks = append(blocks, i+i/3)
	}

	received := 0
	results, err := Comparison{
		New:  repeated{block: block},
		Seed: Seed(nil, leaf.Key{}),
		Ask: func(q *rpc.SignBlocksRequest) ([]byte, error) {
			q.Outline = q.Outline && !oneStep
			q.Size = 1 << 20
			reply, err := Answer(t.Context(), repeated{block: sample()}, q, 2)
			received += len(reply.GetHashes())
			return reply.GetHashes(), err
		},
	}.Run(blocks)
	if err != nil {
		t.Fatal(err)
	}
	return results[len(blocks)-1], received / len(blocks)
}

func TestTwoStepsFindAsMuchAsOne(t *testing.T) {
	block, changed := sample(), uint64(0)
	for g := range BlockGrains {
		block[g*grain+70]++
		changed |= 2 << (g * grainCells)
		got, received := compareWithSample(t, block, false)

		whole, _ := compareWithSample(t, block, true)
		if whole.Differing.count() != g+1 {
			t.Errorf("%d edits: whole signatures yield %+v", g+1, whole)
		}
		if clear(whole.Grains[g+1:]); g < refinedMax {
			whole.Equal = ^changed
		}
		if got != whole || received > Bytes {
			t.Errorf("%d edits: %d bytes yield %+v, want %+v", g+1, received, got, whole)
		}
	}
}

func TestEqualShortHashProvesNothing(t *testing.T) {
	block, want := sample(), shortHash(sample(), 0, Seed(nil, leaf.Key{}))
	for i := uint64(0); i == 0 || shortHash(block, 0, Seed(nil, leaf.Key{})) != want; i++ {
		binary.LittleEndian.PutUint64(block, i)
	}
	if got, _ := compareWithSample(t, block, false); got.Equal&1 != 0 {
		t.Error("a changed cell counts as equal")
	}
}

func TestGrainSetsMustMatchBlocks(t *testing.T) {
	for _, n := range []int{1, 3, 6} {
		q := &rpc.SignBlocksRequest{Runs: []uint64{0, 2}, Size: 1 << 20, Differing: make([]byte, n)}
		if _, err := Answer(t.Context(), repeated{block: sample()}, q, 1); !errors.Is(err, rpc.ErrBadRequest) {
			t.Errorf("%d bytes for two blocks: %v", n, err)
		}
	}
}

func TestSpecifiedDetail(t *testing.T) {
	spec, err := os.ReadFile("../../docs/dev/formats/local-copy.md")
	if want := fmt.Sprintf("%.15x", appendDetail(nil, sample(), 1, 1)); err != nil || !bytes.Contains(spec, []byte(want)) {
		t.Errorf("the specification lacks the example %s: %v", want, err)
	}
}
