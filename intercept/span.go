package intercept

import (
	"context"

	"github.com/weirstor/weir/intercept/ident"
)

// Span is an interval of the log that is committed as a whole: Next hands out no epoch that ends inside it, however long it is. While
// it is open nothing behind its beginning is committed, and Seal refuses names. The zero Span is none.
type Span struct {
	After ident.Seq `json:"after"` // end of the epoch before it
	End   ident.Seq `json:"end"`   // 0: it is open
}

// Open reports whether the span has begun and has no end yet.
func (s Span) Open() bool { return s.After != 0 && s.End == 0 }

// splits reports whether an epoch with that end would commit a part of the span.
func (s Span) splits(end ident.Seq) bool { return end > s.After && (s.Open() || end < s.End) }

// committedBy reports whether nothing of the span lies behind end.
func (s Span) committedBy(end ident.Seq) bool { return !s.Open() && s.End <= end }

// BeginSpan seals the current epoch, durably, and opens a span behind it. A group has one span: the one before must be committed.
func (g *Group) BeginSpan() (Span, error) {
	g.sealing.Lock()
	defer g.sealing.Unlock()
	after, err := g.sealLocked("")
	if err != nil {
		return Span{}, err
	}
	if err := g.log.Sync(after); err != nil {
		return Span{}, g.deviceError(err)
	}
	g.SetSpan(Span{After: after})
	return Span{After: after}, nil
}

// SealSpan seals the current epoch, durably, and returns the open span with that end. It stays open until SetSpan, so that the caller
// can store it first.
func (g *Group) SealSpan(ctx context.Context) (Span, error) {
	end, err := g.Seal(ctx, "")
	if err != nil {
		return Span{}, err
	}
	if err := g.log.Sync(end); err != nil {
		return Span{}, g.deviceError(err)
	}
	return Span{After: g.currentSpan().After, End: end}, nil
}

// SetSpan replaces the group's span. It is not kept over a restart: who has begun one sets it again before the first Next.
func (g *Group) SetSpan(s Span) {
	g.span.Store(&s)
	g.stacks.notify()
}

func (g *Group) currentSpan() Span {
	if s := g.span.Load(); s != nil {
		return *s
	}
	return Span{}
}
