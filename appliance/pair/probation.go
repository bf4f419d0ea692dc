package pair

import (
	"errors"
	"fmt"
	"time"

	"github.com/weirstor/weir/appliance/pair/vote"
	"github.com/weirstor/weir/target/backoff"
)

// partnerWait is how long a member that cannot open everything, or is short of space, waits for its
// partner before it starts again. It is below the 60 seconds after which Windows removes a disk.
const partnerWait = 30 * time.Second

// groupsError ends a start in which groups have failed that the partner may be able to serve.
type groupsError struct {
	failures    []error
	someVolumes bool
}

func (e *groupsError) Error() string { return errors.Join(e.failures...).Error() }

// GroupsOpened reports the groups that a primary's start could not open, and whether the others
// have any volumes. If it returns an error, the start must fail with it.
func (s *Supervisor) GroupsOpened(failures []error, someVolumes bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.machine == nil || s.machine.Accepts(len(failures)) {
		return nil
	}
	return &groupsError{failures, someVolumes}
}

// StartFailed reports that the role of a turn has not started, and is closed again. It returns true
// if the partner may still serve instead, so that the process must continue with the next turn.
// Otherwise it ends the turn like End.
func (s *Supervisor) StartFailed(t *Turn, cause error, exiting bool) (again bool) {
	if exiting || !t.Primary || s.seen.Load().view.Basis == 0 {
		s.End(t, false, true)
		return false
	}

	defects, worthServing := vote.Unusable, false
	if groups, ok := errors.AsType[*groupsError](cause); ok {
		defects, worthServing = len(groups.failures), groups.someVolumes
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	s.beginTurn(false)
	waiting := s.turn
	if t.awaited != nil {
		s.decline()
	} else {
		s.opt.Event("error", "pair.start_failed", fmt.Sprintf("this gateway cannot serve its copy, and the copy of %s is unchanged: %v", s.state.Partner.Name, cause))
		s.failedStarts++
		s.startError = cause.Error()
		s.run(s.machine.Failed(defects))
	}

	s.tasks.Go(func() {
		if backoff.Sleep(s.ctx, partnerWait) == nil && !isClosed(waiting.ended) {
			s.event(func(m *vote.Machine) vote.Step { return m.Retry(worthServing) })
		}
	})

	return true
}

// endProbation must be called before the gateway does anything that makes the partner's copy
// outdated.
func (s *Supervisor) endProbation() {
	if s.seen.Load().view.Basis != 0 {
		s.event((*vote.Machine).Commit)
	}
}
