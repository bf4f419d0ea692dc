package replicate

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/replicate/stages"
)

// shipment is one epoch in flight. Its states are:
//
//	taken ─pack→ packing ─prepare→ put (commit is set) ─commit→ sent ─committed→ done
//
// It returns to taken if packaging or an upload fails, or if the provider reports missing packs.
// During a burst the next shipment is already packing (ahead.go), but it goes no further until it
// becomes the current one.
type shipment struct {
	epoch   *intercept.Epoch
	volumes []intercept.EpochVolume // as they were last packaged
	effort  effort
	packing *packing
	commit  *chain.Commit
	point   ident.Point
	inline  []pack.Pack // packs small enough to be sent with the commit
	sent    bool        // MarkSent has returned, so the epoch's sequence range is fixed
	delta   bool        // the commit has only the writes of the epoch, and builds on the gateway's previous point
	accept  func()      // notifies the encoder of the commit

	lackedPacks bool // the provider has answered a commit with rpc.ErrMissing

	encodings    map[ident.VolumeID]codec.EncodingCounts
	scrambled    map[ident.VolumeID]uint64 // bytes
	deduplicated int64                     // bytes of its packs that were sent only as references
}

// packing tracks the encoding of a shipment and the upload of its packs. Until done is closed, its
// goroutine owns the packager and Shipper.dedup.
type packing struct {
	out    *outbox
	cancel context.CancelFunc
	done   chan struct{}
	commit *chain.Commit // nil if err is set
	err    error
}

// wait waits for the encoding and all uploads, and returns the pack that the outbox held back, if
// any.
func (p *packing) wait() ([]pack.Pack, error) {
	defer p.cancel()
	<-p.done
	inline, err := p.out.wait()
	return inline, cmp.Or(err, p.err)
}

// abandon cancels the packing of h, if any, and waits for it to stop.
func (h *shipment) abandon() {
	if h != nil && h.packing != nil {
		h.packing.cancel()
		_, _ = h.packing.wait() // the error only reports the cancellation
		h.packing = nil
	}
}

// begin makes e the current epoch and locks the encoder until release.
func (s *Shipper) begin(e *intercept.Epoch) {
	s.indexer.memory.touch()
	s.indexer.encoderLock.Lock()
	s.indexer.load()
	s.current = &shipment{epoch: e, effort: s.effortOf(e)}
}

// effortOf chooses the effort for the last of epochs, which must list all epochs in flight.
func (s *Shipper) effortOf(epochs ...*intercept.Epoch) effort {
	return s.pacer.choose(s.pacer.demandOf(s.opt.Group, epochs...))
}

func (s *Shipper) release() {
	s.current = nil
	s.indexer.memory.touch()
	s.indexer.unlock()
}

// drop gives the current epoch back to the write path. If its commit may have been sent, the next
// session finds out whether it took effect.
func (s *Shipper) drop() {
	if s.current == nil {
		return
	}
	s.packager.encoder.Forget()
	if s.current.sent {
		s.opt.Group.MarkUnresolved(s.current.epoch)
	} else {
		s.opt.Group.Requeue(s.current.epoch)
	}
	s.release()
}

// prepare starts packaging the current epoch, unless that has already begun, and waits until its
// packs are uploaded.
func (s *Shipper) prepare(ctx context.Context, term uint64) error {
	h := s.current
	if h.packing == nil {
		if err := s.startPacking(ctx, term); err != nil {
			return err
		}
	}

	if err := s.lookAhead(ctx, term); err != nil {
		return err
	}

	p := h.packing
	inline, err := p.wait()
	h.packing = nil

	if s.enter(stages.Log); err != nil {
		s.resync.oldLost = s.resync.oldLost || errors.Is(err, errOldLost)
		return s.wantMissing(err)
	}

	h.commit, h.point, h.inline, h.sent = p.commit, p.commit.Point(), inline, false
	h.deduplicated = p.out.deduplicated.Load()
	return nil
}

