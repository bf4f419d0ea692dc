package vote

import "cmp"

// Unusable is the number of defects of a gateway that does not start at all.
const Unusable = 1 << 30

// countSlack is how far the Count of a secondary can lag behind that of its primary. A larger gap
// means that it was rolled back.
const countSlack = 3

// basis returns the generation whose acknowledged writes the copy has.
func (r Record) basis() uint64 { return cmp.Or(r.Basis, r.Generation) }

func (r Record) handedBack() bool { return r.State == Stale && r.Defects > 0 }

// canReplace reports whether r has every acknowledged write that the copy failed has, which is on
// probation or has handed the role back.
func (r Record) canReplace(failed Record) bool {
	return (r.State == Stale || r.State == Paired) && r.Copy == failed.Partner && r.Partner == failed.Copy && r.basis() == failed.Basis &&
		r.Generation < failed.Generation && r.Outranked <= failed.Generation && r.Count+countSlack >= failed.Count
}

// Accepts reports whether the gateway that is starting may serve hosts although this many groups
// have not opened. If not, the caller closes it, and reports Failed.
func (m *Machine) Accepts(defects int) bool {
	p := m.partner
	switch {
	case defects == Unusable:
		return false
	case defects == 0, m.own.Basis == 0, m.tolerant:
		return true
	}

	partnerIsNoBetter := p.Defects >= defects && !p.Declined
	return p != Status{} && (!p.canReplace(m.own.Record) || partnerIsNoBetter)
}

// Commit ends the probation. Its Step must be done before the gateway answers a host or opens a
// session at the provider.
func (m *Machine) Commit() Step { return m.handle(func(*Step) { m.commit() }) }

func (m *Machine) commit() {
	if m.own.Serving {
		m.own.Basis, m.own.Defects = 0, 0
	}
}

// Opened reports that the gateway's groups and listeners are open. It includes Commit. Only now
// does the partner give up its copy.
func (m *Machine) Opened() Step {
	return m.handle(func(*Step) {
		m.commit()
		m.opening = false
	})
}

// Failed reports that a gateway on probation has not started, and is closed again. defects must be
// positive.
func (m *Machine) Failed(defects int) Step { return m.rest(defects, false) }

// Decline is Failed for a machine that has not tried to start, because its partner would serve the
// hosts better. A partner whose own start fails hands the role back.
func (m *Machine) Decline() Step { return m.rest(1, true) }

func (m *Machine) rest(defects int, declined bool) Step {
	return m.handle(func(*Step) {
		m.own.Serving = false
		m.own.Defects = defects
		m.own.Declined = declined
		m.opening = false
		m.resting = true
	})
}

// Retry starts the gateway again after Failed, unless the role was handed back. If tolerant is
// true, the machine stops waiting for its partner, and serves the groups that open.
func (m *Machine) Retry(tolerant bool) Step {
	return m.handle(func(s *Step) {
		if m.resting {
			m.resting, m.tolerant = false, tolerant
			m.startGateway(s)
		}
	})
}

// whileResting has the rules for a machine whose start has failed. Two unusable machines take
// turns, so it is enough to repair either.
func (m *Machine) whileResting(s *Step, p Status) {
	switch {
	case m.Accepts(m.own.Defects):
		m.resting = false
		m.startGateway(s)
	case p.State == Stale && p.canReplace(m.own.Record):
		m.own.State, m.resting = Stale, false
	}
}
