package intercept

import (
	"cmp"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/classify"
)

// Count is a number of operations and their total size in bytes.
type Count struct {
	Ops   uint64 `json:"ops"`
	Bytes uint64 `json:"bytes"`
}

// Stats counts the requests to a volume since the group was opened.
type Stats struct {
	Reads   Count  `json:"reads"`
	Writes  Count  `json:"writes"`
	Zeroes  Count  `json:"zeroes"`
	Trims   Count  `json:"trims"`
	Flushes uint64 `json:"flushes"`
	// Tags counts the writes by the class that the tagger assigned to them.
	Tags [classify.NumClasses]Count `json:"tags"`
}

// counter is a Count that can be incremented concurrently.
type counter struct{ ops, bytes atomic.Uint64 }

func (c *counter) add(n int64) {
	c.ops.Add(1)
	c.bytes.Add(uint64(n))
}

func (c *counter) load() Count { return Count{Ops: c.ops.Load(), Bytes: c.bytes.Load()} }

// stats holds the live counters behind Stats.
type stats struct {
	reads, zeroes, trims counter
	flushes              atomic.Uint64
	tags                 [classify.NumClasses]counter
}

func (s *stats) wrote(t classify.Tag, n int64) { s.tags[t.Class()].add(n) }
func (s *stats) read(n int64)                  { s.reads.add(n) }
func (s *stats) zeroed(n int64)                { s.zeroes.add(n) }
func (s *stats) trimmed(n int64)               { s.trims.add(n) }
func (s *stats) flushed()                      { s.flushes.Add(1) }

// Stats returns the volume's request counts since the group was opened. It is safe for concurrent
// use.
func (v *Volume) Stats() Stats {
	s := Stats{
		Reads:   v.stats.reads.load(),
		Zeroes:  v.stats.zeroes.load(),
		Trims:   v.stats.trims.load(),
		Flushes: v.stats.flushes.Load(),
	}

	for i := range s.Tags {
		c := v.stats.tags[i].load()
		s.Tags[i] = c
		s.Writes.Ops += c.Ops
		s.Writes.Bytes += c.Bytes
	}

	return s
}

// Pending describes the writes that are not committed yet, and the state of the log.
type Pending struct {
	Epochs       int       // sealed epochs that are not known to be committed
	Bytes        int64     // bytes that hosts wrote in those epochs
	Expected     int64     // pack bytes that the tags predict for those epochs and the unsealed one
	OldestSealed time.Time // when the oldest of them was sealed; zero if there is none
	OldestWrite  time.Time // arrival of the oldest sealed, uncommitted write, even if destaged; zero if there is none
	LogUsed      int64     // bytes
	LogBudget    int64     // bytes that the log may use at present, given the other groups in its pool
	EpochsSealed uint64    // since the group was opened
	Overflow     bool      // uncommitted epochs were destaged; their changes are pending too
	ActiveBytes  int64     // log bytes of the unsealed epoch
	OldestActive time.Time // arrival of the first write of the unsealed epoch; zero if it is empty
	Dirtying     float64   // recent write rate of hosts, in bytes per second
	Draining     float64   // recent commit rate in host bytes per second; 0 before the first commit
	NoSpace      string    // the error caused by a full disk; empty if there is free space
	FullSince    time.Time // when writes began to wait for log space; zero if they are not waiting
}

// Oldest returns the arrival time of the oldest uncommitted write, or zero if everything is
// committed. For a write from before the last restart, the time may be up to one epoch too late.
func (p *Pending) Oldest() time.Time {
	return cmp.Or(p.OldestWrite, p.OldestSealed, p.OldestActive)
}

