package intercept

import (
	"context"

	"github.com/weirstor/weir/intercept/ident"
)

// Span is an interval of the log that is committed atomically: Next hands out no epoch that ends inside it, however long it is.
// While a span is open, nothing after its start is committed, and Seal rejects names. The zero value means no span.
type Span struct {
	After ident.Seq `json:"after"` // end of the epoch before it
	End   ident.Seq `json:"end"`   // 0 while the span is open
}

// Open reports whether the span has begun and has no end yet.
func (s Span) Open() bool { return s.After != 0 && s.End == 0 }

// splits reports whether an epoch that ends at end would commit only part of the span.
func (s Span) splits(end ident.Seq) bool { return end > s.After && (s.Open() || end < s.End) }

// committedBy reports whether nothing of the span lies after end.
func (s Span) committedBy(end ident.Seq) bool { return !s.Open() && s.End <= end }

// BeginSpan durably seals the current epoch and opens a span after it. A group has only one span, so the previous one must be
// committed.
func (g *Group) BeginSpan() (Span, error) { return g.sealer.beginSpan() }

func (s *sealer) beginSpan() (Span, error) {
	s.Lock()
	defer s.Unlock()
	after, err := s.sealLocked("")
	if err != nil {
		return Span{}, err
	}
	if err := s.log.Sync(after); err != nil {
		return Span{}, deviceError(err)
	}
	s.setSpan(Span{After: after})
	return Span{After: after}, nil
}

// SealSpan durably seals the current epoch and returns the open span with its End set. The group's span stays open until
// SetSpan is called, so that the caller can persist the result first.
func (g *Group) SealSpan(ctx context.Context) (Span, error) { return g.sealer.sealSpan(ctx) }

func (s *sealer) sealSpan(ctx context.Context) (Span, error) {
	end, err := s.seal(ctx, "")
	if err != nil {
		return Span{}, err
	}
	if err := s.log.Sync(end); err != nil {
		return Span{}, deviceError(err)
	}
	return Span{After: s.currentSpan().After, End: end}, nil
}

// SetSpan replaces the group's span. Spans are not persistent: after a restart, the owner of a span must set it again before
// the first call of Next.
func (g *Group) SetSpan(s Span) { g.sealer.setSpan(s) }

func (s *sealer) setSpan(span Span) {
	s.span.Store(&span)
	s.stacks.notify()
}

func (s *sealer) currentSpan() Span {
	if span := s.span.Load(); span != nil {
		return *span
	}
	return Span{}
}
