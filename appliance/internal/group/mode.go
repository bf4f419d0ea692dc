package group

import (
	"cmp"
	"fmt"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/intercept"
)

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
