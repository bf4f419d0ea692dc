package pair

import (
	"context"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/pair/vote"
	"github.com/weirstor/weir/appliance/pair/witness"
	"github.com/weirstor/weir/target/backoff"
)

const (
	voteTimeout = 2 * time.Second
	voteRetry   = 250 * time.Millisecond // the minimum time between two attempts
	probeRetry  = time.Second            // between two probes while the witness does not answer
)

// witnessCache keeps a client of the witness for the current directory of the gateway's
// certificate.
type witnessCache struct {
	opt Options

	mu     sync.Mutex
	certs  string
	client *witness.Client // nil until the first call
}

func (w *witnessCache) open() (_ *witness.Client, err error) {
	certs := w.opt.Certs()
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.client == nil || certs != w.certs {
		_ = w.close() // the new client replaces it in any case
		w.certs = certs
		w.client, err = witness.Open(w.opt.Providers, w.opt.Data, certs)
	}
	return w.client, err
}

func (w *witnessCache) vote(ctx context.Context, b vote.Ballot) (vote.Ballot, error) {
	c, err := w.open()
	if err != nil {
		return vote.Ballot{}, err
	}
	return c.Vote(ctx, b)
}

func (w *witnessCache) latest(ctx context.Context) (vote.Ballot, error) {
	c, err := w.open()
	if err != nil {
		return vote.Ballot{}, err
	}
	return c.Latest(ctx)
}

// close requires the mutex, or that no call is in progress.
func (w *witnessCache) close() error {
	if w.client == nil {
		return nil
	}
	return w.client.Close()
}

// witnessContact is the outcome of the latest call to the witness.
type witnessContact struct {
	state string // api.WitnessReachable, WitnessUnreachable or WitnessUnknown
	err   error
}

func (s *Supervisor) noteWitness(err error) {
	contact := &witnessContact{state: api.WitnessReachable}
	if err != nil {
		contact = &witnessContact{state: api.WitnessUnreachable, err: err}
	}
	s.reachable.Store(contact)
}

// ask casts a ballot in the background, not before the given time, instead of any earlier one. The
// caller holds the mutex.
func (s *Supervisor) ask(b vote.Ballot, notBefore time.Time) {
	s.cancelVote()
	ctx, cancel := context.WithCancel(s.ctx)
	s.cancelVote = cancel

	s.tasks.Go(func() {
		defer cancel()
		if backoff.Sleep(ctx, time.Until(notBefore)) != nil {
			return
		}

		retry := time.Now().Add(voteRetry)
		call, end := context.WithTimeout(ctx, voteTimeout)
		defer end()

		latest, err := s.witness.vote(call, b)
		if err == nil {
			s.event(func(m *vote.Machine) vote.Step {
				s.noteWitness(nil)
				s.granted = latest
				return m.Voted(b, latest)
			})
		} else if backoff.Sleep(ctx, time.Until(retry)) == nil && ctx.Err() == nil {
			s.noteWitness(err)
			s.event(func(m *vote.Machine) vote.Step { return m.Unanswered(b) })
		}
	})
}

// probeWitness checks that a secondary in sync could vote. The primary learns that from its own
// votes.
func (s *Supervisor) probeWitness() {
	for {
		s.await(s.ctx, func(seen *snapshot) bool { return seen.view.InSync && !seen.view.Serving })
		if s.ctx.Err() != nil {
			return
		}

		call, cancel := context.WithTimeout(s.ctx, voteTimeout)
		_, err := s.witness.latest(call)
		cancel()

		if !s.seen.Load().view.Serving { // for a member that has become the primary meanwhile, only an answer to its vote counts
			s.noteWitness(err)
		}

		pause := vote.TickInterval
		if err != nil {
			pause = probeRetry
		}

		_ = backoff.Sleep(s.ctx, pause)
	}
}
