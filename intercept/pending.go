package intercept

import (
	"cmp"
	"time"
)

// Pending describes the writes that are not committed yet, and the state of the log.
type Pending struct {
	Epochs       int       // sealed epochs that are not known to be committed
	Bytes        int64     // bytes that hosts wrote in those epochs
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

// Oldest returns the arrival time of the oldest uncommitted write, or zero if everything is committed. For a write from before
// the last restart, the time may be up to one epoch too late.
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