// startPacking chooses how the current epoch relates to the provider's newest point, and starts
// packaging it.
func (s *Shipper) startPacking(ctx context.Context, term uint64) error {
	h, ledger := s.current, s.opt.Group.Ledger()
	h.delta = false
	switch stuck := s.resync.due(); {
	case h.epoch.Staged():
		return s.packStaged(ctx, term, ledger)
	case s.overwriting != nil:
		return s.packOverwrite(ctx, term)
	case stuck != nil:
		return s.packResync(ctx, term, stuck, ledger.Committed)
	case ledger.Staged():
		return s.packPublished(ctx, term, ledger)
	case s.resync.oldLost:
		return s.packWhole(ctx, term, ledger.Committed, ledger.States)
	}

	volumes := s.currentVolumes()
	if h.epoch.Name() == "" { // a cutover holds writes until the nodes have ingested its named point
		s.converter.apply(ctx, volumes, ledger.Committed, ledger.States)
	}

	h.delta = true
	s.pack(ctx, h, s.packager, term, volumes, ledger.Committed, ledger.States)
	return nil
}

// pack starts encoding volumes against the previous point and uploading the packs for h, in the
// background. states holds the state hashes at the previous point.
func (s *Shipper) pack(ctx context.Context, h *shipment, p *packager, term uint64, volumes []intercept.EpochVolume, previous ident.Point,
	states map[ident.VolumeID]leaf.State) {
	group := s.opt.Group
	s.share.setImportant(s.important(volumes))
	p.encoder.SetEffort(h.effort.Effort)
	p.encoder.WriteUpTo(s.format)
	p.dedup = s.startDedup(term, h.epoch, dataBytes(volumes), h.effort.Bulk)

	ctx, cancel := context.WithCancel(ctx)
	k := &packing{
		out:    newOutbox(ctx, s.opt.Provider, group.ID(), term, p.dedup, s.share),
		cancel: cancel,
		done:   make(chan struct{}),
	}

	if s.hasCopy() {
		volumes = s.withFallbacks(k.out.ctx, volumes, previous)
	} else if !p.resync {
		volumes = s.withPartialOld(k.out.ctx, volumes, previous)
	}

	h.volumes = volumes
	k.out.end = h.epoch.End()
	k.out.resuming, h.packing, h.accept = s.resuming, k, p.encoder.Accept
	s.stages.Enter(stages.Packaging)
	s.stages.Begin(hostBytes(h.epoch), h.epoch.ExpectedBytes(), s.opt.Carried)

	sending := s.share.transit.begin(h.epoch.End(), dataBytes(volumes), h == s.ahead)
	group.TrackTransfer(h.epoch, sending.progress)

	progress := s.newResumeLog(h.epoch, previous, term)
	p.encoder.SetResumeLog(progress)
	k.out.stored = func(id pack.ID) {
		sending.packStored(id)
		progress.saveIfDue()
	}

	put := func(made pack.Pack) error {
		sending.packMade(made, p.encoder.Progress())
		s.stages.PackFinished(int64(made.Size), p.encoder.Progress())
		if made.Bytes != nil {
			return k.out.put(made)
		}

		// The provider has the pack from an earlier attempt.
		s.stages.PackSkipped(int64(made.Size))
		sending.packStored(made.ID)
		return nil
	}

	go func() {
		defer close(k.done)
		s.turn.packaging.Store(true)
		defer s.turn.packaging.Store(false)

		k.err = s.learnOld(term, volumes)
		if k.err == nil {
			k.commit, k.err = p.pack(k.out.ctx, h.epoch, volumes, previous, group.ID(), group.Timeline(), states, put)
		}
		h.encodings, h.scrambled = p.encodings, p.scrambled
		s.dedup.record(p.dedup)
		s.stages.Enter(stages.Sending)
	}()
}

// enter records the start of a commit stage. It does nothing while the next epoch is being
// packaged, because that epoch then determines the stage.
func (s *Shipper) enter(stage stages.Stage) {
	if s.ahead == nil {
		s.stages.Apportion(stage)
	}
}

// statesOf returns the state hashes at the point that c makes.
func statesOf(c *chain.Commit) map[ident.VolumeID]leaf.State {
	states := make(map[ident.VolumeID]leaf.State, len(c.Volumes))
	for _, v := range c.Volumes {
		states[v.Volume] = v.State
	}
	return states
}