// Pending returns the current replication backlog and the state of the log.
func (g *Group) Pending() Pending {
	p := Pending{EpochsSealed: g.sealer.count.Load()}
	p.LogUsed, p.LogBudget = g.log.Used()
	since, _ := g.log.Since()
	p.ActiveBytes, p.OldestActive = since.Bytes, onClock(since.Began, g.opt.Now())
	p.Dirtying, p.Draining = g.meter.rates()
	p.NoSpace, p.FullSince = g.destager.noSpace()
	p.Overflow = g.ledger.baseEnd.Load() > g.ledger.committed.Load()
	g.stacks.Lock()
	defer g.stacks.Unlock()

	committed, layers := g.ledger.committedEnd(), g.stacks.current.Load().layers
	if layers[0].first > committed+1 {
		p.OldestWrite = g.arrivals.upTo(committed + 1).At
	}

	p.OldestActive = cmp.Or(g.stacks.topLocked().began, p.OldestActive)

	for _, l := range layers {
		if l.end == 0 || l.end > committed {
			p.Expected += l.expected()
		}
		if l.end == 0 || l.end <= committed {
			continue
		}

		p.Epochs++
		if p.OldestSealed.IsZero() {
			p.OldestSealed, p.OldestWrite = l.oldest, cmp.Or(p.OldestWrite, l.began)
		}

		for _, v := range *l.volumes.Load() {
			if v != nil {
				p.Bytes += v.hostBytes.Load()
			}
		}
	}

	return p
}

// rateMeter measures the rate at which hosts write and the rate at which their writes are
// committed.
type rateMeter struct {
	sync.Mutex
	wrote      uint64 // bytes at the last sample
	at         time.Time
	quiet      int       // consecutive samples without a write
	writeRate  float64   // recent average in bytes per second
	committed  time.Time // time of the last commit
	commitRate float64   // recent average in bytes per second; 0 before the first commit
}

const (
	meterEvery = time.Second
	meterFresh = 0.3 // weight of the newest value
	meterQuiet = 6   // idle samples that end a burst; longer than a file system journal's commit interval
)

// blend updates a moving average. The first value is used unchanged.
func blend(old, fresh float64) float64 {
	if old == 0 {
		return fresh
	}
	return (1-meterFresh)*old + meterFresh*fresh
}

// sample records the total number of bytes that hosts have written so far.
func (m *rateMeter) sample(wrote uint64, now time.Time) {
	m.Lock()
	defer m.Unlock()

	took := now.Sub(m.at).Seconds()
	if !m.at.IsZero() && took > 0 && wrote >= m.wrote {
		rate := float64(wrote-m.wrote) / took
		if m.quiet++; rate > 0 {
			m.quiet = 0
		}
		if m.writeRate = blend(m.writeRate, rate); m.writeRate < 1 || m.quiet >= meterQuiet {
			m.writeRate = 0
		}
	}

	m.wrote, m.at = wrote, now
}

func (m *rateMeter) resume(now time.Time) {
	m.Lock()
	defer m.Unlock()
	m.at = now
}

// commit records the commit of an epoch that was handed out at taken and holds the given number of
// host bytes.
func (m *rateMeter) commit(bytes int64, taken, now time.Time) {
	m.Lock()
	defer m.Unlock()
	if m.committed.After(taken) {
		taken = m.committed
	}
	m.committed = now
	if took := now.Sub(taken).Seconds(); took > 0 && bytes > 0 {
		m.commitRate = blend(m.commitRate, float64(bytes)/took)
	}
}

func (m *rateMeter) rates() (dirtying, draining float64) {
	m.Lock()
	defer m.Unlock()
	return m.writeRate, m.commitRate
}

// sampleMeter samples the write rate and the latencies. Only the sealer calls it. woken is true
// after an idle period, which is then left out of the measurement.
func (g *Group) sampleMeter(woken bool) {
	var wrote uint64
	now := g.opt.Now()
	for _, v := range g.Volumes() {
		s := v.Stats()
		wrote += s.Writes.Bytes
		if woken {
			v.latency.at = now
		}
		v.latency.sample(now)
	}

	if woken {
		g.meter.resume(now)
	} else {
		g.meter.sample(wrote, now)
	}
}

// activity records whether the group is in use, so that the sealer can stop its timers while it is
// idle. Recording a use normally costs one atomic load.
type activity struct {
	used atomic.Bool   // set if the group was used since the sealer last checked
	wake chan struct{} // signalled when used becomes true
}

// idleSamples is the number of idle samples after which the timers stop. By then the recent rates
// and latencies have decayed to zero.
const idleSamples = int(2*latencyEvery/meterEvery) + 3

func newActivity() *activity { return &activity{wake: make(chan struct{}, 1)} }

func (a *activity) note() {
	if a.used.Load() || a.used.Swap(true) {
		return
	}
	select {
	case a.wake <- struct{}{}:
	default:
	}
}
