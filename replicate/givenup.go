package replicate

import (
	"context"
	"errors"
	"sync"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/blockdiff"
	"github.com/weirstor/weir/replicate/codec"
)

// givenUpOld is the codec.Partial of a volume whose old content the gateway has partly given up.
// Blocks that replace such content are sent whole. It asks for no signatures, because they need
// memory for each block, and the epoch may have terabytes.
type givenUpOld struct {
	*partialOld

	samplesMu sync.Mutex
	samples   map[int64]bool // by region: whether a block that the provider has there is compressible
}

var _ codec.Partial = (*givenUpOld)(nil)

// sampledRegionBlocks is the size of the region for which one block is fetched from the provider.
const sampledRegionBlocks = 4 << 20 / leaf.BlockSize

func newGivenUpOld(remote *PointView, local intercept.LeafView) *givenUpOld {
	return &givenUpOld{partialOld: newPartialOld(remote, local, nil), samples: map[int64]bool{}}
}

// Compressible uses a sample in place of content that was given up, so that a full disk neither
// silences the ransomware alert nor raises it.
func (o *givenUpOld) Compressible(block int64) bool {
	p := make([]byte, leaf.BlockSize)
	if o.ReadAt(p, block*leaf.BlockSize) == nil {
		return codec.Compressible(p)
	}

	region := block / sampledRegionBlocks
	o.samplesMu.Lock()
	compressible, sampled := o.samples[region]
	o.samplesMu.Unlock()

	if sampled {
		return compressible
	}

	compressible = o.fetch(p, block) != nil || codec.Compressible(p)
	o.samplesMu.Lock()
	defer o.samplesMu.Unlock()

	o.samples[region] = compressible
	return compressible
}

// hashedOrStored is like hashed, but returns the stored leaves where content was given up.
func hashedOrStored(hashed, stored blockdiff.Source) blockdiff.Source {
	return func(ctx context.Context, first, count int64) ([]leaf.Leaf, error) {
		leaves, err := hashed(ctx, first, count)
		if errors.Is(err, intercept.ErrGivenUp) {
			return stored(ctx, first, count)
		}
		return leaves, err
	}
}

// abandon gives the current epoch back to the write path, which replaces it with a later one.
// Packaging has failed, so the epoch is not committed.
func (s *Shipper) abandon() {
	s.opt.Logger.Warn("the disk had no space to keep an epoch until it was sent; it is merged with the later writes", "group", s.opt.GroupName)
	s.opt.Group.Abandon(s.current.epoch)
	s.current.sent = false
	s.drop()
}