// commit sends the current epoch's commit and records the outcome in the write path.
func (s *Shipper) commit(ctx context.Context, term uint64) error {
	h := s.current
	if err := s.checkInline(ctx, term); err != nil {
		return err
	}
	s.enter(stages.Log)

	if !h.sent {
		if err := s.opt.Group.MarkSent(h.epoch, h.point); err != nil {
			return fmt.Errorf("making the intent to commit %s durable: %w", h.point, err)
		}
		h.sent = true
	}

	s.enter(stages.Sending)
	if s.opt.BeforeCommit != nil {
		s.opt.BeforeCommit(ctx, term, h.point.End)
	}

	number, err := s.answeredCommit(ctx, term)
	s.enter(stages.Log)

	if errors.Is(err, rpc.ErrMissing) {
		// The commit certainly did not happen. Rebuild the packs. They may differ, so the intent to
		// commit is recorded again too. Only the packs that the nodes lack are sent, unless relying
		// on their answers has already failed for this epoch.
		s.opt.Logger.Warn("the nodes lack packs of a commit; they are sent again", "group", s.opt.GroupName, "err", err)
		s.dropAhead()
		s.resuming = !h.lackedPacks
		h.lackedPacks = true
		h.commit, h.inline = nil, nil
		return s.prepare(ctx, term)
	}

	if err != nil {
		return fmt.Errorf("commit of %s: %w", h.point, err)
	}
	return s.committed(number)
}

// inlineQuery returns the query for the pack that goes with the current commit, or nil if there is
// none that is worth asking for.
func (s *Shipper) inlineQuery(term uint64) spaceQuery {
	inline := s.current.inline
	if len(inline) == 0 || inline[0].Size < rpc.AskFirstBytes {
		return nil
	}
	return spaceQueryFor(s.opt.Provider, s.opt.Group.ID(), term, inline[0].Ref)
}

// checkInline returns an error if the provider would refuse the pack that goes with the
// current commit. Each session would otherwise send that pack again.
func (s *Shipper) checkInline(ctx context.Context, term uint64) error {
	ask := s.inlineQuery(term)
	if ask == nil {
		return nil
	}
	if _, err := s.opt.Pool.full.check(s.share.resends.forUpload(ctx), s.resuming, ask); err != nil {
		return fmt.Errorf("commit of %s: %w", s.current.point, err)
	}
	return nil
}

// answeredCommit sends the current commit and records its timing.
func (s *Shipper) answeredCommit(ctx context.Context, term uint64) (number uint64, err error) {
	send := func(ctx context.Context) (err error) {
		number, err = s.opt.Provider.Commit(ctx, term, s.current.commit, s.current.inline)
		return err
	}

	ctx = context.WithValue(ctx, firstWriteKey{}, s.current.epoch.FirstWrite())
	err = timed(s.share.resends.forUpload(ctx), s.stages, func(ctx context.Context) error {
		if ask := s.inlineQuery(term); ask != nil {
			return s.opt.Pool.full.upload(ctx, ask, send)
		}
		return send(ctx)
	})
	return number, err
}

// committed tells the write path that the current epoch is committed.
func (s *Shipper) committed(number uint64) error {
	h := s.current
	h.accept() // first, so that a caller waiting for the point sees its cost statistics
	if err := s.opt.Group.Committed(h.epoch, h.point, statesOf(h.commit), h.commit.Schemes()); err != nil {
		return fmt.Errorf("recording that %s is committed: %w", h.point, err)
	}

	end := s.stages.End
	if s.ahead != nil {
		end = s.stages.EndEarlier
	}

	measured := end(hostBytes(h.epoch), h.commit.PackBytes()-h.deduplicated)
	s.pacer.committed(h.effort, measured)
	if h.commit.IsResync() {
		s.resynced(h.commit, number)
	}

	if bytes := s.share.resends.committed(h.commit); bytes > 0 {
		s.opt.Logger.Info("data was sent again for a recovery point", "group", s.opt.GroupName, "point", number, "bytes", bytes)
	}

	s.converter.committed(h.epoch, h.delta)
	h.epoch.Release()
	s.headVolumes = h.commit.Volumes
	s.overwriting, s.resuming, s.returned = nil, false, false
	err := s.advanceShipment()
	s.indexer.committed()
	s.mu.Lock()
	s.mu.status.add(h.commit, number, h.deduplicated)
	s.mu.status.DataBytes += committedData(h.epoch, h.commit)
	s.mu.status.addEncodings(h.encodings)
	s.mu.status.addScrambled(h.scrambled)
	s.mu.shown = nil
	s.mu.Unlock()
	return cmp.Or(s.finishAct(), err)
}
