package scsi

import "slices"

// This file decides which units an EXTENDED COPY may read and write. A copy reaches each unit
// through a nexus of the same host, and has exactly the rights of that nexus.

// SetPeers sets the function that lists the other nexuses whose rights the copies of n may use.
// Without it, copies stay within the unit. It must be called before the first command.
func (n *Nexus) SetPeers(peers func() []*Nexus) { n.peers = peers }

// EndCopies makes the copies that use n fail, and waits for their reads and writes of its unit. It
// is called before Detach.
func (n *Nexus) EndCopies() {
	n.copySteps.Lock()
	defer n.copySteps.Unlock()
	n.copySteps.ended = true
}

// beginCopyStep reports whether a copy may still have access a through n. If so, the caller must
// call endCopyStep.
func (n *Nexus) beginCopyStep(a access) bool {
	n.copySteps.RLock()
	if n.copySteps.ended || !n.allows(a) {
		n.copySteps.RUnlock()
		return false
	}
	return true
}

func (n *Nexus) endCopyStep() { n.copySteps.RUnlock() }

// allows reports whether n may have access a to its unit. It considers reservations, an ejected
// medium, and write protection.
func (n *Nexus) allows(a access) bool {
	u := n.unit
	u.mu.Lock()
	defer u.mu.Unlock()
	reserved := u.mu.reserver != nil && u.mu.reserver != n
	if reserved || u.mu.pr.conflicts(n.port, a) || u.mu.ejected {
		return false
	}
	protected := n.reader || u.dev.ReadOnly() || u.modes.protect.Load()
	return a != accessWrite || !protected
}

// copyNexus returns a nexus that has access a to the unit that a target descriptor names (SPC-4,
// section 6.4.5.3), or nil.
func (op *Op) copyNexus(targets []byte, index uint16, a access) *Nexus {
	if int(index) >= len(targets)/copyTargetLen {
		return nil
	}

	d := targets[int(index)*copyTargetLen+4:][:24]
	if d[3] > 20 {
		return nil
	}

	name := shortName{kind: d[1] & 0x0f, name: d[4 : 4+d[3]]}
	candidates := []*Nexus{op.nexus}
	if !op.nexus.unit.hasName(name) && op.nexus.peers != nil {
		candidates = op.nexus.peers()
	}

	for _, n := range candidates {
		if n.unit.hasName(name) && n.allows(a) {
			return n
		}
	}

	return nil
}

// shortName is a designator that fits a target descriptor.
type shortName struct {
	kind byte
	name []byte
}

func (u *Unit) shortNames() []shortName {
	naa := u.id.ID
	naa[0] = 0x30 | naa[0]&0x0f // NAA 3h: locally assigned
	return []shortName{{0x03, naa[:8]}, {0x0a, append([]byte{0x10, 0}, u.id.ID[:]...)}}
}

func (u *Unit) hasName(want shortName) bool {
	return slices.ContainsFunc(u.shortNames(), func(s shortName) bool { return s.kind == want.kind && slices.Equal(s.name, want.name) })
}
