package pair

import (
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/pair/vote"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/target/release"
)

var (
	statusAdvice = api.Step("to see why", "weir pair status")
	errSingle    = api.Advise(fmt.Errorf("%w: this gateway does not belong to a pair", api.ErrConflict), "%s",
		api.Step("to set one up", "weir pair init --address CIDR"))
)

// refusal converts an error of the rules for the operator.
func refusal(err error) error { return api.Advise(asAPIError(err), "%s", statusAdvice) }

// Switch ends the primary's turn, so that the partner takes over.
func (s *Supervisor) Switch() error {
	return s.beginSwitch(func(seen *snapshot) error {
		if err := s.checkPartnerCopy(seen); err != nil {
			return err
		}
		return s.checkPartnerSpace(seen)
	})
}

// checkPartnerCopy refuses a switch to a partner that might not serve the same data.
func (s *Supervisor) checkPartnerCopy(seen *snapshot) error {
	if err := s.checkPartnerRelease(seen); err != nil {
		return err
	}
	if seen.state.Differ {
		return api.Advise(fmt.Errorf("%w: the copies of the two gateways differ", api.ErrConflict), "%s", api.PairDiffersAction)
	}
	return nil
}

// checkPartnerRelease refuses a switch to an older release.
func (s *Supervisor) checkPartnerRelease(seen *snapshot) error {
	switch other := seen.session.hello.Load(); {
	case other == nil:
		return refusal(vote.ErrNotInSync)
	case release.Compare(other.Version, s.opt.Version) < 0:
		return api.Advise(fmt.Errorf("%w: %s runs the older release %s, which may be unable to read the files of %s", api.ErrConflict, other.Name, other.Version, s.opt.Version),
			"update it first")
	}
	return nil
}

// beginSwitch ends the primary's turn if the partner can take over, and check agrees.
func (s *Supervisor) beginSwitch(check func(*snapshot) error) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	if err := s.checkSwitch(check); err != nil {
		return err
	}
	s.turn.end()
	return nil
}

// checkSwitch returns nil if the partner can take over, and check agrees. The caller holds the
// mutex.
func (s *Supervisor) checkSwitch(check func(*snapshot) error) error {
	if !s.state.isMember() {
		return errSingle
	}
	if err := s.machine.CanSwitch(); err != nil {
		return refusal(err)
	}
	if r := s.session.report.Load(); r == nil || !r.Carrier {
		return api.Advise(fmt.Errorf("%w: %s has no carrier in the hosts' network", api.ErrConflict, s.state.Partner.Name), "check its network cable and switch port")
	}
	if err := check(s.seen.Load()); err != nil {
		return err
	}
	if obstacle := s.session.report.Load().Obstacle; obstacle != "" {
		return api.Advise(fmt.Errorf("%w: %s could not take over: %s", api.ErrConflict, s.state.Partner.Name, obstacle), "%s", obstacleAdvice)
	}

	return nil
}

// LostWritesFile in Options.Dir means that Force may have given up writes that hosts may have cached.
// The gateway removes it when it has refused those hosts.
const LostWritesFile = "lost-writes"

// Force makes this member the primary without the witness. The gateway's audit log gets the entry
// by once the gateway has started.
func (s *Supervisor) Force(by api.AuditEntry) error {
	if err := s.force(by); err != nil {
		return err
	}
	if t := s.seen.Load().turn; t.Primary && t.isStarted() {
		return t.gateway.CloseNamesIfForced()
	}
	return nil
}

func (s *Supervisor) force(by api.AuditEntry) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	if !s.state.isMember() {
		return errSingle
	}
	if err := s.machine.CanForce(); err != nil {
		return refusal(err)
	}

	// Unless this member was alone, only the witness knows whether its partner has continued. The mark
	// precedes the step, so that no crash lets the gateway serve this copy without it.
	if s.machine.View().State != vote.Alone {
		if err := durable.Replace(filepath.Join(s.opt.Dir, LostWritesFile), nil); err != nil {
			return err
		}
	}

	step, err := s.machine.Force()
	if err != nil {
		return refusal(err)
	}
	if !s.turn.Primary {
		s.forcedBy = &by
	}

	s.lastPrimary = nil // the operator has confirmed that the partner will not return
	s.opt.Event("warning", "pair.forced", by.Who+" has made this gateway the primary without the witness")
	s.run(step)
	return nil
}

// Remove ends the pair, and lets this gateway continue as a single one. It keeps the service
// address unless releaseAddress is set.
func (s *Supervisor) Remove(releaseAddress bool) error {
	s.requests.Lock()
	defer s.requests.Unlock()

	seen := s.seen.Load()
	switch {
	case !seen.state.isMember() && (!releaseAddress || seen.service == nil):
		return errSingle
	case !seen.turn.isStarted():
		return fmt.Errorf("%w: the gateway is starting", api.ErrUnavailable)
	}

	if releaseAddress {
		if err := checkNoHosts(seen); err != nil {
			return err
		}
	}

	var err error
	if seen.state.isMember() {
		if err := s.leave(); err != nil {
			return err
		}
		seen.turn.fs.Disable()
		err = seen.turn.gateway.LeavePair()
	}

	if releaseAddress {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.state.Address = netip.Prefix{}
		s.mustSave()
		err = errors.Join(err, s.releaseAddress())
		s.publish()
	}

	return err
}

// checkNoHosts refuses if a host is attached at the service address.
func checkNoHosts(seen *snapshot) error {
	connections, err := seen.service.Connections()
	if err != nil {
		return err
	}
	for _, session := range seen.turn.gateway.Sessions() {
		if isAmong(connections, session) {
			return api.Advise(fmt.Errorf("%w: host %s is attached at the service address, and would lose its volume", api.ErrConflict, session.Remote),
				"nothing was changed; detach the hosts first, or omit --release-address")
		}
	}
	return nil
}

// checkPartnerIsOutranked refuses to forget an unreachable partner that could still win a vote, as
// after Force. The caller holds the mutex.
func (s *Supervisor) checkPartnerIsOutranked() error {
	if !s.state.hasPartner() || s.session != nil || s.granted == s.machine.Held() {
		return nil
	}
	return api.Advise(fmt.Errorf("%w: the witness does not know yet that this gateway continues alone, so the partner could still take over", api.ErrUnavailable),
		"nothing was changed; try again when the provider is reachable")
}

// leave returns when the rules have dissolved the pair and the link's port is free.
func (s *Supervisor) leave() error {
	s.mu.Lock()
	if err := s.checkPartnerIsOutranked(); err != nil {
		s.mu.Unlock()
		return err
	}

	step, err := s.machine.Remove()
	c, listening := s.session, s.listening
	if err == nil {
		s.run(step)
	}
	s.mu.Unlock()

	if err != nil {
		return refusal(err)
	}
	if s.await(s.ctx, func(seen *snapshot) bool { return !seen.state.isMember() || seen.session != c }).state.isMember() {
		return api.Advise(fmt.Errorf("%w: the link broke before the secondary had agreed, so the pair still exists", api.ErrConflict), "try again")
	}
	if c != nil {
		<-c.ended
	}

	<-listening
	return nil
}

// dissolve stops all contact with the partner. The caller holds the mutex.
func (s *Supervisor) dissolve() {
	s.stopListening()
	if s.session != nil {
		s.session.fail(errRemoved)
	}
	if s.state.Record.State == vote.Single && (s.state.hasPartner() || s.state.Invitation != invitation{}) {
		s.state.Partner, s.state.Invitation = partner{}, invitation{}
		s.mustSave()
	}
}
