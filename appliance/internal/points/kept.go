package points

import (
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/raftstore"
	"github.com/weirstor/weir/replicate/rpc"
)

// DefaultRetention is the rule that reaches back a week.
func DefaultRetention() api.Retention {
	r := raftstore.DefaultRule()
	return api.Retention{Last: r.GetLast(), Minutely: r.GetMinutely(), Hourly: r.GetHourly(), Daily: r.GetDaily()}
}

// retentionWatch has what was seen last of each group, by UUID. With it every node, and the group's gateway, tells of a change, wherever that was made.
type retentionWatch map[string]*rpc.Kept

func (w retentionWatch) look(g *rpc.GroupStatus, event func(level, kind, text string)) {
	id, now := describe.UUID(g.GetGroup()), describe.Kept(g)
	if now == nil {
		return
	}
	before, name := w[id], g.GetGatewayName()+"/"+g.GetName()
	w[id] = g.GetKept()
	switch {
	case now.LockDays < before.GetLockDays():
		event("warning", "lock.shortened", fmt.Sprintf("the %d-day lock of group %s was shortened: it has %s", before.GetLockDays(), name, now.LockText()))
	case before != nil && now.LockDays > before.GetLockDays():
		event("info", "lock.set", fmt.Sprintf("group %s has %s", name, now.LockText()))
	}
	if g.GetKept().GetAdopted() && !before.GetAdopted() && now.Note != "" {
		event("info", "retention.adopted", fmt.Sprintf("group %s: %s", name, now.Note))
	}
}
