package vote

import (
	"errors"
	"time"

	"github.com/weirstor/weir/target/errkind"
)

// Errors of the operator's requests.
var (
	ErrIncomplete     = errkind.Conflict.Errorf("this machine's copy is incomplete, because its resync has not finished")
	ErrPartnerAnswers = errkind.Conflict.Errorf("the partner is online, and can serve the hosts")
	ErrServing        = errkind.Conflict.Errorf("this machine is already the primary")
	ErrRemoved        = errkind.Conflict.Errorf("the pair was removed")
	ErrNotPrimary     = errkind.Conflict.Errorf("this machine is not the primary")
	ErrNotInSync      = errkind.Conflict.Errorf("the pair is not in sync")
	errEnded          = errors.New("the gateway is stopping")
)

// Machine applies the rules for one machine of a pair, during one run of its process. It is not
// safe for concurrent use.
type Machine struct {
	own     Status
	partner Status // the latest one on the current link; zero: none
	linked  bool
	ended   bool // after Exit or Shutdown, events have no effect

	opening  bool // the gateway is starting, so the partner must keep its copy
	resting  bool // a start has failed, and the next one waits for Retry
	tolerant bool // groups that do not open no longer fail a start
	staysOut bool // no resync may begin on this copy

	delay   time.Duration // Step.AskAfter for a machine that asks for the next generation
	resync  uint64        // ID of the running resync; 0: none
	resyncs uint64        // the last ID that was used
	base    baseline
}

// baseline identifies the state of the partner's copy against which the dirty map records changes.
// It is zero if there is none.
type baseline struct {
	copy            Copy
	mirrored, count uint64
}

func baselineOf(p Status) baseline { return baseline{p.Copy, p.Mirrored, p.Count} }

// describes reports whether the dirty map is valid for a partner that begins a resync, which
// advances its count.
func (b baseline) describes(p Status) bool {
	return b.mirrored != 0 && p.Copy == b.copy && p.Mirrored == b.mirrored && p.Count > b.count
}

// Start returns the machine of a process that has just started. A copy that is Alone is served once
// the partner or the witness has answered without outranking it, or the first vote has gone
// unanswered.
func Start(r Record) (*Machine, Step) {
	m := &Machine{own: Status{Record: r}, delay: startDelay}
	var s Step
	switch r.State {
	case Single:
		m.startGateway(&s)
		s.Actions = append(s.Actions, Dissolve)
	case Retired:
		s.Actions = append(s.Actions, Dissolve)
	}
	m.ask(&s)
	return m, s
}

// Adopt is Start for a gateway that is already running, with a record from Init.
func Adopt(r Record) (*Machine, Step) {
	m := &Machine{own: Status{Record: r, Serving: true}}
	var s Step
	m.ask(&s)
	return m, s
}

// handle runs an event, applies the rules to the result, and derives the record to save, the
// message and the vote from what has changed.
func (m *Machine) handle(event func(*Step)) (s Step) {
	if m.ended {
		return s
	}

	before, ballot := m.status(), m.ballot()
	event(&s)
	for last := (Status{}); !m.ended && last != m.own; {
		last = m.own
		m.applyRules(&s)
	}

	if m.own.Record != before.Record {
		s.Save = new(m.own.Record)
	}
	if m.linked && (m.status() != before || s.Send != nil) {
		s.Send = new(m.status())
	}
	if m.ballot() != ballot || s.Ask != nil {
		m.ask(&s)
	}
	return s
}

// status returns the message for the partner.
func (m *Machine) status() Status {
	own := m.own
	own.Serving, own.TakesBack = own.Serving && !m.opening, true
	own.Declined = own.Declined && own.Defects > 0
	return own
}

// ballot returns the ballot that the machine needs or must keep, or zero.
func (m *Machine) ballot() Ballot {
	switch {
	case m.ended:
		return Ballot{}
	case m.undecided():
		return Ballot{m.own.Generation + byVote, m.own.Copy}
	case m.own.State == Alone:
		return Ballot{m.own.Generation, m.own.Copy}
	}
	return m.Held()
}

// undecided reports whether the generation has ended, and the machine does not know yet which copy
// continues.
func (m *Machine) undecided() bool { return m.own.State == Paired && !m.own.InSync }

func (m *Machine) ask(s *Step) {
	s.Ask, s.AskAfter = nil, 0
	if b := m.ballot(); b != (Ballot{}) {
		s.Ask = &b
	}
	if m.undecided() {
		s.AskAfter = m.delay
	}
}

// Held returns the ballot under which the gateway opens sessions at the provider. It is zero if the
// machine is not the primary of a pair.
func (m *Machine) Held() Ballot {
	if !m.own.Serving || m.own.State == Single {
		return Ballot{}
	}
	return Ballot{m.own.Generation, m.own.Copy}
}

// LinkUp reports an authenticated control connection. The previous link must have been reported as
// down.
func (m *Machine) LinkUp() Step {
	return m.handle(func(s *Step) { m.linked, s.Send = true, new(m.own) })
}

// Receive reports a message on the current link. Messages must arrive in order. One with an
// impossible record is ignored.
func (m *Machine) Receive(p Status) Step {
	return m.handle(func(*Step) {
		if m.linked && p.Check() == nil && p.Copy != m.own.Copy {
			m.partner = p
		}
	})
}

