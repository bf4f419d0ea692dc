package settings

import (
	"cmp"
	"fmt"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/rpc"
)

// Values are the settings of a whole group, as its record stores them.
type Values struct {
	Sync      *SyncMode      `json:"sync,omitempty"`
	Throttle  bool           `json:"throttle,omitempty"`  // hosts are slowed down while the group lags
	Limit     *Limit         `json:"limit,omitempty"`     // bandwidth limit; nil for the configured one
	Objective *time.Duration `json:"objective,omitempty"` // recovery point objective in ns; nil for the configured one
	Weight    int            `json:"weight,omitempty"`    // 0 for the configured one
}

// ManagerOptions connect a Manager to its group. All fields are required.
type ManagerOptions struct {
	Store           Store[Values]
	ConfiguredLimit Limit        // of this group alone
	Traffic         *rpc.Traffic // of the group's connections
	SharedLimit     *Limiter     // of all groups without a limit of their own

	ApplyWeight func()                    // applies the stored weight, or else the configured one
	OnDegraded  func(on bool, why string) // see intercept.Options
	Comparing   func() bool               // reports whether the group must read its adopted disks before it can commit
	Uncertified func() bool               // reports whether the gateway's certificate is invalid
}

// Manager changes and applies the Values of a group. It is safe for concurrent use.
type Manager struct {
	g       Group
	opt     ManagerOptions
	limiter *Limiter
}

// NewManager returns a manager. The stored values take effect with Apply.
func NewManager(g Group, opt ManagerOptions) *Manager {
	return &Manager{g: g, opt: opt, limiter: &Limiter{Target: &opt.Traffic.Limit}}
}

// Apply applies the stored mode, throttle and bandwidth limit.
func (m *Manager) Apply() error {
	stored := m.opt.Store.Get()
	m.ApplyMode()
	m.g.Path.SetThrottle(stored.Throttle)
	if err := m.limiter.Set(*cmp.Or(stored.Limit, &m.opt.ConfiguredLimit)); err != nil {
		return err
	}
	m.limiter.replace(m.opt.SharedLimit, m.opt.Traffic)
	return nil
}

// ChangeObjective stores a recovery point objective, against which the lag is measured from now on.
// Zero means none.
func (m *Manager) ChangeObjective(seconds float64) error {
	d := time.Duration(seconds * float64(time.Second))
	outOfRange := d < time.Second || d > 30*24*time.Hour
	if seconds < 0 || (seconds != 0 && outOfRange) {
		return fmt.Errorf("%w: an RPO of %g s: give 1 s to 30 days, or 0 for none", api.ErrInvalid, seconds)
	}
	if err := m.opt.Store.Change(func(f *Values) { f.Objective = &d }); err != nil {
		return err
	}
	m.g.Event("info", "group.objective", fmt.Sprintf("group %s: recovery point objective %s", m.g.Name, d))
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
func (m *Manager) ChangeWeight(weight int) error {
	if err := CheckWeight(weight); err != nil {
		return err
	}
	if err := m.opt.Store.Change(func(f *Values) { f.Weight = weight }); err != nil {
		return err
	}
	m.opt.ApplyWeight()
	m.g.Event("info", "group.weight", fmt.Sprintf("group %s has weight %d", m.g.Name, weight))
	return nil
}
