package group

import (
	"fmt"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config/bandwidth"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/replicate/rpc"
)

// LimitTick is how often the bandwidth schedule is evaluated.
const LimitTick = time.Second

// storedLimit is a bandwidth schedule as the group's record stores it.
type storedLimit struct {
	Schedule string `json:"schedule"`
	Zone     string `json:"zone,omitempty"`

	common bool // it is the gateway's configured schedule
}

// limiter applies a bandwidth schedule to the group's connections. It is safe for concurrent use.
type limiter struct {
	g *Group

	mu       sync.Mutex
	schedule *bandwidth.Schedule // nil for no limit
	common   bool                // the limit is the gateway's, shared by all groups without their own
	rate     bandwidth.Rate      // the current limit
	until    time.Time           // when the limit changes next; zero for never
}

// startLimiter applies the stored schedule, or else the configured one.
func startLimiter(g *Group) error {
	l := &limiter{g: g}
	g.limiter = l
	kept := g.Home.configuredLimit()
	if k := g.Record.Get().Limit; k != nil {
		kept = *k
	}
	return l.set(kept)
}

// parse parses the schedule. It returns nil for an empty one.
func (k storedLimit) parse() (*bandwidth.Schedule, error) {
	if k.Schedule == "" {
		return nil, nil
	}
	s, err := bandwidth.Parse(k.Schedule, k.Zone)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}
	return s, nil
}

// set replaces the schedule. Transfers in progress adopt it immediately.
func (l *limiter) set(k storedLimit) error {
	s, err := k.parse()
	if err != nil {
		return err
	}
	l.mu.Lock()
	l.schedule, l.common = s, k.common
	l.applyLocked(time.Now())
	l.mu.Unlock()
	return nil
}

// step applies the limit for the time now, and publishes an event if the limit has changed.
func (l *limiter) step(now time.Time) {
	l.mu.Lock()
	before := l.rate
	if l.schedule.At(now) != before || !l.until.IsZero() && !now.Before(l.until) {
		l.applyLocked(now)
	}
	after, tell := l.rate, !l.common || l.g.Name == api.DefaultGroup // a shared limit is reported only once
	l.mu.Unlock()
	if before != after && tell {
		l.g.Event("info", "group.limit", fmt.Sprintf("group %s: the bandwidth limit is now %s, by its schedule", l.g.Name, after))
	}
}

func (l *limiter) applyLocked(now time.Time) {
	l.rate, l.until = l.schedule.At(now), l.schedule.Next(now)
	l.g.Home.Traffic.Limit.Set(float64(l.rate) / 8)
	var common *rpc.Limit
	if l.common {
		common = &l.g.Shared.limit
		common.Set(float64(l.rate) / 8)
	}
	l.g.Home.Traffic.Common.Store(common)
}

// describe returns the current limit, or nil if there is no schedule.
func (l *limiter) describe() *api.Limit {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.schedule == nil {
		return nil
	}
	return &api.Limit{Schedule: l.schedule.String(), Zone: l.schedule.Zone(time.Now()), BitsPerSecond: int64(l.rate), InForce: l.rate.String(), Until: l.until}
}

// ChangeLimit stores and applies a schedule. "default" returns to the configured one.
func (g *Group) ChangeLimit(change *api.LimitChange) error {
	k := &storedLimit{Schedule: change.Schedule, Zone: change.Zone}
	effective := *k
	if change.Schedule == api.LimitDefault {
		k, effective = nil, g.Home.configuredLimit()
	} else if change.Schedule == "" {
		return fmt.Errorf("%w: the schedule is empty; for no limit, give unlimited", api.ErrInvalid)
	}
	schedule, err := effective.parse()
	if err != nil {
		return err
	}
	if err := schedule.CheckReachable(); err != nil && k != nil {
		return fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}
	if err := g.Record.Change(func(f *Record) { f.Limit = k }); err != nil {
		return err
	}
	if err := g.limiter.set(effective); err != nil {
		return err
	}
	text := "none"
	if d := g.limiter.describe(); d != nil {
		text = fmt.Sprintf("%s by the clock of %s; %s now", d.Schedule, d.Zone, d.InForce)
	}
	g.Event("info", "group.limit", fmt.Sprintf("group %s: bandwidth limit: %s", g.Name, text))
	return nil
}