// LinkDown reports that the control connection and the data connections have been closed, after a
// fault of any of them.
func (m *Machine) LinkDown() Step {
	return m.handle(func(s *Step) {
		if m.own.InSync {
			m.delay = 0
			if !m.own.Serving {
				m.delay = takeoverDelay
				s.Save = new(m.own.Record) // a secondary whose disk has failed must not win the vote
			}
		}

		if m.resync != 0 {
			m.detach(s)
		}

		m.stopMirror(s)
		m.linked, m.partner, m.own.InSync, m.own.Removing = false, Status{}, false, false
	})
}

// Voted reports the witness's answer to ballot b. The vote was granted if latest equals b. Answers
// may be late or repeated.
func (m *Machine) Voted(b, latest Ballot) Step {
	return m.handle(func(s *Step) {
		switch {
		case b != m.ballot() || b == Ballot{}:
		case latest != b:
			m.stepDown(s, latest.Generation)
		case m.undecided():
			m.becomeAlone(s, b.Generation)
		default:
			m.startGateway(s)
		}
	})
}

// Unanswered reports that the vote for ballot b has failed or timed out. It may still reach the
// witness.
func (m *Machine) Unanswered(b Ballot) Step {
	return m.handle(func(s *Step) {
		switch {
		case b != m.ballot() || b == Ballot{}:
		case m.undecided():
			m.ask(s)
		default:
			m.startGateway(s)
		}
	})
}

// Resynced reports that the resync with the given ID is complete and durable on both disks. From
// then on, syncs must wait for both disks.
func (m *Machine) Resynced(id uint64) Step {
	return m.handle(func(*Step) {
		if id == 0 || id != m.resync {
			return
		}
		m.resync, m.own.InSync = 0, true
		m.own.State, m.own.Partner = Paired, m.partner.Copy
		m.own.Generation, m.own.Count = m.own.Generation+1, max(m.own.Count, m.partner.Count)+1
	})
}

// StayOut sets whether this machine postpones its next resync. It changes no other rule.
func (m *Machine) StayOut(out bool) Step {
	return m.handle(func(*Step) { m.staysOut = out })
}

// Tick reports that TickInterval has passed. The primary repeats its vote, so that it learns if it
// is outranked, and so that a witness that was rolled back learns the generation again.
func (m *Machine) Tick() Step {
	return m.handle(func(s *Step) {
		if m.own.Serving && m.own.InSync {
			m.own.Count++
		}
		if m.own.Serving && !m.undecided() {
			m.ask(s)
		}
	})
}

// CanSwitch returns nil if the partner would take over after Yield.
func (m *Machine) CanSwitch() error {
	switch {
	case !m.own.Serving:
		return ErrNotPrimary
	case !m.own.InSync || !m.partner.InSync || m.own.Removing:
		return ErrNotInSync
	}
	return nil
}

// Yield hands the primary's role to the partner. The gateway must have stopped. clean means that it
// stopped in order, and that all its writes are durable on both disks. If the pair is no longer in
// sync, the machine keeps or competes for the role, and starts the gateway again.
func (m *Machine) Yield(clean bool) Step {
	return m.handle(func(s *Step) {
		if !m.own.Serving {
			return
		}
		m.leave(s, clean)
		if m.own.State == Alone || m.own.State == Single {
			m.startGateway(s)
		}
	})
}

// Shutdown reports that the process is about to exit. If the pair is in sync, the machine yields,
// so that the partner needs no vote. On the primary, the gateway must have stopped, and clean is as
// for Yield.
func (m *Machine) Shutdown(clean bool) Step {
	return m.handle(func(s *Step) {
		m.leave(s, clean)
		m.ended = true
	})
}

func (m *Machine) leave(s *Step, clean bool) {
	if m.resync != 0 {
		m.detach(s)
	}

	if m.own.InSync {
		if m.own.Serving {
			m.own.Count++ // if both machines yield, the former primary continues
			if clean {
				m.own.Mirrored = m.own.Generation
			}
		}
		m.own.State = Stale
	}

	m.stopMirror(s)
	m.own.Serving, m.own.InSync, m.own.Removing, m.base = false, false, false, baseline{}
}

// CanForce returns the error with which Force would refuse.
func (m *Machine) CanForce() error {
	switch {
	case m.ended:
		return errEnded
	case m.own.State == Single || m.own.State == Retired:
		return ErrRemoved
	case m.own.State == Resyncing:
		return ErrIncomplete
	case m.resting:
		return nil
	case m.own.State == Alone:
		return ErrServing
	case m.own.InSync || m.partner.State.mayServe():
		return ErrPartnerAnswers
	}
	return nil
}

// Force makes this machine the primary without the witness. The operator must have confirmed that
// the partner is off. Writes that the partner has acknowledged alone are not served.
func (m *Machine) Force() (Step, error) {
	if err := m.CanForce(); err != nil {
		return Step{}, err
	}
	if m.resting {
		return m.Retry(true), nil
	}

	return m.handle(func(s *Step) {
		m.becomeAlone(s, max(m.own.Generation, m.own.Outranked, m.partner.Generation)+byForce)
		m.own.Basis = 0
	}), nil
}

// Remove ends the pair. If the pair is in sync, the secondary must yield first, so Dissolve comes
// in a later Step. If the link breaks before that, the request is dropped.
func (m *Machine) Remove() (Step, error) {
	switch {
	case m.ended:
		return Step{}, errEnded
	case m.own.State == Single || m.own.State == Retired:
		return Step{}, ErrRemoved
	case !m.own.Serving:
		return Step{}, ErrNotPrimary
	case m.undecided() || m.opening:
		return Step{}, ErrNotInSync
	}
	return m.handle(func(*Step) { m.own.Removing = true }), nil
}
