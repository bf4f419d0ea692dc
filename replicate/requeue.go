package replicate

import (
	"context"
	"sync"
)

// requeueRequest passes a call of Shipper.Requeue to Run. It is safe for concurrent use.
type requeueRequest struct {
	mu      sync.Mutex
	pending bool
	cancel  context.CancelFunc // ends the latest session; nil before the first
}

// Requeue makes the shipper stop uploading and give its epochs back to the write path, which may
// merge them with later ones. An epoch whose commit has been sent may still become a point. Requeue
// does not block, and is safe for concurrent use.
func (s *Shipper) Requeue() {
	r := &s.requeue
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pending = true
	if r.cancel != nil {
		r.cancel()
	}
}

// begin registers the function that ends the next session, and reports whether Requeue was called
// since the previous one began.
func (r *requeueRequest) begin(cancel context.CancelFunc) (requested bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	requested, r.pending, r.cancel = r.pending, false, cancel
	return requested
}

// sessions is like session, but opens a new session whenever Requeue ends one. Requeue does not
// cancel the opening, because the provider could then grant the abandoned request after the next
// one, which would fence this gateway.
func (s *Shipper) sessions(ctx context.Context) error {
	for {
		session, cancel := context.WithCancel(ctx)
		if s.requeue.begin(cancel) && s.overwriting == nil {
			s.drop()
		}
		err := s.session(ctx, session)
		requeued := session.Err() != nil && ctx.Err() == nil
		cancel()
		if !requeued {
			return err
		}
	}
}
