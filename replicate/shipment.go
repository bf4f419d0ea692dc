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

// shipment is one epoch on its way. It goes
//
//	taken ─pack→ packing ─prepare→ put (commit is set) ─commit→ sent ─committed→ done
//
// and back to taken when packaging or a put fails, or the provider misses packs. In a burst the shipment after the current one is packing
// already (ahead.go); it gets no further before it is the current one.
type shipment struct {
	epoch   *intercept.Epoch
	effort  effort
	packing *packing
	commit  *chain.Commit
	point   ident.Point
	inline  []pack.Pack // small enough to travel with the commit
	sent    bool        // MarkSent has returned: the interval is frozen
	accept  func()      // tells the encoder of the commit

	encodings map[ident.VolumeID]codec.EncodingCounts
	scrambled map[ident.VolumeID]uint64 // bytes
}

// packing is the packaging of a shipment and the puts of its packs. Until done is closed, its goroutine owns the packager and the Shipper's
// borrowing.
type packing struct {
	out    *outbox
	cancel context.CancelFunc
	done   chan struct{}
	commit *chain.Commit // nil: err says why
	err    error
}

// wait returns when every put has been answered, with the pack that was kept back.
func (p *packing) wait() ([]pack.Pack, error) {
	defer p.cancel()
	<-p.done
	inline, err := p.out.wait()
	return inline, cmp.Or(err, p.err)
}

// abandon ends the packing of h, if there is one.
func (h *shipment) abandon() {
	if h != nil && h.packing != nil {
		h.packing.cancel()
		_, _ = h.packing.wait() // it says that it was cancelled
		h.packing = nil
	}
}

// begin makes e the epoch that is shipped, until release.
func (s *Shipper) begin(e *intercept.Epoch) {
	s.learner.memory.touch()
	s.learner.using.Lock()
	s.current = &shipment{epoch: e, effort: s.effortOf(e)}
}

// effortOf chooses that of the last of the epochs, which are all that are on their way.
func (s *Shipper) effortOf(epochs ...*intercept.Epoch) effort {
	return s.pacer.choose(dataBytes(epochs[len(epochs)-1].Volumes()), backlog(s.opt.Group, epochs...), s.stages.LimitedBy(stages.Packaging))
}

func (s *Shipper) release() {
	s.current = nil
	s.learner.memory.touch()
	s.learner.unlock()
}

// drop gives the current epoch back to the write path. Whether one is committed whose commit may have been sent is for the next
// session to find out.
func (s *Shipper) drop() {
	if s.current == nil {
		return
	}
	s.packager.encoder.Forget()
	if s.current.sent {
		s.opt.Group.Leave(s.current.epoch)
	} else {
		s.opt.Group.Return(s.current.epoch)
	}
	s.release()
}

// prepare has the current epoch packaged, unless that has begun, and its packs put.
func (s *Shipper) prepare(ctx context.Context, term uint64) error {
	h := s.current
	switch ledger := s.opt.Group.Ledger(); {
	case h.packing != nil:
	case s.over == nil:
		s.pack(ctx, h, s.packager, term, h.epoch.Volumes(), ledger.Committed, ledger.States)
	default:
		if err := s.packOver(ctx, term); err != nil {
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
		return err
	}
	h.commit, h.point, h.inline, h.sent = p.commit, p.commit.Point(), inline, false
	return nil
}

// pack begins to package h, as what volumes say, on top of the previous point, whose state hashes are states, and to put its packs.
func (s *Shipper) pack(ctx context.Context, h *shipment, p *packager, term uint64, volumes []intercept.EpochVolume, previous ident.Point,
	states map[ident.VolumeID]leaf.State) {
	group := s.opt.Group
	p.encoder.SetPace(h.effort.pace, h.effort.beside)
	p.encoder.WriteUpTo(s.format)
	p.loans = s.borrow(term, dataBytes(volumes))
	ctx, cancel := context.WithCancel(ctx)
	k := &packing{out: newOutbox(ctx, s.opt.Provider, group.ID(), term, p.loans, s.share), cancel: cancel, done: make(chan struct{})}
	volumes = s.withStandIns(k.out.ctx, volumes, previous)
	k.out.again, h.packing, h.accept = s.again, k, p.encoder.Accept
	s.stages.Enter(stages.Packaging)
	s.stages.Begin(hostBytes(h.epoch), s.opt.Carried)
	put := func(made pack.Pack) error {
		s.stages.Made(int64(made.Size), p.encoder.Packaged())
		return k.out.put(made)
	}
	go func() {
		defer close(k.done)
		k.commit, k.err = p.pack(k.out.ctx, h.epoch, volumes, previous, group.ID(), group.Timeline(), states, put)
		h.encodings, h.scrambled = p.encodings, p.scrambled
		s.borrowing.learn(p.loans)
		s.stages.Enter(stages.Sending)
	}()
}

// enter begins a stage of the commit. While the next epoch is packaged, that says what replication waits for.
func (s *Shipper) enter(stage stages.Stage) {
	if s.ahead == nil {
		s.stages.Divide(stage)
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
	s.enter(stages.Log)
	if !h.sent {
		if err := s.opt.Group.MarkSent(h.epoch, h.point); err != nil {
			return fmt.Errorf("making the intent to commit %s durable: %w", h.point, err)
		}
		h.sent = true
	}
	s.enter(stages.Sending)
	number, err := s.answeredCommit(ctx, term)
	s.enter(stages.Log)
	if errors.Is(err, rpc.ErrMissing) {
		// Known not to be committed. The packs are made anew; they may differ, so the intent is marked anew too.
		s.dropAhead()
		h.commit, h.inline, s.again = nil, nil, false
		return s.prepare(ctx, term)
	}
	if err != nil {
		return fmt.Errorf("commit of %s: %w", h.point, err)
	}
	return s.committed(number)
}

// answeredCommit sends the current commit and notes what became of the time.
func (s *Shipper) answeredCommit(ctx context.Context, term uint64) (number uint64, err error) {
	err = timed(ctx, s.stages, func(ctx context.Context) (err error) {
		number, err = s.opt.Provider.Commit(ctx, term, s.current.commit, s.current.inline)
		return err
	})
	return number, err
}

// committed tells the write path that the current epoch is committed.
func (s *Shipper) committed(number uint64) error {
	h := s.current
	h.accept() // who waits for the point finds what it cost
	if err := s.opt.Group.Committed(h.epoch, h.point, statesOf(h.commit)); err != nil {
		return fmt.Errorf("recording that %s is committed: %w", h.point, err)
	}
	end := s.stages.End
	if s.ahead != nil {
		end = s.stages.EndEarlier
	}
	s.pacer.committed(h.effort, h.commit.PackBytes(), end(hostBytes(h.epoch), h.commit.PackBytes()))
	h.epoch.Release()
	s.over, s.again, s.returned = nil, false, false
	err := s.goOn()
	s.learner.committed()
	s.mu.Lock()
	s.mu.status.add(h.commit, number)
	s.mu.status.addEncodings(h.encodings)
	s.mu.status.addScrambled(h.scrambled)
	s.mu.shown = nil
	s.mu.Unlock()
	return cmp.Or(s.acted(), err)
}
