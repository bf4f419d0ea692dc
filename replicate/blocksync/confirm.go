package blocksync

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/rpc"
)

// An unkeyed leaf proves that two blocks differ, but not that they are equal. Before such a block
// is skipped or taken from local content, both sides therefore hash it with a key.

// confirmScheme has a key of this process. The node hashes its content for any key that the point
// lacks, so the cluster's key would save nothing, and a gateway may not know it yet.
var confirmScheme = sync.OnceValue(func() leaf.Scheme { return leaf.NewKey().Scheme() })

// confirmSpans are the spans of a confirmation, in which nearly all blocks are equal.
var confirmSpans = []int{256}

// hashFunc returns the leaves of ascending local blocks. An unreadable block has leaf.Bad.
type hashFunc func(ctx context.Context, scheme leaf.Scheme, blocks []int64) ([]leaf.Leaf, error)

// addCollisions adds those blocks to b.Data that have the point's unkeyed leaf, but other content.
// A block that one side cannot read stays as it is, because the other may have the only copy.
func (s *Source) addCollisions(ctx context.Context, b *Batch, hash hashFunc) error {
	var unproven candidates
	for i, block := range b.Blocks {
		if b.Have[i] != 0 && block >= s.scheme.Boundary && !b.Differs(block) {
			unproven.add(block, b.Have[i])
		}
	}

	var colliding []int64
	for _, part := range unproven.chunks(limitedBlocks) {
		found, err := s.colliding(ctx, part, hash)
		if err != nil {
			return err
		}
		colliding = append(colliding, found...)
	}

	b.Data = append(b.Data, colliding...)
	slices.Sort(b.Data)
	return nil
}

// colliding returns the blocks of c, which has unkeyed leaves, that differ in their keyed ones.
func (s *Source) colliding(ctx context.Context, c candidates, hash hashFunc) ([]int64, error) {
	leaves, err := hash(ctx, confirmScheme(), c.blocks)
	if err != nil {
		return nil, err
	}

	var keyed candidates
	for i, l := range leaves {
		if l != leaf.Bad {
			keyed.add(c.blocks[i], l)
		}
	}

	return s.in(confirmScheme()).unlike(ctx, keyed)
}

// unlike returns the blocks of keyed for which the provider reports another leaf. Blocks that the
// provider cannot read are found by bisection, and left out.
func (s *Source) unlike(ctx context.Context, keyed candidates) (blocks []int64, _ error) {
	var want []leaf.Leaf
	rest, err := s.narrow(ctx, keyed, Stored, confirmSpans)
	if err == nil {
		want, err = s.fetchLeaves(ctx, rest.blocks, Stored)
	}

	for i, l := range want {
		if l != rest.have[i] {
			blocks = append(blocks, rest.blocks[i])
		}
	}

	if !errors.Is(err, rpc.ErrDamaged) {
		return blocks, err
	}
	if len(rest.blocks) == 1 {
		return nil, nil
	}

	for _, half := range rest.chunks((len(rest.blocks) + 1) / 2) {
		found, err := s.unlike(ctx, half)
		if err != nil {
			return nil, err
		}
		blocks = append(blocks, found...)
	}
	return blocks, nil
}
