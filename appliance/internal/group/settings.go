package group

import (
	"cmp"
	"fmt"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/bandwidth"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/replicate/rpc"
)

// LimitTick is how often the limit is looked up by the clock.
const LimitTick = time.Second

// storedLimit is a schedule as DATA/gateway.json has it.
type storedLimit struct {
	Schedule string `json:"schedule"`
	Zone     string `json:"zone,omitempty"`

	common bool // the configured one of the gateway
}

// limiter holds the group's connections to the limit that its schedule names at the time. Safe for concurrent use.
type limiter struct {
	g *Group

	mu       sync.Mutex
	schedule *bandwidth.Schedule // nil: no limit
	common   bool                // the schedule is the gateway's, for all groups together that have none
	rate     bandwidth.Rate      // in force
	until    time.Time           // zero: it does not change
}

// startLimiter takes up the schedule that is kept, or else the configured one.
func startLimiter(g *Group) error {
	l := &limiter{g: g}
	g.limiter = l
	kept := g.Home.configuredLimit()
	if k := g.Record.Get().Limit; k != nil {
		kept = *k
	}
	return l.set(kept)
}

// parse reads a schedule; an empty one is none.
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

// set changes the schedule; what is on its way keeps to it at once.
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

// step applies what the schedule says now, and tells when that is another limit.
func (l *limiter) step(now time.Time) {
	l.mu.Lock()
	before := l.rate
	if l.schedule.At(now) != before || !l.until.IsZero() && !now.Before(l.until) {
		l.applyLocked(now)
	}
	after, tell := l.rate, !l.common || l.g.Name == api.DefaultGroup // once for all
	l.mu.Unlock()
	if before != after && tell {
		l.g.Event("info", "group.limit", fmt.Sprintf("group %s: the limit of the link is %s now, by its schedule", l.g.Name, after))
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

// describe says which limit is in force; nil without a schedule.
func (l *limiter) describe() *api.Limit {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.schedule == nil {
		return nil
	}
	return &api.Limit{Schedule: l.schedule.String(), Zone: l.schedule.Zone(time.Now()), BitsPerSecond: int64(l.rate), InForce: l.rate.String(), Until: l.until}
}

// ChangeLimit keeps a schedule and applies it. "default" goes back to the configured one.
func (g *Group) ChangeLimit(change *api.LimitChange) error {
	k := &storedLimit{Schedule: change.Schedule, Zone: change.Zone}
	effective := *k
	if change.Schedule == api.LimitDefault {
		k, effective = nil, g.Home.configuredLimit()
	} else if change.Schedule == "" {
		return fmt.Errorf("%w: the schedule is empty; unlimited is one", api.ErrInvalid)
	}
	if _, err := effective.parse(); err != nil {
		return err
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
	g.Event("info", "group.limit", fmt.Sprintf("group %s: limit of the link: %s", g.Name, text))
	return nil
}

// ChangeObjective keeps a recovery point objective and holds the lag against it from now on; 0 is none.
func (g *Group) ChangeObjective(seconds float64) error {
	d := time.Duration(seconds * float64(time.Second))
	if seconds < 0 || seconds != 0 && (d < time.Second || d > 30*24*time.Hour) {
		return fmt.Errorf("%w: an objective of %g s: 1 s to 30 days, or 0 for none", api.ErrInvalid, seconds)
	}
	if err := g.Record.Change(func(f *Record) { f.Objective = &d }); err != nil {
		return err
	}
	g.Event("info", "group.objective", fmt.Sprintf("group %s: recovery point objective %s", g.Name, d))
	return nil
}

func CheckWeight(weight int) error {
	if weight < 1 || weight > api.WeightMax {
		return api.At("weight", fmt.Errorf("%w: a weight of %d: want 1 to %d", api.ErrInvalid, weight, api.WeightMax))
	}
	return nil
}

// ChangeWeight keeps the group's weight, and applies it.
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

// DegradeMax bounds how long a flush may be told to wait before its group degrades; longer is for ever.
const DegradeMax = 24 * time.Hour

// SyncMode is a group's mode as DATA/gateway.json has it.
type SyncMode struct {
	On           bool          `json:"on"`
	DegradeAfter time.Duration `json:"degrade_after"` // ns
}

// ApplyMode gives the group the mode that is kept.
func (g *Group) ApplyMode() {
	if m := g.Record.Get().Sync; m != nil {
		after := m.DegradeAfter
		if m.On && g.Shared.renewals.Invalid() != nil {
			after = cmp.Or(after, cluster.UncertifiedWait)
		}
		g.Path.SetSync(intercept.SyncMode{On: m.On, DegradeAfter: after})
		if m.On && !bool(g.Proc.Config.Replication) {
			g.Home.degraded(true, "replication is off")
		}
	}
}

// degraded tells operators that mode sync does not hold at present, or does again.
func (g *Home) degraded(on bool, why string) {
	if on {
		g.Event("warning", "group.degraded", fmt.Sprintf("group %s: flushes are answered before they are committed: %s", g.Name, why))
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
