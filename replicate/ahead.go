package replicate

import (
	"context"
	"fmt"
)

// After the last piece of an epoch is packaged, the Shipper still waits for the uploads in flight,
// two syncs and the commit. During a burst it uses that time to package and upload the next epoch.
// Nothing about that epoch is recorded durably or committed until it becomes the current one. It is
// returned to the write path if the current epoch fails to become the point that it was packaged
// against.

// lookAhead takes the next epoch during a burst, and starts packaging it as soon as the current
// epoch is packaged.
func (s *Shipper) lookAhead(ctx context.Context, term uint64) error {
	h := s.current
	if h.epoch.InFirstRound() && backlog(s.opt.Group, h.epoch) < s.pacer.least {
		<-h.packing.done // meanwhile the machine is read, so the next epoch may be sealed by then
	}

	// After a broken session the encoder must not advance early, because the rebuilt packs must
	// equal those already sent.
	if s.resuming || s.overwriting != nil || s.resync.oldLost || s.resync.stuck() != nil || s.converter.ready() ||
		!s.pacer.overlaps(h.effort) || backlog(s.opt.Group, h.epoch) < s.pacer.least {
		return nil
	}

	if !s.hasCopy() && !inFirstCopy(h.epoch) { // the provider can sign only the blocks of a committed point
		return nil
	}

	e, err := s.opt.Group.NextAfter(ctx, h.epoch)
	if err != nil {
		return fmt.Errorf("next epoch: %w", err)
	}
	if e == nil {
		return nil
	}

	if !s.hasCopy() && !inFirstCopy(e) {
		s.opt.Group.Requeue(e)
		return nil
	}

	s.ahead = &shipment{epoch: e, delta: true}
	<-h.packing.done

	if c := h.packing.commit; c != nil {
		h.accept = s.packager.encoder.Advance()
		s.indexer.memory.touch()
		s.indexer.enforceBudget()
		s.ahead.effort = s.effortOf(h.epoch, e)
		s.stages.Overlap()
		s.pack(ctx, s.ahead, s.packager, term, s.volumesAfter(c.Volumes, e), c.Point(), statesOf(c))
	}

	return nil
}

// advanceShipment finishes the current shipment after its commit. The shipment ahead, if any,
// becomes the current one.
func (s *Shipper) advanceShipment() error {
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

// dropAhead cancels the shipment ahead and returns its epoch to the write path.
func (s *Shipper) dropAhead() {
	if s.ahead != nil {
		s.ahead.abandon()
		s.opt.Group.Requeue(s.ahead.epoch)
		s.ahead = nil
	}
}
