package replicate

import (
	"context"
	"errors"
	"fmt"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/blockdiff"
	"github.com/weirstor/weir/replicate/blocksync"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/codec"
)

var (
	errNotStaged = errors.New("a changed block is not in the staging volume")
	errNotListed = errors.New("a changed block is not among those that the round is known to have written")
)

// packPublished starts sending the current epoch, which ends a round of which parts are staged.
func (s *Shipper) packPublished(ctx context.Context, term uint64, ledger intercept.Ledger) error {
	h, group := s.current, s.opt.Group
	c, copier, err := s.publish(ctx, ledger, true)
	if errors.Is(err, errNotListed) {
		c, copier, err = s.publish(ctx, ledger, false)
	}

	if errors.Is(err, errNotStaged) {
		return s.packUnstaged(ctx, term, ledger)
	} else if err != nil {
		return err
	}

	k := &packing{
		out:    newOutbox(ctx, s.opt.Provider, group.ID(), term, nil, s.share),
		cancel: func() {},
		done:   make(chan struct{}),
		commit: c,
	}

	k.out.end = h.epoch.End()
	h.packing, h.accept = k, func() {}
	s.stages.Begin(0, 0, s.opt.Carried)
	for _, p := range copier.Packs() {
		c.Packs = append(c.Packs, p.Ref)
		if k.err == nil {
			k.err = k.out.put(p)
		}
	}

	close(k.done)
	return nil
}

// publish encodes the current epoch as copies from the staging volumes. With listed, it asks the
// provider only about the blocks that the round has written, where those are known.
func (s *Shipper) publish(ctx context.Context, ledger intercept.Ledger, listed bool) (*chain.Commit, *codec.Copier, error) {
	epoch, copier := s.current.epoch, codec.NewCopier()
	c := newCommit(epoch, s.opt.Group.ID(), s.opt.Group.Timeline(), ledger.Committed)
	for _, v := range s.currentVolumes() {
		comparison := blocksync.Comparison{Local: s.localOf(&v), Fetch: true}
		if listed {
			comparison.Only = s.writtenInRound(ledger.Committed, &v)
		}

		state, err := s.copyStaged(ctx, copier, &v, comparison, ledger.States[v.ID])
		if err == nil && comparison.Only != nil {
			err = checkListed(ctx, v.ID, comparison.Local, state)
		}
		if err != nil {
			return nil, nil, fmt.Errorf("volume %s: completing a staged round: %w", v.Name, err)
		}

		c.Volumes = append(c.Volumes, chain.VolumeState{
			Volume:    v.ID,
			Name:      v.Name,
			Size:      v.Size,
			BlockSize: v.BlockSize,
			State:     state,
			Scheme:    v.Scheme,
		})
	}

	return c, copier, nil
}

// writtenInRound returns the blocks of v that are staged at head or written after it, or nil if a
// restart has lost that list.
func (s *Shipper) writtenInRound(head ident.Point, v *intercept.EpochVolume) *roaring64.Bitmap {
	held, ok := s.lastPart.heldAt(head, s.headVolumes, v.ID)
	if !ok {
		return nil
	}
	written := held.Clone()
	for _, block := range blocksOf(v.Extents, v.Size, false) {
		written.Add(uint64(block))
	}
	return written
}

// checkListed returns errNotListed unless all leaves of a volume add up to the state hash want.
func checkListed(ctx context.Context, id ident.VolumeID, local blocksync.Local, want leaf.State) error {
	const step = 1 << 14
	var state leaf.State
	for off := local.DataFrom(0, local.Size); off < local.Size; {
		first := off / leaf.BlockSize
		leaves, err := local.Leaves(ctx, first, min(step, blockdiff.Blocks(local.Size)-first))
		if err != nil {
			return err
		}
		for i, l := range leaves {
			state = state.Replace(id, uint64(first)+uint64(i), 0, l)
		}
		off = local.DataFrom(min((first+step)*leaf.BlockSize, local.Size), local.Size)
	}

	if state != want {
		return errNotListed
	}
	return nil
}

// copyStaged adds the blocks in which a volume differs from the provider's to copier. It takes the
// volume's old state hash, and returns the new one.
func (s *Shipper) copyStaged(ctx context.Context, copier *codec.Copier, v *intercept.EpochVolume, c blocksync.Comparison, state leaf.State) (leaf.State, error) {
	id, copied := v.ID, roaring64.New()
	err := s.headView(ctx, id, v.Scheme).source().WithTimeout(resyncCallTimeout).Scan(ctx, c, func(b *blocksync.Batch) error {
		for from, to := range b.Runs() {
			for at, after := range blockdiff.Runs(b.Have[from:to], b.Want[from:to]) {
				first, before := uint64(b.Blocks[from+at]), b.Want[from+at:]
				off := int64(first) * leaf.BlockSize
				copier.Add(id, id.Staging(), off, min(int64(len(after))*leaf.BlockSize, c.Size-off), before, after)
				for i := range after {
					state = state.Replace(id, first+uint64(i), before[i], after[i])
				}
				if after[0] != 0 {
					copied.AddRange(first, first+uint64(len(after)))
				}
			}
		}

		return nil
	})
	if err != nil || copied.IsEmpty() {
		return state, err
	}
	return state, checkStaged(ctx, s.headView(ctx, id.Staging(), v.Scheme), blocksync.Comparison{Local: c.Local, Only: copied})
}

// checkStaged returns errNotStaged unless the staging volume has the gateway's content in the
// blocks of c.
func checkStaged(ctx context.Context, staging *PointView, c blocksync.Comparison) error {
	if staging.size != c.Size {
		return errNotStaged
	}
	return staging.source().WithTimeout(resyncCallTimeout).Scan(ctx, c, func(b *blocksync.Batch) error {
		if len(b.Data)+len(b.Zero) > 0 {
			return errNotStaged
		}
		return nil
	})
}
