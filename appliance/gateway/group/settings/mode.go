package settings

import (
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept"
)

// DegradeMax is the longest configurable wait of a flush before its group degrades to asynchronous
// mode.
const DegradeMax = 24 * time.Hour

// SyncMode is a group's replication mode as its record stores it.
type SyncMode struct {
	On           bool          `json:"on"`
	DegradeAfter time.Duration `json:"degrade_after"` // ns
}

// ApplyMode applies the stored replication mode to the write path.
func (m *Manager) ApplyMode() {
	if stored := m.opt.Store.Get().Sync; stored != nil {
		m.g.Path.SetSync(m.effectiveMode(*stored))
		if stored.On && !bool(m.g.Proc.Config.Replication) {
			m.opt.OnDegraded(true, "replication is off")
		}
	}
}

// RefreshMode calls ApplyMode if its result would differ from the mode in force.
func (m *Manager) RefreshMode() {
	if stored := m.opt.Store.Get().Sync; stored != nil && m.effectiveMode(*stored) != m.g.Path.SyncStatus().SyncMode {
		m.ApplyMode()
	}
}

// servedWait limits the wait of a flush while the standby site catches up after a failover.
const servedWait = 5 * time.Second

// effectiveMode limits the wait for commits that are known to take long. A group that is served on
// standby disks commits nothing until it has read them, and its hosts must not hang for those
// hours, nor for the backlog that follows.
func (m *Manager) effectiveMode(stored SyncMode) intercept.SyncMode {
	mode := intercept.SyncMode{On: stored.On, DegradeAfter: stored.DegradeAfter}
	if !stored.On || stored.DegradeAfter != 0 {
		return mode
	}

	seen, _, _ := m.g.Cluster.LatestOf(m.g.Path.ID())
	now := m.g.Path.SyncStatus()
	catchingUp := now.Degraded && now.DegradeAfter == servedWait
	if m.opt.Uncertified() {
		mode.DegradeAfter = cluster.UncertifiedWait
	} else if describe.Served(seen) && (m.opt.Comparing() || catchingUp) {
		mode.DegradeAfter = servedWait
	}

	return mode
}

// Mode describes the group's mode.
func (m *Manager) Mode() api.GroupMode {
	st := m.g.Path.SyncStatus()
	mode := api.GroupMode{
		Mode:         api.ModeAsync,
		DegradeAfter: st.DegradeAfter.Seconds(),
		Waiting:      st.Waiting,
		Degraded:     st.Degraded || (st.On && !bool(m.g.Proc.Config.Replication)),
	}
	if st.On {
		mode.Mode = api.ModeSync
	}
	return mode
}
