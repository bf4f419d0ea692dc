package clone

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/weirstor/weir/intercept/ident"
)

const notePrefix = "clone "

// note returns the human-readable description for a clone's pin.
func note(s *Spec) string { return notePrefix + s.Name }

// IsNote reports whether note is the description of a clone's pin.
func IsNote(note string) bool { return strings.HasPrefix(note, notePrefix) }

// scheduleReconcile asks the background loop to reconcile the pins. It does not block.
func (s *Set) scheduleReconcile() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// reconcileLoop reconciles the pins after each scheduleReconcile, and retries after a failure,
// until ctx is canceled.
func (s *Set) reconcileLoop(ctx context.Context) {
	var again <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.wake:
		case <-again:
		}
		again = nil
		if err := s.reconcilePins(ctx); err != nil && ctx.Err() == nil {
			s.opt.Logger.Info("the pins of clones are not reconciled yet", "again_in", s.opt.Retry, "err", err)
			again = time.After(s.opt.Retry)
		}
	}
}

// reconcilePins reconciles the pins with the clones. It releases the pins of clones that were
// deleted or filled, or whose creation a crash interrupted. It restores the missing pin of a clone
// that still needs its point. It keeps the pins of clones that were never in this directory,
// because their directory may just be unmounted.
func (s *Set) reconcilePins(ctx context.Context) error {
	s.changes.Lock()
	defer s.changes.Unlock()

	have, err := s.opt.Pins.Pinned(ctx)
	if err != nil {
		return fmt.Errorf("list pins: %w", err)
	}

	pinned := map[ident.UUID]bool{}
	wanted := map[ident.UUID]*Spec{}
	for _, c := range s.List() {
		if c.needsPoint() {
			wanted[c.spec.ID] = c.spec
		} else {
			s.end(c.spec.ID)
		}
	}

	var strangers []ident.UUID
	for _, id := range have {
		pinned[id] = true
		if wanted[id] == nil && !s.owns(id) {
			strangers = append(strangers, id)
			continue
		}
		if wanted[id] == nil {
			if err := s.opt.Pins.Unpin(ctx, id); err != nil {
				return fmt.Errorf("release pin %s: %w", id, err)
			}
		}
	}

	s.warnForeignPins(strangers)

	for id, spec := range wanted {
		if pinned[id] || spec.Point.IsZero() {
			continue
		}
		if err := s.opt.Pins.Pin(ctx, id, spec.Point, note(spec)); err != nil {
			return fmt.Errorf("pin the point of clone %s again: %w", spec.Name, err)
		}
	}

	return nil
}

// Needs reports whether the pin belongs to a clone in this Set that is not yet filled, or has lost
// blocks.
func (s *Set) Needs(id ident.UUID) bool {
	for _, c := range s.List() {
		if c.spec.ID == id && c.needsPoint() {
			return true
		}
	}
	return false
}
