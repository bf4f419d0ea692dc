package appliance

import (
	"fmt"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/raftstore"
	"github.com/weirstor/weir/replicate/rpc"
)

// groupByID returns what a status says of the group with a UUID; nil: nothing.
func groupByID(st *rpc.StatusReply, id string) *rpc.GroupStatus {
	for _, g := range st.GetGroups() {
		if uuidText(g.GetGroup()) == id {
			return g
		}
	}
	return nil
}

// DefaultRetention is the rule that reaches back a week.
func DefaultRetention() api.Retention {
	r := raftstore.DefaultRule()
	return api.Retention{Last: r.GetLast(), Minutely: r.GetMinutely(), Hourly: r.GetHourly(), Daily: r.GetDaily()}
}

// describeKept says how far the points of a group reach; nil where the provider does not tell.
func describeKept(g *rpc.GroupStatus) *api.Kept {
	k := g.GetKept()
	if k == nil {
		return nil
	}
	out := &api.Kept{LockDays: k.GetLockDays(), LockedPoints: k.GetLockedPoints(), GrowthBytes: int64(k.GetGrowth())}
	if k.GetOldest() != 0 {
		out.Oldest = time.Unix(0, k.GetOldest())
	}
	if len(g.GetVolumes()) == 0 {
		return out
	}
	command := "weir snapshot retention " + g.GetVolumes()[0].GetName()
	switch {
	case k.GetOldDefault():
		out.Note = fmt.Sprintf("only the newest %d points are kept; a week of them may take %s more: %s --default",
			g.GetKeepLast(), humanize.IBytes(2*g.GetHeldBytes()), command)
	case k.GetAdopted() && time.Since(out.Oldest) < 7*24*time.Hour:
		out.Note = fmt.Sprintf("since the update a week of points is kept; to go back: %s --keep-last %d", command, raftstore.DefaultKeepLast)
	}
	return out
}

// keptWatch has what was seen last of each group, by UUID. With it every node, and the group's gateway, tells of a change, wherever that was made.
type keptWatch map[string]*rpc.Kept

func (w keptWatch) look(g *rpc.GroupStatus, event func(level, kind, text string)) {
	id, now := uuidText(g.GetGroup()), describeKept(g)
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
