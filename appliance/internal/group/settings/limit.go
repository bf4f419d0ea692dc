package settings

import (
	"fmt"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config/bandwidth"
	"github.com/weirstor/weir/replicate/rpc"
)

// LimitTick is how often the bandwidth schedule is evaluated.
const LimitTick = time.Second

// Limit is a bandwidth schedule as the group's record stores it.
type Limit struct {
	Schedule string `json:"schedule"`
	Zone     string `json:"zone,omitempty"`

	Shared bool `json:"-"` // it is the gateway's configured schedule
}

// limiter applies a bandwidth schedule to the group's connections. It is safe for concurrent use.
type limiter struct {
	g       Group
	traffic *rpc.Traffic
	shared  *rpc.Limit

	mu       sync.Mutex
	schedule *bandwidth.Schedule // nil for no limit
	common   bool                // the limit is the gateway's, shared by all groups without their own
	rate     bandwidth.Rate      // the current limit
	until    time.Time           // when the limit changes next; zero for never
}

// Parse parses the schedule. It returns nil for an empty one.
func (k Limit) Parse() (*bandwidth.Schedule, error) {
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
func (l *limiter) set(k Limit) error {
	s, err := k.Parse()
	if err != nil {
		return err
	}
	l.mu.Lock()
	l.schedule, l.common = s, k.Shared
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
	l.traffic.Limit.Set(float64(l.rate) / 8)
	var common *rpc.Limit
	if l.common {
		common = l.shared
		common.Set(float64(l.rate) / 8)
	}
	l.traffic.SetCommon(common)
}

// describe returns the current limit, or nil if there is no schedule.
func (l *limiter) describe() *api.Limit {
	l.mu.Lock()
	defer l.mu.Unlock()

	if l.schedule == nil {
		return nil
	}

	return &api.Limit{
		Schedule:      l.schedule.String(),
		Zone:          l.schedule.Zone(time.Now()),
		BitsPerSecond: int64(l.rate),
		InForce:       l.rate.String(),
		Until:         l.until,
	}
}

// ApplyLimitSchedule applies the bandwidth limit that the schedule has for the current time.
func (m *Manager) ApplyLimitSchedule() { m.limiter.step(time.Now()) }

// Limit returns the current bandwidth limit, or nil if there is no schedule.
func (m *Manager) Limit() *api.Limit { return m.limiter.describe() }

// ChangeLimit stores and applies a schedule. "default" returns to the configured one.
func (m *Manager) ChangeLimit(change *api.LimitChange) error {
	k := &Limit{Schedule: change.Schedule, Zone: change.Zone}
	effective := *k
	if change.Schedule == api.LimitDefault {
		k, effective = nil, m.opt.ConfiguredLimit
	} else if change.Schedule == "" {
		return fmt.Errorf("%w: the schedule is empty; for no limit, give unlimited", api.ErrInvalid)
	}

	schedule, err := effective.Parse()
	if err != nil {
		return err
	}
	if err := schedule.CheckReachable(); err != nil && k != nil {
		return fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}
	if err := m.opt.Store.Change(func(f *Values) { f.Limit = k }); err != nil {
		return err
	}
	if err := m.limiter.set(effective); err != nil {
		return err
	}

	text := "none"
	if d := m.limiter.describe(); d != nil {
		text = fmt.Sprintf("%s by the clock of %s; %s now", d.Schedule, d.Zone, d.InForce)
	}

	m.g.Event("info", "group.limit", fmt.Sprintf("group %s: bandwidth limit: %s", m.g.Name, text))
	return nil
}
