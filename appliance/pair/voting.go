package pair

import (
	"context"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/pair/vote"
	"github.com/weirstor/weir/target/backoff"
)

const (
	voteTimeout = 2 * time.Second
	voteRetry   = 250 * time.Millisecond // the minimum time between two attempts
	probeRetry  = time.Second            // between two probes while the witness does not answer
)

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

// ask casts a ballot in the background, not before the given time, instead of any earlier one. The caller holds the mutex.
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
		latest, err := s.witness.Vote(call, b)
		if err == nil {
			s.noteWitness(nil)
			s.event(func(m *vote.Machine) vote.Step {
				s.granted = latest
				return m.Voted(b, latest)
			})
		} else if backoff.Sleep(ctx, time.Until(retry)) == nil && ctx.Err() == nil {
			s.noteWitness(err)
			s.event(func(m *vote.Machine) vote.Step { return m.Unanswered(b) })
		}
	})
}

// probeWitness checks that a secondary in sync could vote. The primary learns that from its own votes.
func (s *Supervisor) probeWitness() {
	for {
		s.await(s.ctx, func(seen *snapshot) bool { return seen.view.InSync && !seen.view.Serving })
		if s.ctx.Err() != nil {
			return
		}
		call, cancel := context.WithTimeout(s.ctx, voteTimeout)
		_, err := s.witness.Latest(call)
		cancel()
		s.noteWitness(err)
		pause := vote.TickInterval
		if err != nil {
			pause = probeRetry
		}
		_ = backoff.Sleep(s.ctx, pause)
	}
}
