package appliance

import (
	"errors"
	"fmt"

	"github.com/weirstor/weir/admin/api"
)

// EnterPair prepares a running gateway for being mirrored. It refuses with all of PairObstacles, if
// there are any. Otherwise the gateway refuses what cannot be mirrored from now on, saves all SCSI
// reservations, and uses the log budget of a pair. Nothing of this is stored: later starts need
// Storage.InPair.
func (s *System) EnterPair() error {
	if err := s.proc.CheckStarted(); err != nil {
		return err
	}
	if err := s.proc.EnterPair(func() error { return joinObstacles(s.PairObstacles()) }); err != nil {
		return err
	}
	if err := s.applyPairing(); err != nil {
		leaveErr := s.LeavePair()
		return errors.Join(err, leaveErr)
	}
	return nil
}

// LeavePair undoes EnterPair or Storage.InPair on a running gateway. The gateway is a single one
// even after an error.
func (s *System) LeavePair() error {
	s.proc.SetInPair(false)
	return s.applyPairing()
}

// CloseNamesIfForced implements pair.Gateway.
func (s *System) CloseNamesIfForced() error { return s.shared.CloseNamesIfForced() }

func (s *System) applyPairing() error {
	s.shared.ApplyLogBudget()
	return s.frontends.SaveReservations()
}

// joinObstacles returns one error that lists all obstacles with their advice, or nil if there are
// none.
func joinObstacles(obstacles []error) error {
	switch len(obstacles) {
	case 0:
		return nil
	case 1:
		return obstacles[0]
	}

	var text string
	var steps []string
	for _, o := range obstacles {
		text, steps = text+"\n"+o.Error(), append(steps, api.ProblemOf(o).Action)
	}

	return api.Advise(fmt.Errorf("%w: %d things cannot be mirrored:%s", api.ErrConflict, len(obstacles), text), "%s", api.Steps(steps...))
}
