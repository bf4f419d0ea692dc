package vote

// applyRules makes at most one change of state, as the machine's own status and the partner's
// latest one require.
func (m *Machine) applyRules(s *Step) {
	own, p := m.own, m.partner
	switch {
	case own.State == Alone && own.Removing:
		if m.resync != 0 {
			m.detach(s)
		}
		m.own.State, m.own.Removing = Single, false
		s.Actions = append(s.Actions, Dissolve)
	case p == Status{}, own.State == Diverged, own.State == Single, own.State == Retired:
	case own.State == Alone:
		m.whileAlone(s, p)
	case own.State == Paired && p.Generation > own.Generation:
		m.stepDown(s, p.Generation)
	case own.InSync:
		m.whileInSync(s, p)
	case own.State == Paired:
		m.whileUndecided(s, p)
	default:
		m.whileBehind(s, p)
	}
}

func (m *Machine) whileAlone(s *Step, p Status) {
	own := m.own

	// Only Force leads to equal generations on two machines that may serve.
	tied := p.Generation == own.Generation && p.State.mayServe() && (p.State != Alone || p.ranksAbove(own.Record))
	switch {
	case p.Generation > own.Generation || tied:
		m.stepDown(s, p.Generation)
	case m.resting:
		m.whileResting(s, p)
	case !own.Serving:
		m.startGateway(s)
	case m.opening:
	case m.resync == 0 && p.State == Resyncing && p.Mirroring && p.Generation == own.Generation:
		m.resyncs++
		m.resync = m.resyncs
		s.Actions = append(s.Actions, StartResync)
		s.Resync, s.Full = m.resync, !m.base.describes(p)
		if m.base = baselineOf(p); s.Full {
			m.base = baseline{}
		}
	}
}

func (m *Machine) whileInSync(s *Step, p Status) {
	if p.State == Resyncing { // the secondary has yet to receive the primary's record
		return
	}

	m.base = baseline{}
	if p.Mirrored == m.own.Generation {
		m.base = baselineOf(p)
	}

	switch {
	case p.State == Stale:
		base := m.base
		m.becomeAlone(s, m.own.Generation+byYield)
		m.base = base
	case p.Removing:
		m.stepDown(s, 0)
	case !m.own.Serving:
		m.own.Count = p.Count
	}
}

func (m *Machine) whileUndecided(s *Step, p Status) {
	own := m.own
	switch {
	case p.Copy != own.Partner: // the recorded partner may still win the vote
	case !p.State.mayServe():
		m.becomeAlone(s, own.Generation+byYield)
	case p.State == Paired && p.Generation == own.Generation && !own.Serving && (p.Serving || p.ranksAbove(own.Record)):
		m.stepDown(s, 0)
	}
}

// whileBehind has the rules for the states Stale and Resyncing.
func (m *Machine) whileBehind(s *Step, p Status) {
	own := m.own
	switch {
	case p.State == Single && p.Generation >= own.Generation:
		m.stopMirror(s)
		m.own.State, m.own.Generation = Retired, p.Generation
		s.Actions = append(s.Actions, Dissolve)
	case p.State == Alone && p.Serving && p.Generation >= own.Generation && !own.Mirroring:
		if m.staysOut {
			return
		}

		m.own.State, m.own.Partner, m.own.Generation = Resyncing, p.Copy, p.Generation
		m.own.Basis, m.own.Defects = 0, 0
		m.own.Count++
		m.own.Mirroring = true
		s.Actions = append(s.Actions, ServeMirror)
	case own.Mirroring && p.InSync && p.Generation == own.Generation+1:
		m.own.State, m.own.Generation, m.own.Mirrored, m.own.Count = Paired, p.Generation, p.Generation, p.Count
		m.own.InSync = true
	case own.State == Stale && p.handedBack() && own.canReplace(p.Record):
		m.becomeAlone(s, p.Generation+byYield)
	case own.State == Stale && m.bothYielded(p):
		m.becomeAlone(s, own.Generation+byYield)
	}
}

// bothYielded reports whether this Stale machine is the one that continues when neither machine
// claims the role.
func (m *Machine) bothYielded(p Status) bool {
	own := m.own
	switch {
	case p.Copy != own.Partner || own.Outranked > own.Generation+byVote: // a later generation was used, and its writes are elsewhere
		return false
	case p.State == Stale:
		return own.ranksAbove(p.Record) && !(own.handedBack() && p.canReplace(own.Record))
	case p.State == Resyncing:
		return p.Generation < own.Generation && !p.Mirroring // while it mirrors, it may still receive this machine's Paired record
	}
	return p.State == Diverged && p.Generation < own.Generation
}

func (m *Machine) becomeAlone(s *Step, generation uint64) {
	if !m.own.Serving {
		m.own.Basis, m.own.Defects, m.tolerant = m.own.basis(), 0, false
	}
	m.own.State, m.own.Generation, m.own.Mirrored, m.own.InSync = Alone, generation, 0, false
	if m.own.Serving {
		m.detach(s)
		return
	}
	m.stopMirror(s)
	m.startGateway(s)
}

// stepDown gives up the claim to the role. by is the generation that outranks the machine, or 0 if
// it yields.
func (m *Machine) stepDown(s *Step, by uint64) {
	if m.own.State == Alone && m.own.Basis == 0 {
		m.own.State = Diverged
	} else {
		m.own.State = Stale
	}

	m.own.Defects, m.resting = 0, false
	m.own.Outranked, m.own.InSync = max(m.own.Outranked, by), false
	m.stopMirror(s)

	if m.own.Serving {
		m.own.Serving, m.ended = false, true
		s.Actions = append(s.Actions, Exit)
	}
}

func (m *Machine) startGateway(s *Step) {
	if !m.own.Serving && !m.resting {
		m.own.Serving, m.opening, m.base = true, true, baseline{}
		s.Actions = append(s.Actions, StartGateway)
	}
}

func (m *Machine) detach(s *Step) {
	m.resync = 0
	s.Actions = append(s.Actions, GoAlone)
}

func (m *Machine) stopMirror(s *Step) {
	if m.own.Mirroring {
		m.own.Mirroring = false
		s.Actions = append(s.Actions, StopMirror)
	}
}
