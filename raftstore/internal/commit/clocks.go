package commit

import (
	"sync"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
)

const tolerance = int64(rpc.ClockTolerance)

// clocks compares the leader's clock with those of the gateways, from one commit of a group to the
// next. The zero value is ready for use, and it is safe for concurrent use.
type clocks struct {
	mu   sync.Mutex
	last map[ident.GroupID]comparison
}

// comparison is the state of both clocks at the arrival of a commit. All numbers are nanoseconds.
type comparison struct {
	at   time.Time // for its monotonic reading
	now  int64     // the cluster's time
	sent int64     // the gateway's clock when it sent the commit; 0: unknown

	// How far the gateway's clock is behind, plus the delay of the link, at this commit and at the
	// one before. Either clock may have been set in between, so either number may apply to the epoch.
	behind       int64
	behindBefore int64
}

// arrival is the moment at which a commit has reached the leader.
type arrival struct {
	clock     int64     // the leader's clock, Unix nanoseconds
	monotonic time.Time // not affected if that clock is set
}

// compare records the arrival of a commit that the gateway has sent at the given time.
func (c *clocks) compare(group ident.GroupID, sent int64, arrived arrival) comparison {
	now, at := arrived.clock, arrived.monotonic
	if sent == 0 {
		return comparison{now: now}
	}

	c.mu.Lock()
	defer c.mu.Unlock()

	// If the leader's clock was set back and the gateway's was not, the points continue with the
	// former time. They would otherwise appear older than their content. A gateway gains nothing by
	// this, because the time never passes what the leader's clock would have shown.
	last, known := c.last[group]
	if continued := min(last.now+int64(at.Sub(last.at)), sent); known && continued > now+tolerance {
		now = continued
	}

	present := comparison{at: at, now: now, sent: sent, behind: now - sent, behindBefore: now - sent}
	if known {
		present.behindBefore = last.behind
	}

	if c.last == nil {
		c.last = map[ident.GroupID]comparison{}
	}
	c.last[group] = present
	return present
}

// dating is the cluster's view of the times of a commit.
type dating struct {
	shift int64 // see meta.ShiftedCommit
	first meta.FirstWrite
}

// date converts the times of a commit, and of its first write, to the cluster's clock. In doubt,
// the point appears later, and the time in which nothing changed appears shorter.
func (x comparison) date(st *meta.State, c *chain.Commit, firstWrite int64) dating {
	if x.sent == 0 {
		return dating{shift: st.ShiftFor(c.Group, c.Time, 0, x.now)}
	}

	d := dating{shift: st.ShiftFor(c.Group, c.Time, x.now-max(x.behind, x.behindBefore), x.now)}

	// Writes may have been lost at the start of a timeline, and before a resync.
	continues := c.Previous.Timeline == c.Timeline && !c.IsResync()
	plausible := firstWrite > 0 && firstWrite <= c.Time && c.Time <= x.sent
	if !continues || !plausible {
		return d
	}

	// A clock that seems behind may be right, on a slow link. The error of a clock that is ahead is
	// not known, because the delay hides a part of it.
	d.first.NotAfter = firstWrite + max(min(x.behind, x.behindBefore, d.shift), 0)
	if least := min(x.behind, x.behindBefore, 0); least >= -tolerance {
		d.first.NotBefore = firstWrite + least
	}
	return d
}