// ChangeObjective stores a recovery point objective, against which the lag is measured from now on. Zero means none.
func (g *Group) ChangeObjective(seconds float64) error {
	d := time.Duration(seconds * float64(time.Second))
	if seconds < 0 || seconds != 0 && (d < time.Second || d > 30*24*time.Hour) {
		return fmt.Errorf("%w: an RPO of %g s: give 1 s to 30 days, or 0 for none", api.ErrInvalid, seconds)
	}
	if err := g.Record.Change(func(f *Record) { f.Objective = &d }); err != nil {
		return err
	}
	g.Event("info", "group.objective", fmt.Sprintf("group %s: recovery point objective %s", g.Name, d))
	return nil
}

// CheckWeight validates a group's weight.
func CheckWeight(weight int) error {
	if weight < 1 || weight > api.WeightMax {
		return api.At("weight", fmt.Errorf("%w: a weight of %d: want 1 to %d", api.ErrInvalid, weight, api.WeightMax))
	}
	return nil
}

// ChangeWeight stores and applies the group's weight.
func (g *Group) ChangeWeight(weight int) error {
	if err := CheckWeight(weight); err != nil {
		return err
	}
	if err := g.Record.Change(func(f *Record) { f.Weight = weight }); err != nil {
		return err
	}
	g.Path.SetWeight(weight)
	if g.Shipper != nil {
		g.Shipper.SetWeight(weight)
	}
	g.Event("info", "group.weight", fmt.Sprintf("group %s has weight %d", g.Name, weight))
	return nil
}

// DegradeMax is the longest configurable wait of a flush before its group degrades to asynchronous mode.
const DegradeMax = 24 * time.Hour

// SyncMode is a group's replication mode as its record stores it.
type SyncMode struct {
	On           bool          `json:"on"`
	DegradeAfter time.Duration `json:"degrade_after"` // ns
}

// ApplyMode applies the stored replication mode to the write path.
func (g *Group) ApplyMode() {
	if m := g.Record.Get().Sync; m != nil {
		g.Path.SetSync(g.effectiveMode(*m))
		if m.On && !bool(g.Proc.Config.Replication) {
			g.Home.degraded(true, "replication is off")
		}
	}
}

// RefreshMode calls ApplyMode if its result would differ from the mode in force.
func (g *Group) RefreshMode() {
	if m := g.Record.Get().Sync; m != nil && g.effectiveMode(*m) != g.Path.SyncStatus().SyncMode {
		g.ApplyMode()
	}
}

// servedWait limits the wait of a flush while the standby site catches up after a failover.
const servedWait = 5 * time.Second

// effectiveMode limits the wait for commits that are known to take long. A group that is served on standby disks commits nothing
// until it has read them, and its hosts must not hang for those hours, nor for the backlog that follows.
func (g *Group) effectiveMode(m SyncMode) intercept.SyncMode {
	mode := intercept.SyncMode{On: m.On, DegradeAfter: m.DegradeAfter}
	if !m.On || m.DegradeAfter != 0 {
		return mode
	}
	seen, _, _ := g.Cluster.LatestOf(g.Path.ID())
	record, now := g.Record.Get(), g.Path.SyncStatus()
	comparing := record.Act == ActOverwrite && len(record.Disks) > 0
	catchingUp := now.Degraded && now.DegradeAfter == servedWait
	if g.Shared.renewals.Invalid() != nil {
		mode.DegradeAfter = cluster.UncertifiedWait
	} else if describe.Served(seen) && (comparing || catchingUp) {
		mode.DegradeAfter = servedWait
	}
	return mode
}

// degraded publishes an event when synchronous mode stops or starts being honored.
func (g *Home) degraded(on bool, why string) {
	if on {
		g.Event("warning", "group.degraded", fmt.Sprintf("group %s: flushes are acknowledged before they are committed: %s", g.Name, why))
		return
	}
	g.Event("info", "group.sync", fmt.Sprintf("group %s: flushes wait for their commit again: %s", g.Name, why))
}

// Mode describes the group's mode.
func (g *Group) Mode() api.GroupMode {
	st := g.Path.SyncStatus()
	m := api.GroupMode{Mode: api.ModeAsync, DegradeAfter: st.DegradeAfter.Seconds(), Waiting: st.Waiting,
		Degraded: st.Degraded || st.On && !bool(g.Proc.Config.Replication)}
	if st.On {
		m.Mode = api.ModeSync
	}
	return m
}

// ApplyModes applies the stored mode of every group again. A certificate renewal changes how long synchronous flushes may wait.
func (s *Set) ApplyModes() {
	for _, g := range s.Serving() {
		g.ApplyMode()
	}
}
