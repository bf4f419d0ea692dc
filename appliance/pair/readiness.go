package pair

import (
	"context"
	"fmt"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/pair/vote"
	"github.com/weirstor/weir/target/backoff"
)

var obstacleAdvice = api.Step("remove the cause on the secondary. If it is a damaged file in the data directory, run on the primary", "weir pair verify")

// confirmPause lets a change of several files finish, such as the renewal of a certificate, before
// a check of them is repeated.
const confirmPause = 500 * time.Millisecond

// watchCopies checks that both members could start a gateway, as soon as the pair is in sync and
// then regularly.
func (s *Supervisor) watchCopies() {
	for {
		seen := s.await(s.ctx, func(seen *snapshot) bool { return seen.view.InSync })
		switch {
		case s.ctx.Err() != nil:
			return
		case !seen.view.Serving:
			s.checkStart()
		case seen.mirrors() && s.yieldIfDamaged(seen) == nil && !seen.state.Differ:
			if path, _ := seen.mirror.link.Load().Missing(s.opt.Groups); path != "" { // the session reports a broken link
				s.recordVerification(api.PairVerification{Time: time.Now(), Differ: []string{path + ": missing on the secondary"}})
			}
		}

		pause, cancel := context.WithTimeout(s.ctx, vote.TickInterval)
		if !s.await(pause, func(now *snapshot) bool { return !now.view.InSync }).view.InSync {
			s.obstacle.Store(new("")) // a resync may remove it
		}

		cancel()
	}
}

// checkStart updates the secondary's obstacle. It holds the mutex, so that it occupies no port
// during a takeover.
func (s *Supervisor) checkStart() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.turn.Primary {
		return
	}
	obstacle := ""
	if err := s.opt.CheckStart(); err != nil {
		obstacle = err.Error()
	}
	s.obstacle.Store(&obstacle)
}

// checkFiles returns an error if the running gateway of the turn has lost a file.
func (s *Supervisor) checkFiles(t *Turn) error {
	if !t.isStarted() || t.checkFiles() == nil || backoff.Sleep(s.ctx, confirmPause) != nil {
		return nil
	}
	return t.checkFiles()
}

func (t *Turn) checkFiles() error {
	if path := t.fs.LostFile(); path != "" {
		return fmt.Errorf("%s is missing", path)
	}
	return t.gateway.CheckCertificate()
}

// yieldIfDamaged returns an error if this primary has lost a file. It then switches to the
// secondary, whose resync restores the file.
func (s *Supervisor) yieldIfDamaged(seen *snapshot) error {
	damage := s.checkFiles(seen.turn)
	if damage == nil || isClosed(seen.turn.ended) {
		return damage
	}
	s.recordVerification(api.PairVerification{Time: time.Now(), Differ: []string{damage.Error()}})
	if s.beginSwitch(s.checkPartnerRelease) == nil {
		s.opt.Event("warning", "pair.damaged", fmt.Sprintf("this gateway hands the hosts to its partner, because its own copy is damaged: %v", damage))
	}
	return damage
}

// checkBeforeLink refuses a link that would make the partner give up its copy for one that could
// not be started, or that is being stopped.
func (s *Supervisor) checkBeforeLink() error {
	if s.keepsRole.Load() {
		return errCopiesDiffer
	}

	seen := s.seen.Load()
	if seen.view.State != vote.Alone {
		return nil
	}
	if err := s.checkFiles(seen.turn); err != nil {
		return fmt.Errorf("the secondary's copy is left unchanged, because this gateway's own is damaged: %w", err)
	}
	return nil
}
