package replicate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/blockdiff"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/codec"
)

var errNotStaged = errors.New("a changed block is not in the staging volume")

// packPublished starts sending the current epoch, which ends a round of which parts are staged.
func (s *Shipper) packPublished(ctx context.Context, term uint64, ledger intercept.Ledger) error {
	h, group, copier := s.current, s.opt.Group, codec.NewCopier()
	c := newCommit(h.epoch, group.ID(), group.Timeline(), ledger.Committed)
	for _, v := range h.epoch.Volumes() {
		state, err := s.copyStaged(ctx, copier, &v, ledger.States[v.ID])
		if errors.Is(err, errNotStaged) {
			return s.packUnstaged(ctx, term, ledger)
		} else if err != nil {
			return fmt.Errorf("volume %s: completing a staged round: %w", v.Name, err)
		}
		c.Volumes = append(c.Volumes, chain.VolumeState{Volume: v.ID, Name: v.Name, Size: v.Size, BlockSize: v.BlockSize, State: state})
	}
	k := &packing{out: newOutbox(ctx, s.opt.Provider, group.ID(), term, nil, s.share), cancel: func() {}, done: make(chan struct{}), commit: c}
	h.packing, h.accept = k, func() {}
	s.stages.Begin(0, 0, s.opt.Carried)
	for _, p := range copier.Packs() {
		c.Packs, k.err = append(c.Packs, p.Ref), cmp.Or(k.err, k.out.put(p))
	}
	close(k.done)
	return nil
}

// copyStaged adds the blocks in which v differs from the provider's volume to copier. It takes the volume's old state hash, and returns
// the new one.
func (s *Shipper) copyStaged(ctx context.Context, copier *codec.Copier, v *intercept.EpochVolume, state leaf.State) (leaf.State, error) {
	real, staging := s.headView(ctx, v.ID), s.headView(ctx, v.ID.Staging())
	visit := func(first int64, before, after []leaf.Leaf) error {
		var blocks []int64
		var want []leaf.Leaf
		for at, run := range blockdiff.Runs(after, before) {
			off := (first + at) * leaf.BlockSize
			copier.Add(v.ID, staging.volume, off, min(int64(len(run))*leaf.BlockSize, v.Size-off), before[at:], run)
			for i := at; i < at+int64(len(run)); i++ {
				state = state.Replace(v.ID, uint64(first+i), before[i], after[i])
				if after[i] != 0 {
					blocks, want = append(blocks, first+i), append(want, after[i])
				}
			}
		}
		if len(blocks) > 0 && staging.size != v.Size {
			return errNotStaged
		}
		have, err := s.blockLeaves(staging, blocks)
		if err == nil && !slices.Equal(have, want) {
			return errNotStaged
		}
		return err
	}
	comparison := blockdiff.Comparison{Other: s.leavesOf(v), BatchBlocks: leavesAtOnce, Visit: visit,
		Point: func(ctx context.Context, first, count int64) ([]leaf.Leaf, error) {
			ctx, cancel := context.WithTimeout(ctx, resyncCallTimeout) // a new session notices if no node can ingest the point
			defer cancel()
			return real.Leaves()(ctx, first, count)
		},
		Skip: func(off, end int64) int64 { return real.holeBlocks(off, v.New.(codec.Sparse).DataFrom(off, end)) }}
	err := comparison.Run(ctx, 0, v.Size)
	return state, err
}
