package replicate

import (
	"context"
	"errors"
	"fmt"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/blockdiff"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/ranges"
)

// errOldLost means that an epoch cannot be encoded as a delta. The next attempt sends its blocks
// whole.
var errOldLost = errors.New("a write has replaced content of which neither the gateway nor the provider has a good copy")

// oldView is the provider's previous point as the old content of an epoch.
type oldView struct{ *PointView }

func (v oldView) ReadAt(p []byte, off int64) error {
	err := v.PointView.ReadAt(p, off)
	if errors.Is(err, rpc.ErrDamaged) {
		return fmt.Errorf("%w: %s", errOldLost, err.Error())
	}
	return err
}

// packWhole starts packaging the current epoch as a resync commit of only the blocks that it has
// changed. That needs the leaves of the previous point, but none of its content.
func (s *Shipper) packWhole(ctx context.Context, term uint64, previous ident.Point, before map[ident.VolumeID]leaf.State) error {
	volumes, states := s.currentVolumes(), map[ident.VolumeID]leaf.State{}
	for i := range volumes {
		v := &volumes[i]
		var err error
		v.Extents, states[v.ID], err = wholeBlocks(ctx, v, (&PointView{ctx, s.opt.Content, previous, v.ID, v.OldSize, v.Scheme}).Leaves(), before[v.ID])
		if err != nil {
			return fmt.Errorf("volume %s: reading the leaves of %s: %w", v.Name, previous, err)
		}
	}

	p := s.separatePackager(s.share)
	p.resync = true
	s.pack(ctx, s.current, p, term, volumes, previous, states)
	return nil
}

// wholeWindow is the number of leaves that wholeBlocks requests at a time.
const wholeWindow = 4096

// wholeBlocks widens the extents of v to whole blocks, and leaves out the discarded blocks that
// were zero already. It removes the old leaves of the resulting blocks from state.
func wholeBlocks(ctx context.Context, v *intercept.EpochVolume, old blockdiff.Source, state leaf.State) (out []intercept.Extent, _ leaf.State, err error) {
	var blocks ranges.Set
	var leaves []leaf.Leaf
	var first, next int64 // the block of leaves[0], and the block after the last one in blocks
	for _, x := range v.Extents {
		for b := max(next, x.Off/leaf.BlockSize); b < blockdiff.Blocks(x.Off+x.Len); b++ {
			if b >= first+int64(len(leaves)) {
				first = b
				if leaves, err = old(ctx, first, wholeWindow); err != nil {
					return nil, state, err
				}
			}
			if was := leaves[b-first]; was != 0 || !x.Zero {
				state, next = state.Replace(v.ID, uint64(b), was, 0), b+1
				blocks.Add(b*leaf.BlockSize, leaf.BlockSize)
			}
		}
	}

	for _, r := range blocks.Within(0, v.Size) {
		out = append(out, intercept.Extent{Off: r.Off, Len: r.Len, Tag: unknownTag})
	}

	return out, state, nil
}
