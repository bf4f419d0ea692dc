package replicate

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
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
