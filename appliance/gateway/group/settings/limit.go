package settings

import (
	"cmp"
	"fmt"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config/bandwidth"
	"github.com/weirstor/weir/replicate/rpc"
)

// LimitTick is how often the bandwidth schedule is evaluated.
const LimitTick = time.Second

// Limit is a bandwidth schedule as a record stores it.
type Limit struct {
	Schedule string `json:"schedule"`
	Zone     string `json:"zone,omitempty"`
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

// ApplyWhileClosed applies a group's own schedule, which may be empty, while the group has no
// Manager. That is the case during its restore.
func (k Limit) ApplyWhileClosed(traffic *rpc.Traffic, gateway *Limiter) {
	own := Limiter{Target: &traffic.Limit}
	_ = own.Set(k) // an invalid schedule is reported when the group opens
	own.replace(gateway, traffic)
}

// Limiter makes a limit follow a bandwidth schedule. It is safe for concurrent use.
type Limiter struct {
	Target *rpc.Limit

	changing sync.Mutex // makes the stored schedule the one that is applied

	mu       sync.Mutex
	schedule *bandwidth.Schedule // nil for no limit
	rate     bandwidth.Rate      // the current limit
	until    time.Time           // when the limit changes next; zero for never
}

// Set replaces the schedule. Transfers in progress adopt it immediately.
func (l *Limiter) Set(k Limit) error {
	s, err := k.Parse()
	if err != nil {
		return err
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.schedule = s
	l.applyLocked(time.Now())
	return nil
}

// Step applies the limit for the time now, and reports whether it has changed.
func (l *Limiter) Step(now time.Time) (_ bandwidth.Rate, changed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()

	before := l.rate
	expired := !l.until.IsZero() && !now.Before(l.until)
	if expired || l.schedule.At(now) != before {
		l.applyLocked(now)
	}
	return l.rate, l.rate != before
}

func (l *Limiter) applyLocked(now time.Time) {
	l.rate, l.until = l.schedule.At(now), l.schedule.Next(now)
	l.Target.Set(float64(l.rate) / 8)
}

// replace makes a group's traffic follow l, or the gateway's limit if l has no schedule.
func (l *Limiter) replace(gateway *Limiter, traffic *rpc.Traffic) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.schedule == nil {
		traffic.SetCommon(gateway.Target)
	} else {
		traffic.SetCommon(nil)
	}
}

// Describe returns the current limit, or nil if there is no schedule.
func (l *Limiter) Describe() *api.Limit {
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

// Change checks a schedule, passes it to store, and applies it. For the schedule "default", it
// stores nil and applies configured.
func (l *Limiter) Change(change api.LimitChange, configured Limit, store func(*Limit) error) error {
	stored := &Limit{Schedule: change.Schedule, Zone: change.Zone}
	switch change.Schedule {
	case api.LimitDefault:
		stored = nil
	case "":
		return fmt.Errorf("%w: the schedule is empty; for no limit, give unlimited", api.ErrInvalid)
	default:
		schedule, err := stored.Parse()
		if err != nil {
			return err
		}
		if err := schedule.CheckReachable(); err != nil {
			return fmt.Errorf("%w: %w", api.ErrInvalid, err)
		}
	}

	l.changing.Lock()
	defer l.changing.Unlock()
	if err := store(stored); err != nil {
		return err
	}
	return l.Set(*cmp.Or(stored, &configured))
}

// LimitText describes a limit in an event. l may be nil.
func LimitText(l *api.Limit) string {
	if l == nil {
		return "none"
	}
	return fmt.Sprintf("%s by the clock of %s; %s now", l.Schedule, l.Zone, l.InForce)
}

// ApplyLimitSchedule applies the limit that the group's own schedule has for the current time.
func (m *Manager) ApplyLimitSchedule() {
	if rate, changed := m.limiter.Step(time.Now()); changed {
		m.g.Event("info", "group.limit", fmt.Sprintf("group %s: the bandwidth limit is now %s, by its schedule", m.g.Name, rate))
	}
}

// Limit returns the group's own bandwidth limit, or else the gateway's, or nil.
func (m *Manager) Limit() *api.Limit {
	if own := m.limiter.Describe(); own != nil {
		return own
	}

	shared := m.opt.SharedLimit.Describe()
	if shared != nil {
		shared.Shared = true
	}
	return shared
}

// ChangeLimit stores and applies the group's own schedule. "default" returns to the configured one,
// or else to the gateway's limit.
func (m *Manager) ChangeLimit(change *api.LimitChange) error {
	store := func(k *Limit) error { return m.opt.Store.Change(func(f *Values) { f.Limit = k }) }
	if err := m.limiter.Change(*change, m.opt.ConfiguredLimit, store); err != nil {
		return err
	}

	m.limiter.replace(m.opt.SharedLimit, m.opt.Traffic)
	m.g.Event("info", "group.limit", fmt.Sprintf("group %s: bandwidth limit: %s", m.g.Name, LimitText(m.Limit())))
	return nil
}
