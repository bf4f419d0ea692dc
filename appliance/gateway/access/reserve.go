package access

import (
	"context"

	"github.com/weirstor/weir/intercept/ident"
)

// Reserve refuses all clients of a volume as busy, with the reason why, until Unreserve. The
// volume's recovery points and clones stay accessible. Reserve disconnects nobody: if a client is
// still attached after a few seconds, it returns that session and reserves nothing.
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
		if p := t.mu.sessions[id]; p.Volume == volume && p.onVolume() {
			return p, t.mu.changed
		}
	}
	t.mu.reserved[volume] = why
	return nil, nil
}

// Unreserve ends a reservation made by Reserve.
func (t *Table) Unreserve(volume ident.UUID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.mu.reserved, volume)
}
