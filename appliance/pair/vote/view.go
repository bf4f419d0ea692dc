package vote

// View describes a machine for status reports, and for the check of the lease.
type View struct {
	Record
	Serving    bool    // the machine is the primary
	Mirroring  bool    // the machine is the secondary, and accepts the mirror's data connections
	InSync     bool    // the pair has been Paired without interruption on the current link
	NeedsLease bool    // reads and the service address depend on the Lease
	Resting    bool    // the gateway has failed to start, and waits for the partner or for Retry
	StaysOut   bool    // see Machine.StayOut
	Linked     bool    // there is a control connection
	Partner    *Status // the latest message on the current link; nil: none
	Reason     string  // why no writes are acknowledged here; empty for a working primary or secondary
	Advice     string  // what to do about the reason
}

// View returns the current state.
func (m *Machine) View() View {
	own := m.own
	v := View{
		Record:    own.Record,
		Serving:   own.Serving,
		Mirroring: own.Mirroring,
		InSync:    own.InSync,
		Linked:    m.linked,
		Resting:   m.resting,
		StaysOut:  m.staysOut,
	}

	v.Reason, v.Advice = m.reason()
	v.NeedsLease = own.Serving && own.State == Paired
	if m.partner != (Status{}) {
		v.Partner = new(m.partner)
	}
	return v
}

// Text returns the reason and the advice as sentences.
func (v View) Text() string {
	if v.Advice == "" {
		return v.Reason
	}
	return v.Reason + ". " + v.Advice
}

func (m *Machine) reason() (cause, advice string) {
	const force = "\n  weir pair force"
	switch own := m.own; {
	case m.undecided():
		return "Waiting for the partner or the provider to decide which machine serves the hosts",
			"If neither can return and the partner is switched off, run:" + force
	case own.Serving || own.Mirroring:
		return "", ""
	case m.resting && own.Declined:
		return "This gateway leaves its partner time to return before it takes over", "To take over at once, run:" + force
	case own.handedBack() && own.Declined:
		return "This gateway has handed the hosts back to its partner",
			"If the partner is lost for good and you accept the loss of its later writes, run:" + force
	case m.resting:
		return "This gateway cannot serve its copy, so it waits for its partner, whose copy is unchanged",
			"Start the partner, or remove the cause here. " +
				"If it is lost for good, start with the groups that open:" + force
	case own.handedBack():
		return "This gateway cannot serve its copy, and has handed the hosts back to its partner",
			"If the partner is lost for good and you accept the loss of its later writes, run:" + force
	case own.State == Stale:
		return "This copy may lack writes that the partner has acknowledged, so it waits for the partner",
			"If the partner is lost for good and you accept the loss of those writes, run:" + force
	case own.State == Resyncing:
		return "This copy is incomplete, so it waits for the primary",
			"If the primary is lost for good, restore the groups from the provider."
	case own.State == Diverged:
		return "The pair has continued without this copy, which may have writes that the partner lacks",
			"To discard them, empty the data directory and join the pair again. " +
				"To serve this copy instead, switch off the partner and run:" + force
	case own.State == Retired:
		return "The pair was removed, and this copy is outdated",
			"Empty the data directory before you use this machine again."
	}

	return "Checking with the partner and the provider that this copy is the newest.", ""
}
