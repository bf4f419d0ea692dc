package marks

import (
	"sync/atomic"
	"unsafe"
)

// Version identifies the layout of the shared memory and the meaning of its content. An agent
// discards memory of another version.
const Version = 1

// UnlocatedWord is the position of Header.Unlocated in the shared memory.
const UnlocatedWord = 0

// Header is the start of the shared memory. Times are in seconds since 1970.
type Header struct {
	Unlocated atomic.Uint64 // the kernel counts the writes whose range it could not mark

	// These fields belong to the tracker.
	Identity      atomic.Uint64    // of the tracked devices
	SeenUnlocated atomic.Uint64    // Unlocated at the last audit
	SeenMisses    [3]atomic.Uint64 // the completion programs' missed events at the last audit
	SeenSleep     atomic.Int64     // nanoseconds for which the server had been suspended at the last audit

	_ [3]atomic.Int64 // used by release 0.3.0, whose memory an upgraded agent takes over

	sealed  atomic.Uint64 // the round since which Dirty and Pending hold every change; 0 if there is none
	offered atomic.Uint64 // a later round that was completely copied, and may have been sealed
	loss    atomic.Uint64 // a Loss
	losses  atomic.Uint64 // counts the calls of Invalidate
}

const headerWords = int64(unsafe.Sizeof(Header{}) / 8)

// Marks is a view of the shared memory. Only one goroutine of one process may call its methods.
type Marks struct {
	*Header
	Layout                 Layout
	Dirty, Issued, Pending Bitmap
}

// Open returns the view of memory, which has l.Words words. It is either zeroed or was left by an
// earlier agent.
func Open(memory []atomic.Uint64, l Layout) *Marks {
	m := &Marks{Header: (*Header)(unsafe.Pointer(&memory[0])), Layout: l}
	for i, b := range []*Bitmap{&m.Dirty, &m.Issued, &m.Pending} {
		*b = bitmapIn(memory[l.position(int64(i)).Words:], l.Chunks())
		b.repairSummary()
	}
	return m
}

// Loss is a reason why the bitmaps may lack changes.
type Loss uint64

// The reasons for a loss of change tracking.
const (
	NoLoss Loss = iota
	Restarted
	DisksChanged
	UnlocatedWrite
	MissedEvents
	Suspended
	UnmarkedChange // set only by release 0.3.0
)

// String returns the reason as the operator sees it.
func (l Loss) String() string {
	switch l {
	case Restarted:
		return "the server was restarted, or its change tracking was removed"
	case DisksChanged:
		return "a disk was added or resized, or its device paths changed"
	case UnlocatedWrite:
		return "a write had no known location, as with SCSI and NVMe passthrough commands"
	case MissedEvents:
		return "the kernel may have skipped the tracking of a write"
	case Suspended:
		return "the server was suspended or hibernated"
	case UnmarkedChange:
		return "the periodic comparison found a change that was not tracked"
	}

	return "the copy does not descend from the server's last round"
}

// Invalidate records that changes may be unmarked. Covers is false for every round until the next
// one is sealed.
func (m *Marks) Invalidate(why Loss) {
	m.offered.Store(0)
	m.sealed.Store(0)
	m.loss.Store(uint64(why))
	m.losses.Add(1)
}

// Loss returns the reason of the latest Invalidate since the last sealed round, and the number of
// all calls of Invalidate.
func (m *Marks) Loss() (why Loss, count uint64) { return Loss(m.loss.Load()), m.losses.Load() }

// Offer records that a round has been copied completely, and is about to be sealed.
func (m *Marks) Offer(round uint64) { m.offered.Store(round) }

// Confirm forgets the pending chunks if round is the offered one, which is now known to be sealed.
func (m *Marks) Confirm(round uint64) {
	if round == 0 || round != m.offered.Load() {
		return
	}
	m.sealed.Store(round)
	m.loss.Store(uint64(NoLoss))
	m.Pending.Drain()
	m.offered.Store(0)
}

// Covers reports whether Dirty and Pending hold every change since a round.
func (m *Marks) Covers(round uint64) bool { return round != 0 && round == m.sealed.Load() }
