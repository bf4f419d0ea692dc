package appliance

import (
	"fmt"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/bandwidth"
	"github.com/weirstor/weir/replicate/rpc"
)

// limitTick is how often the limit is looked up by the clock.
const limitTick = time.Second

// keptLimit is a schedule as DATA/gateway.json has it.
type keptLimit struct {
	Schedule string `json:"schedule"`
	Zone     string `json:"zone,omitempty"`

	common bool // the configured one of the gateway
}

// limiter holds the group's connections to the limit that its schedule names at the time. Safe for concurrent use.
type limiter struct {
	g *group

	mu       sync.Mutex
	schedule *bandwidth.Schedule // nil: no limit
	common   bool                // the schedule is the gateway's, for all groups together that have none
	rate     bandwidth.Rate      // in force
	until    time.Time           // zero: it does not change
}

// startLimiter takes up the schedule that is kept, or else the configured one.
func startLimiter(g *group) error {
	l := &limiter{g: g}
	g.limiter = l
	kept := g.home.configuredLimit()
	if k := g.record.get().Limit; k != nil {
		kept = *k
	}
	return l.set(kept)
}

// parse reads a schedule; an empty one is none.
func (k keptLimit) parse() (*bandwidth.Schedule, error) {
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
func (l *limiter) set(k keptLimit) error {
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
	after, tell := l.rate, !l.common || l.g.name == api.DefaultGroup // once for all
	l.mu.Unlock()
	if before != after && tell {
		l.g.event("info", "group.limit", fmt.Sprintf("group %s: the limit of the link is %s now, by its schedule", l.g.name, after))
	}
}

func (l *limiter) applyLocked(now time.Time) {
	l.rate, l.until = l.schedule.At(now), l.schedule.Next(now)
	l.g.home.traffic.Limit.Set(float64(l.rate) / 8)
	var common *rpc.Limit
	if l.common {
		common = &l.g.shared.limit
		common.Set(float64(l.rate) / 8)
	}
	l.g.home.traffic.Common.Store(common)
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

// changeLimit keeps a schedule and applies it. "default" goes back to the configured one.
func (g *group) changeLimit(change *api.LimitChange) error {
	k := &keptLimit{Schedule: change.Schedule, Zone: change.Zone}
	effective := *k
	if change.Schedule == api.LimitDefault {
		k, effective = nil, g.home.configuredLimit()
	} else if change.Schedule == "" {
		return fmt.Errorf("%w: the schedule is empty; unlimited is one", api.ErrInvalid)
	}
	if _, err := effective.parse(); err != nil {
		return err
	}
	if err := g.record.change(func(f *groupFile) { f.Limit = k }); err != nil {
		return err
	}
	if err := g.limiter.set(effective); err != nil {
		return err
	}
	text := "none"
	if d := g.limiter.describe(); d != nil {
		text = fmt.Sprintf("%s by the clock of %s; %s now", d.Schedule, d.Zone, d.InForce)
	}
	g.event("info", "group.limit", fmt.Sprintf("group %s: limit of the link: %s", g.name, text))
	return nil
}

// changeObjective keeps a recovery point objective and holds the lag against it from now on; 0 is none.
func (g *group) changeObjective(seconds float64) error {
	d := time.Duration(seconds * float64(time.Second))
	if seconds < 0 || seconds != 0 && (d < time.Second || d > 30*24*time.Hour) {
		return fmt.Errorf("%w: an objective of %g s: 1 s to 30 days, or 0 for none", api.ErrInvalid, seconds)
	}
	if err := g.record.change(func(f *groupFile) { f.Objective = &d }); err != nil {
		return err
	}
	g.event("info", "group.objective", fmt.Sprintf("group %s: recovery point objective %s", g.name, d))
	return nil
}
