package stages

import (
	"sync"
	"time"
)

const (
	epochsKept = 256
	// Window is how far back a Snapshot looks.
	Window = time.Minute
)

// Meter measures one group. Safe for concurrent use; what changes it is called in the order in which an epoch travels.
type Meter struct {
	now func() time.Time

	mu struct {
		sync.Mutex
		stage    Stage
		since    time.Time
		open     Epoch   // under way
		recent   []Epoch // oldest first, at most epochsKept
		total    Times   // of all epochs that ended
		counted  Totals
		answered Spent // since the last Divide
		progress progress

		working, awaiting int // pieces
	}
}

// Epoch is what one epoch took.
type Epoch struct {
	Ended     time.Time
	Times     Times
	CPU       time.Duration // of packaging, on its processor
	HostBytes int64         // that hosts wrote
	PackBytes int64         // that were sent for it
}

// Totals are sums since the process started. They never fall, but for Sending, which becomes other stages' time.
type Totals struct {
	Times     Times
	CPU       time.Duration
	HostBytes int64
	PackBytes int64
}

// NewMeter returns a Meter in stage Connecting.
func NewMeter(now func() time.Time) *Meter {
	m := &Meter{now: now}
	m.mu.since = now()
	return m
}

// Enter ends the present stage, begins s, and returns the one that ended.
func (m *Meter) Enter(s Stage) Stage {
	m.mu.Lock()
	defer m.mu.Unlock()
	before := m.mu.stage
	m.passLocked(m.stageLocked())
	m.mu.stage = s
	return before
}

// passLocked gives the time up to now to s.
func (m *Meter) passLocked(s Stage) {
	now := m.now()
	if d := now.Sub(m.mu.since); d > 0 {
		m.mu.open.Times[s] += d
	}
	m.mu.since = now
}

// stageLocked is the present stage. Packaging of which some pieces wait for the provider, and none is worked on, is Sending.
func (m *Meter) stageLocked() Stage {
	if m.mu.stage == Packaging && m.mu.working == 0 && m.mu.awaiting > 0 {
		return Sending
	}
	return m.mu.stage
}

// Work notes that a piece has a processor or waits for one, until end is called.
func (m *Meter) Work() (end func()) { return m.during(&m.mu.working) }

// Await notes that a piece waits for the provider, until end is called.
func (m *Meter) Await() (end func()) { return m.during(&m.mu.awaiting) }

func (m *Meter) during(pieces *int) (end func()) {
	add := func(n int) {
		m.mu.Lock()
		defer m.mu.Unlock()
		before := m.stageLocked()
		if *pieces += n; m.stageLocked() != before {
			m.passLocked(before)
		}
	}
	add(1)
	return func() { add(-1) }
}

// Answered notes one answer of the provider.
func (m *Meter) Answered(s Spent) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.answered.Wall += s.Wall
	m.mu.answered.Disk += s.Disk
	m.mu.answered.Quorum += s.Quorum
}

// Divide gives what was spent Sending so far to the stages after it, by the answers since the last Divide, and begins s.
func (m *Meter) Divide(s Stage) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.passLocked(m.stageLocked())
	m.mu.open.Times.divide(m.mu.answered)
	m.mu.answered = Spent{}
	m.mu.stage = s
}

// Packaged notes the processor time of packaging an epoch.
func (m *Meter) Packaged(cpu time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.open.CPU += cpu
}

// End closes the epoch under way, which is committed, begins Idle, and returns what the epoch took.
func (m *Meter) End(hostBytes, packBytes int64) Times {
	m.mu.Lock()
	defer m.mu.Unlock()
	took := m.endLocked(hostBytes, packBytes)
	m.mu.stage, m.mu.progress = Idle, progress{}
	return took
}

// EndEarlier is End where the next epoch has begun already: its stage and progress stay. The time is that since the commit before.
func (m *Meter) EndEarlier(hostBytes, packBytes int64) Times {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.endLocked(hostBytes, packBytes)
}

func (m *Meter) endLocked(hostBytes, packBytes int64) Times {
	m.passLocked(m.stageLocked())
	e := m.mu.open
	e.Times.divide(m.mu.answered)
	e.Ended, e.HostBytes, e.PackBytes = m.mu.since, hostBytes, packBytes
	m.mu.open, m.mu.answered = Epoch{}, Spent{}
	m.mu.total.Add(&e.Times)
	m.mu.counted.CPU += e.CPU
	m.mu.counted.HostBytes += hostBytes
	m.mu.counted.PackBytes += packBytes
	if len(m.mu.recent) == epochsKept {
		m.mu.recent = append(m.mu.recent[:0], m.mu.recent[1:]...)
	}
	m.mu.recent = append(m.mu.recent, e)
	return e.Times
}

// Reading is what a Meter knows at one moment.
type Reading struct {
	Stage  Stage         // present
	For    time.Duration // since when
	Epochs int           // that ended within Window
	Recent Epoch         // their sum, and what the epoch under way took so far
	Last   Epoch         // the latest that ended, whenever that was; zero: none did
	Totals Totals        // of everything, the epoch under way included

	UnderWay UnderWay
}

// Reading sums up the epochs that ended within Window and the one under way. Stages that have gone on for longer than
// Window count as Window.
func (m *Meter) Reading() Reading {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.now()
	open := m.mu.open
	s := Reading{Stage: m.stageLocked(), For: max(now.Sub(m.mu.since), 0), UnderWay: m.mu.progress.at(now)}
	open.Times[m.stageLocked()] += s.For
	s.Totals = m.mu.counted
	s.Totals.Times = m.mu.total
	s.Totals.Times.Add(&open.Times)
	s.Totals.CPU += open.CPU
	unanswered := max(open.Times[Sending]-m.mu.answered.Wall, 0) // a short answer says nothing of a long wait
	open.Times[Sending] -= unanswered
	open.Times.divide(m.mu.answered)
	open.Times[Sending] = unanswered
	for i := range open.Times {
		open.Times[i] = min(open.Times[i], Window)
	}
	s.Recent = open
	if n := len(m.mu.recent); n > 0 {
		s.Last = m.mu.recent[n-1]
	}
	for i := len(m.mu.recent) - 1; i >= 0; i-- {
		e := &m.mu.recent[i]
		if now.Sub(e.Ended) > Window {
			break
		}
		s.Epochs++
		s.Recent.Times.Add(&e.Times)
		s.Recent.CPU += e.CPU
		s.Recent.HostBytes += e.HostBytes
		s.Recent.PackBytes += e.PackBytes
	}
	return s
}

// LimitedBy reports whether a stage took three quarters of the last minute: what hosts write has to wait for it. A group that is
// younger than half a minute is limited by nothing.
func (m *Meter) LimitedBy(s Stage) bool {
	times, all := m.Reading().Recent.Times, time.Duration(0)
	for _, t := range times {
		all += t
	}
	return all >= Window/2 && times[s] >= all/4*3
}
