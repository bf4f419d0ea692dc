package intercept

import (
	"cmp"
	"time"
)

// Pending is what waits in the log.
type Pending struct {
	Epochs       int       // sealed, not known to be committed
	Bytes        int64     // that hosts wrote in them
	OldestSealed time.Time // of them; zero: none
	OldestWrite  time.Time // when the first write came that is sealed and not committed, destaged or not; zero: none
	LogUsed      int64     // bytes
	LogBudget    int64     // bytes that it may use at present, beside the other groups of its pool
	EpochsSealed uint64    // since the group was opened
	Overflow     bool      // epochs were destaged before they were committed; what they changed waits too
	ActiveBytes  int64     // of log that the unsealed epoch takes
	OldestActive time.Time // when the first write of the unsealed epoch came; zero: it holds nothing
	Dirtying     float64   // bytes per second that hosts write, of late
	Draining     float64   // bytes per second of that which were committed, of late; 0: nothing yet
	NoSpace      string    // what there is no room for on the disk; "": there is
	FullSince    time.Time // since when writes wait for room in the log; zero: they do not
}

// Oldest is when the oldest write that is not committed came. For a write from before the start it may be late by one
// epoch. Zero: all is committed.
func (p *Pending) Oldest() time.Time {
	return cmp.Or(p.OldestWrite, p.OldestSealed, p.OldestActive)
}

// Pending returns what waits in the log.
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
