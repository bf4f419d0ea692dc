package intercept

import (
	"context"
	"fmt"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
)

// SpanBacklog opens a span that begins at the last commit. Everything that is not committed yet
// becomes part of the epoch that ends the span, so data that is overwritten before then is never
// sent. Named points inside the span are not committed. An epoch that is already handed out is not
// affected unless it is requeued.
//
// Everything that was written before the call is durable when SpanBacklog returns. It returns
// ErrBusy if the group has no commit yet.
func (g *Group) SpanBacklog() (Span, error) {
	s := g.sealer
	s.Lock()
	defer s.Unlock()

	span := Span{After: g.ledger.committedEnd()}
	if !span.Open() {
		return Span{}, fmt.Errorf("the group has no commit yet: %w", ErrBusy)
	}

	end, err := s.sealLocked("")
	if err != nil {
		return Span{}, err
	}
	if err := s.log.Sync(end); err != nil {
		return Span{}, deviceError(err)
	}

	s.setSpan(span)
	return span, nil
}

// PendingNames returns the names of the points that are sealed and waiting for their commit, in
// alphabetical order.
func (g *Group) PendingNames() []string {
	g.stacks.Lock()
	defer g.stacks.Unlock()

	var names []string
	committed, span := g.ledger.committedEnd(), g.sealer.currentSpan()
	add := func(name string, end ident.Seq) {
		if name != "" && name != roundMark && end > committed && (span.Open() || !span.splits(end)) {
			names = append(names, name)
		}
	}

	for _, l := range g.stacks.current.Load().layers {
		add(l.name, l.end)
	}

	for _, s := range *g.shadows.chain.Load() {
		add(s.name, s.end)
	}

	slices.Sort(names)
	return slices.Compact(names)
}

// SealLast seals a named point like Seal, and opens a span after it. No later point can be named or
// committed until SetSpan is called. A group has only one span, so the previous one must be
// committed.
func (g *Group) SealLast(ctx context.Context, name string) (ident.Seq, error) {
	s := g.sealer
	s.Lock()
	defer s.Unlock()

	if err := ctx.Err(); err != nil {
		return 0, err
	}
	if err := s.readyLocked(name); err != nil {
		return 0, err
	}

	end, err := s.sealLocked(name)
	if err == nil {
		s.setSpan(Span{After: end})
	}
	return end, err
}

// runLocked returns the layers from which the next epoch is built. They end at the first named
// point that is not inside the span. The stacks must be locked.
func (o *outbox) runLocked() []*layer {
	run := o.stacks.runLocked(o.ledger.committedEnd())
	for span := o.sealer.currentSpan(); len(run) > 0 && span.splits(run[len(run)-1].end); {
		more := o.stacks.runLocked(run[len(run)-1].end)
		if len(more) == 0 {
			break
		}
		run = append(run, more...)
	}
	return run
}
