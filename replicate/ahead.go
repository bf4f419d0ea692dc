package replicate

import (
	"context"
	"fmt"
)

// Between the last piece of an epoch and the first of the next lie the puts in flight, two syncs and the commit. In a burst, workers and link
// go on with the next epoch meanwhile. Nothing of it is durable or committed until it is the current one, and whatever keeps the current one from
// becoming the point that it was packaged on gives it back.

// lookAhead takes the epoch after the current one, in a burst, and has it packaged as soon as that one is.
func (s *Shipper) lookAhead(ctx context.Context, term uint64) error {
	h := s.current
	// After a break the encoder learns nothing early: packs that are made anew have to be those that were sent.
	if s.again || s.over != nil || !s.pacer.overlaps(h.effort) || backlog(s.opt.Group, h.epoch) < s.pacer.least {
		return nil
	}
	e, err := s.opt.Group.Ahead(ctx, h.epoch)
	if err != nil {
		return fmt.Errorf("next epoch: %w", err)
	}
	if e == nil {
		return nil
	}
	s.ahead = &shipment{epoch: e}
	<-h.packing.done
	if c := h.packing.commit; c != nil {
		h.accept = s.packager.encoder.Advance()
		s.learner.memory.touch()
		s.learner.fit()
		s.ahead.effort = s.effortOf(h.epoch, e)
		s.pack(ctx, s.ahead, s.packager, term, e.Volumes(), c.Point(), statesOf(c))
	}
	return nil
}

// goOn ends the current shipment, which is committed; the one ahead, if any, is the current one then.
func (s *Shipper) goOn() error {
	if s.ahead == nil {
		s.release()
		return nil
	}
	if err := s.opt.Group.Promote(s.ahead.epoch); err != nil {
		s.dropAhead()
		s.release()
		return fmt.Errorf("next epoch: %w", err)
	}
	s.current, s.ahead = s.ahead, nil
	return nil
}

// dropAhead gives the epoch ahead back to the write path.
func (s *Shipper) dropAhead() {
	if s.ahead != nil {
		s.ahead.abandon()
		s.opt.Group.Return(s.ahead.epoch)
		s.ahead = nil
	}
}
