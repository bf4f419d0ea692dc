package scsi

import (
	"slices"
	"sync"
	"sync/atomic"
)

// attentionsMax limits the pending unit attentions of one nexus. Further ones are dropped.
const attentionsMax = 16

// Nexus is the connection between one initiator port and a Unit.
type Nexus struct {
	unit *Unit
	port string // initiator port name

	waiting atomic.Int32 // number of unit attentions
	size    atomic.Int64 // device size in bytes as last announced to the initiator
	reader  bool         // the nexus is read-only; set before the first command, with unit.mu held
	hungUp  func() bool  // may be nil
	claim   func() bool  // may be nil

	peers     func() []*Nexus // may be nil
	copySteps struct {
		sync.RWMutex // held for reading while an EXTENDED COPY reads or writes through this nexus
		ended        bool
	}

	// Guarded by unit.mu.
	attentions []Code
	prevent    bool // PREVENT ALLOW MEDIUM REMOVAL
	copies     []copyStatus
}

// Port returns the name of the initiator port.
func (n *Nexus) Port() string { return n.port }

// Unit returns the unit to which n is attached.
func (n *Nexus) Unit() *Unit { return n.unit }

// ReadOnly makes the unit write-protected for this nexus. It is called before the first command.
func (n *Nexus) ReadOnly() {
	n.unit.mu.Lock()
	defer n.unit.mu.Unlock()
	n.reader = true
}

// WatchInitiator sets the function that reports whether the initiator has disconnected (see
// target.Queuer). It must be called before the first command.
func (n *Nexus) WatchInitiator(hungUp func() bool) { n.hungUp = hungUp }

// SetWriteClaim sets the function that is asked before each write through this nexus. If it returns
// false, the command ends with RESERVATION CONFLICT. It must be set before the first command.
func (n *Nexus) SetWriteClaim(claim func() bool) { n.claim = claim }

func (n *Nexus) claimWrite() bool { return n.claim == nil || n.claim() }

// WriteProtected reports whether the unit is write-protected for this nexus, or for all.
func (n *Nexus) WriteProtected() bool {
	if dev, ok := n.unit.dev.(fenceable); ok && dev.Fenced() {
		return true
	}
	return n.reader || n.unit.dev.ReadOnly()
}

// fenceable is implemented by devices that know in advance whether writes fail with
// target.ErrFenced.
type fenceable interface{ Fenced() bool }

// outdatable is implemented by devices whose content another target can supersede under the same
// identifiers.
type outdatable interface{ Outdated() bool }

// outdated reports whether the unit must not be used as a path. It then answers NOT READY, which
// makes multipath software fail the path. The ALUA state "unavailable" would not do: both targets
// have the same port group, so Linux would apply it to both.
func (u *Unit) outdated() bool {
	dev, ok := u.dev.(outdatable)
	return ok && dev.Outdated()
}

// Detach ends the nexus and releases its RESERVE(6) reservation and its prevention of medium
// removal (SPC-2, section 5.5.1; SAM-5, section 6.3.4). Persistent reservations remain.
func (n *Nexus) Detach() {
	u := n.unit
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.mu.nexuses, n)
	if u.mu.reserver == n {
		u.mu.reserver = nil
	}
	u.setGateLocked()
}

// attentionLocked queues a unit attention, unless the same one is already pending.
func (n *Nexus) attentionLocked(c Code) {
	if slices.Contains(n.attentions, c) || len(n.attentions) == attentionsMax {
		return
	}
	n.attentions = append(n.attentions, c)
	n.waiting.Store(int32(len(n.attentions)))
}

// takeAttention removes the oldest unit attention.
func (n *Nexus) takeAttention() (Code, bool) {
	n.unit.mu.Lock()
	defer n.unit.mu.Unlock()
	if len(n.attentions) == 0 {
		return 0, false
	}
	c := n.attentions[0]
	n.attentions = slices.Delete(n.attentions, 0, 1)
	n.waiting.Store(int32(len(n.attentions)))
	return c, true
}

// noticeSize queues a unit attention if the device's size has changed since the initiator last
// learned it (SBC-3, section 4.2.3).
func (n *Nexus) noticeSize() {
	now := n.unit.dev.Size()
	if n.size.Swap(now) != now {
		n.unit.mu.Lock()
		n.attentionLocked(CapacityChanged)
		n.unit.mu.Unlock()
	}
}
