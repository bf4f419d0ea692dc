package stages

import (
	"sync"
	"time"
)

const (
	epochsKept = 256
	// Window is the period that a Reading covers.
	Window = time.Minute
)

// Meter measures the stages of one group. It is safe for concurrent use. The methods that update it
// must be called in the order in which an epoch passes through the stages.
type Meter struct {
	now func() time.Time

	mu struct {
		sync.Mutex
		stage    Stage
		since    time.Time
		open     Epoch   // the epoch in progress
		recent   []Epoch // oldest first, at most epochsKept
		total    Times   // of all epochs that ended
		counted  Totals
		answered CallTimes // since the last Apportion
		progress progress

		working, awaiting int // number of pieces in Work and in Await
	}
}

// Epoch holds the measurements of one epoch.
type Epoch struct {
	Ended     time.Time
	Times     Times
	CPU       time.Duration // CPU time of packaging
	HostBytes int64         // bytes that hosts wrote
	PackBytes int64         // bytes of packs sent, without the deduplicated blocks
}

// linkBytesMin is the size below which an epoch's time on the link consists mostly of round trips.
const linkBytesMin = 256 << 10

// LinkTime returns the part of the epoch's time that is proportional to its PackBytes. It is 0 for
// a small epoch.
func (e *Epoch) LinkTime() time.Duration {
	if e.PackBytes < linkBytesMin {
		return 0
	}
	return e.Times[Link]
}

// Totals are sums since the process started. They never decrease, except for Sending, whose time is
// later moved to other stages.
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

// Enter switches to stage s and returns the previous stage.
func (m *Meter) Enter(s Stage) Stage {
	m.mu.Lock()
	defer m.mu.Unlock()
	before := m.mu.stage
	m.passLocked(m.stageLocked())
	m.mu.stage = s
	return before
}

// passLocked attributes the time since the last update to s.
func (m *Meter) passLocked(s Stage) {
	now := m.now()
	if d := now.Sub(m.mu.since); d > 0 {
		m.mu.open.Times[s] += d
	}
	m.mu.since = now
}

// stageLocked returns the current stage. Packaging counts as Sending while some pieces wait for the
// provider and none is being worked on.
func (m *Meter) stageLocked() Stage {
	if m.mu.stage == Packaging && m.mu.working == 0 && m.mu.awaiting > 0 {
		return Sending
	}
	return m.mu.stage
}

// Work records that a piece is using or waiting for a CPU, until end is called.
func (m *Meter) Work() (end func()) { return m.during(&m.mu.working) }

// Await records that a piece is waiting for the provider, until end is called.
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

// RecordReply records the timing of one reply from the provider.
func (m *Meter) RecordReply(s CallTimes) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.answered.Wall += s.Wall
	m.mu.answered.Disk += s.Disk
	m.mu.answered.Quorum += s.Quorum
}

// Apportion apportions the Sending time so far among Link, ProviderDisk and Quorum, according to
// the replies since the last Apportion. It then switches to stage s.
func (m *Meter) Apportion(s Stage) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.passLocked(m.stageLocked())
	m.mu.open.Times.divide(m.mu.answered)
	m.mu.answered = CallTimes{}
	m.mu.stage = s
}

// AddCPUTime adds CPU time spent on packaging the current epoch.
func (m *Meter) AddCPUTime(cpu time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.open.CPU += cpu
}

// End finishes the current epoch after its commit, switches to Idle, and returns its measurements.
func (m *Meter) End(hostBytes, packBytes int64) Epoch {
	m.mu.Lock()
	defer m.mu.Unlock()
	took := m.endLocked(hostBytes, packBytes)
	m.mu.stage, m.mu.progress = Idle, progress{}
	return took
}

// EndEarlier is like End when the next epoch has already begun. It keeps that epoch's stage and
// progress, and returns the measurements since the previous commit.
func (m *Meter) EndEarlier(hostBytes, packBytes int64) Epoch {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.progress.dropEarlier(m.now())
	return m.endLocked(hostBytes, packBytes)
}

func (m *Meter) endLocked(hostBytes, packBytes int64) Epoch {
	m.passLocked(m.stageLocked())
	e := m.mu.open
	e.Times.divide(m.mu.answered)
	e.Ended, e.HostBytes, e.PackBytes = m.mu.since, hostBytes, packBytes
	m.mu.open, m.mu.answered = Epoch{}, CallTimes{}
	m.mu.total.Add(&e.Times)
	m.mu.counted.CPU += e.CPU
	m.mu.counted.HostBytes += hostBytes
	m.mu.counted.PackBytes += packBytes

	if len(m.mu.recent) == epochsKept {
		m.mu.recent = append(m.mu.recent[:0], m.mu.recent[1:]...)
	}

	m.mu.recent = append(m.mu.recent, e)
	return e
}

// Reading holds the measurements of a Meter at one moment.
type Reading struct {
	Stage  Stage         // the current stage
	For    time.Duration // time spent in it so far
	Epochs int           // number of epochs that ended within Window
	Recent Epoch         // sum of those epochs and the one in progress
	Last   Epoch         // the last finished epoch, however old; zero if there is none
	Totals Totals        // totals of all epochs, including the one in progress

	UnderWay Progress
}

// Reading sums the epochs that ended within Window and the one in progress. Each stage time of the
// epoch in progress is capped at Window.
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
	unanswered := max(open.Times[Sending]-m.mu.answered.Wall, 0) // do not apportion a long wait by the timing of a short reply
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
