package access

import (
	"context"
	"time"

	"github.com/weirstor/weir/intercept/ident"
)

// Departure is a client that could write to a volume, and when it left.
type Departure struct {
	Client Client
	At     time.Time
}

// Reserve keeps all clients out of a volume until Unreserve; they are told that it is busy, and why. Its points and clones stay open.
// Nobody is cut off: a client that is attached and does not leave within some seconds is returned, and nothing is reserved.
func (t *Table) Reserve(ctx context.Context, volume ident.UUID, why string) (attached *Session) {
	ctx, cancel := context.WithTimeout(ctx, t.leave)
	defer cancel()
	for {
		attached, changed := t.tryReserve(volume, why)
		if attached == nil {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return attached
		}
	}
}

func (t *Table) tryReserve(volume ident.UUID, why string) (attached *Session, changed <-chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, id := range t.sortedSessionsLocked() {
		if p := t.mu.sessions[id]; p.Volume == volume && p.Name == base(p.Name) {
			return p, t.mu.changed
		}
	}
	t.mu.reserved[volume] = why
	return nil, nil
}

// Unreserve lets clients in again.
func (t *Table) Unreserve(volume ident.UUID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.mu.reserved, volume)
}

// LastWriter returns the writer that left a volume last; the zero Departure if none has since the table was opened.
func (t *Table) LastWriter(volume ident.UUID) Departure {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.left[volume]
}
