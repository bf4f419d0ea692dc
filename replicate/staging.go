package replicate

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/blocksync"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/codec"
)

// A gateway without a local copy cannot hold a large round until it is complete. It stages the
// round instead: each part is committed to hidden staging volumes, in a point whose real volumes
// and time are those of the previous round. The epoch that ends the round publishes it: its packs
// copy the blocks from the staging volumes, and its commit deletes those. Which blocks to copy
// follows from the leaves of both sides, so a restart needs no record of the stages.
//
// A part is encoded like a small round. Its old content is that of the staging volume in the blocks
// that earlier parts have changed, and that of the real volume elsewhere.

// headView returns a volume at the last committed point. Its size is 0 if the point lacks the
// volume.
func (s *Shipper) headView(ctx context.Context, id ident.VolumeID, scheme leaf.Scheme) *PointView {
	v := &PointView{ctx: ctx, content: s.opt.Content, point: s.opt.Group.Ledger().Committed, volume: id, scheme: scheme}
	for _, there := range s.headVolumes {
		if there.Volume == id {
			v.size = there.Size
		}
	}
	return v
}

// packStaged starts packaging the current epoch, which ends inside a round, into the staging
// volumes.
func (s *Shipper) packStaged(ctx context.Context, term uint64, ledger intercept.Ledger) error {
	h := s.current
	if s.overwriting != nil || s.resync.stuck() != nil || len(h.epoch.Volumes()) == 0 {
		return fmt.Errorf("%w, because nothing can be staged on the provider's newest point", errNeedsRound)
	}

	at, err := s.stagedTime(ctx)
	if err != nil {
		return err
	}

	volumes, head := s.currentVolumes(), s.headVolumes
	part := &stagedPart{previous: ledger.Committed, volumes: map[ident.VolumeID]*stagingVolume{}}

	// The ledger lacks the staging volumes that another gateway has left.
	before, states := statesOf(&chain.Commit{Volumes: head}), map[ident.VolumeID]leaf.State{}
	for i := range volumes {
		v := &volumes[i]
		old := s.stagedOld(ctx, v)
		if v.Old, states[v.ID] = old, before[v.ID.Staging()]; old.local != nil {
			part.volumes[v.ID] = old.staging
		}
	}

	p := *s.packager
	p.amend = func(c *chain.Commit) {
		c.Time, c.Volumes = at.UnixNano(), stagedVolumes(head, c.Volumes)
		part.point = c.Point()
	}

	s.lastPart = part
	s.pack(ctx, h, &p, term, volumes, ledger.Committed, states)
	return nil
}

// stagedOld returns the old content of v in a staged part. If the gateway does not know which
// blocks are staged, as after a restart, the provider's leaves show that for the written blocks.
// Discards are then removed from v, because they may be huge.
func (s *Shipper) stagedOld(ctx context.Context, v *intercept.EpochVolume) *partialOld {
	real := s.headView(ctx, v.ID, v.Scheme)
	old := newPartialOld(real, nil, v.New)
	old.staging = &stagingVolume{view: s.headView(ctx, v.ID.Staging(), v.Scheme), held: roaring64.New()}
	if v.Compare {
		s.narrow(ctx, v, real)
	} else if held, ok := s.lastPart.heldAt(real.point, s.headVolumes, v.ID); ok {
		old.local, old.staging.held = v.Old.(intercept.LeafView), held
		return old
	}
	v.Extents = slices.DeleteFunc(slices.Clone(v.Extents), func(x intercept.Extent) bool { return x.Zero })
	return old
}

// stagedTime returns the time for a staged point, which must not present the previous round as
// newer than it is.
func (s *Shipper) stagedTime(ctx context.Context) (time.Time, error) {
	at := s.current.epoch.SealedAt()
	if p, ok := s.opt.Provider.(headReader); ok {
		if head, err := p.Head(ctx, s.opt.Group.ID()); err != nil || at.IsZero() || head.Time.Before(at) {
			return head.Time, err
		}
	}
	return at, nil
}

// stagedVolumes returns the volumes of a staged commit: the real volumes of head with the
// statistics of the packaged ones, and then the packaged ones as staging volumes.
func stagedVolumes(head, packaged []chain.VolumeState) []chain.VolumeState {
	out := slices.DeleteFunc(slices.Clone(head), func(v chain.VolumeState) bool { return v.Volume.IsStaging() })
	for i := range out {
		out[i].Counts = codec.ClassCounts{}
	}

	for _, v := range packaged {
		if i := slices.IndexFunc(out, func(real chain.VolumeState) bool { return real.Volume == v.Volume }); i >= 0 {
			out[i].Counts, v.Counts = v.Counts, codec.ClassCounts{}
		}
		v.Volume, v.Name, v.Partial = v.Volume.Staging(), ident.IncomingPrefix+v.Name, true
		out = append(out, v)
	}

	return out
}

// packUnstaged gives up the staging volumes, and starts packaging all differences from the
// provider's real volumes.
func (s *Shipper) packUnstaged(ctx context.Context, term uint64, ledger intercept.Ledger) (err error) {
	volumes := s.currentVolumes()
	for i := range volumes {
		v := &volumes[i]
		real := s.headView(ctx, v.ID, v.Scheme)
		if v.Extents, _, err = s.differences(ctx, v, real.source().WithTimeout(resyncCallTimeout), blocksync.Stored); err != nil {
			return fmt.Errorf("volume %s: comparing with %s: %w", v.Name, real.point, err)
		}
		v.Old = newPartialOld(real, nil, v.New)
	}
	s.pack(ctx, s.current, s.packager, term, volumes, ledger.Committed, ledger.States)
	return nil
}
