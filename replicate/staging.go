package replicate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/blockdiff"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/signature"
)

// A gateway without a local copy cannot hold a large round until it is complete. It stages the round instead: each part is committed to
// hidden staging volumes, in a point whose real volumes and time are those of the previous round. The epoch that ends the round
// publishes it: its packs copy the blocks from the staging volumes, and its commit deletes those. Which blocks to copy follows from the
// leaves of both sides, so a restart needs no record of the stages.

// scrambleSample is the number of staged blocks for which one signature is fetched, for the ransomware alert.
const scrambleSample = 8

// headView returns a volume at the last committed point. Its size is 0 if the point lacks the volume.
func (s *Shipper) headView(ctx context.Context, id ident.VolumeID) *PointView {
	v := &PointView{ctx: ctx, content: s.opt.Content, point: s.opt.Group.Ledger().Committed, volume: id}
	for _, there := range s.headVolumes {
		if there.Volume == id {
			v.size = there.Size
		}
	}
	return v
}

// packStaged starts packaging the current epoch, which ends inside a round, into the staging volumes.
func (s *Shipper) packStaged(ctx context.Context, term uint64, ledger intercept.Ledger) error {
	h := s.current
	if s.overwriting != nil || s.resync.stuck() != nil || len(h.epoch.Volumes()) == 0 {
		return fmt.Errorf("%w, because nothing can be staged on the provider's newest point", errNeedsRound)
	}
	at, err := s.stagedTime(ctx)
	if err != nil {
		return err
	}
	volumes := slices.Clone(h.epoch.Volumes())
	for i := range volumes {
		v := &volumes[i]
		v.Extents = slices.DeleteFunc(slices.Clone(v.Extents), func(x intercept.Extent) bool { return x.Zero })
		old := newPartialOld(s.headView(ctx, v.ID.Staging()), nil, v.New)
		s.sampleCompressible(old, s.headView(ctx, v.ID), v.Extents)
		v.ID, v.Name, v.Partial, v.Old = v.ID.Staging(), ident.IncomingPrefix+v.Name, true, old
	}
	p, head := s.separatePackager(s.share), s.headVolumes
	p.amend = func(c *chain.Commit) {
		c.Time = at.UnixNano()
		p.addUnchanged(c, head)
	}
	// The ledger lacks the staging volumes that another gateway has left.
	s.pack(ctx, h, p, term, volumes, ledger.Committed, statesOf(&chain.Commit{Volumes: head}))
	return nil
}

// stagedTime returns the time for a staged point, which must not present the previous round as newer than it is.
func (s *Shipper) stagedTime(ctx context.Context) (time.Time, error) {
	at := s.current.epoch.SealedAt()
	if p, ok := s.opt.Provider.(headReader); ok {
		if head, err := p.Head(ctx, s.opt.Group.ID()); err != nil || at.IsZero() || head.Time.Before(at) {
			return head.Time, err
		}
	}
	return at, nil
}

// sampleCompressible records in o which of the blocks that the extents replace in real were compressible. Without an answer, all were.
func (s *Shipper) sampleCompressible(o *partialOld, real *PointView, extents []intercept.Extent) {
	blocks := blocksOf(extents, real.size, false)
	var samples []int64
	for group := range slices.Chunk(blocks, scrambleSample) {
		samples = append(samples, group[0])
	}
	signatures, err := s.blockHashes(real, samples, false)
	for i, block := range blocks {
		if err != nil || (*signature.Signature)(signatures[i/scrambleSample*signature.Bytes:]).Compressible() {
			o.compressible[block] = true
		}
	}
}

// addUnchanged adds the real volumes of head to a commit of staging volumes, and moves the statistics to them.
func (p *packager) addUnchanged(c *chain.Commit, head []chain.VolumeState) {
	real := slices.DeleteFunc(slices.Clone(head), func(v chain.VolumeState) bool { return v.Volume.IsStaging() })
	for i := range real {
		id := real[i].Volume
		real[i].Counts, p.encodings[id], p.scrambled[id] = codec.ClassCounts{}, p.encodings[id.Staging()], p.scrambled[id.Staging()]
		if k := slices.Index(c.VolumeIDs(), id.Staging()); k >= 0 {
			real[i].Counts, c.Volumes[k].Counts = c.Volumes[k].Counts, codec.ClassCounts{}
		}
	}
	c.Volumes = append(real, c.Volumes...)
}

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
		have, err := s.blockHashes(staging, blocks, true)
		if err == nil && !slices.Equal(blockdiff.Decode(have), want) {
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

// packUnstaged gives up the staging volumes, and starts packaging all differences from the provider's real volumes.
func (s *Shipper) packUnstaged(ctx context.Context, term uint64, ledger intercept.Ledger) (err error) {
	volumes := slices.Clone(s.current.epoch.Volumes())
	for i := range volumes {
		v := &volumes[i]
		real := s.headView(ctx, v.ID)
		if v.Extents, _, err = s.differences(ctx, s.opt.Content, real.point, v, real.size); err != nil {
			return fmt.Errorf("volume %s: comparing with %s: %w", v.Name, real.point, err)
		}
		v.Old = newPartialOld(real, nil, v.New)
	}
	s.pack(ctx, s.current, s.packager, term, volumes, ledger.Committed, ledger.States)
	return nil
}
