package blockref

import (
	"context"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
)

// Seeds are the disk images that were carried to a node. A gateway references their blocks in the
// same way as those in the node's store. The methods are safe for concurrent use.
type Seeds interface {
	// Empty reports whether there is no seed.
	Empty() bool
	// Find returns the seed that has the most leaves of q at their blocks, and the indexes of those
	// leaves.
	Find(ctx context.Context, q SeedQuery) (seed uint64, hits []int)
	// Read fills p with whole blocks of a seed that the gateway may use.
	Read(ctx context.Context, gateway string, seed, first uint64, p []byte) error
}

// SeedQuery describes blocks that a gateway is about to send.
type SeedQuery struct {
	Gateway string
	Volume  ident.VolumeID
	Blocks  []uint64    // ascending
	Leaves  []leaf.Leaf // one for each block
	Scheme  leaf.Scheme // of Leaves
}
