package judge

import (
	"cmp"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/replicate/rpc"
)

// Facts is what a daemon knows about a group and its machine.
type Facts struct {
	Now     time.Time
	Group   api.Group        // without its Recovery
	Cluster *rpc.GroupStatus // nil if the cluster does not know the group, or is unreachable
	Unknown string           // why the group's state is not known, as while it is being opened
	Purged  bool             // the cluster has deleted the group, and refuses its commits

	ReturnsWithOthers bool // the standby site also serves other groups of its home gateway
	HomeRevoked       bool // its home gateway is revoked, so it cannot return

	OneComputer bool // as in api.Recovery
	Standalone  bool // the daemon is weir up, whose user has chosen one computer

	LagLimit     time.Duration
	Standby      string // a value of api.StandbyPolicy.Mode
	GatewayDisks bool   // some group of the same gateway has a standby disk
	Volumes      []Volume
	Disks        []*rpc.DiskStatus // of this group
	DisksUnknown bool

	Suspect   []api.SuspectPoints // oldest first
	Plans     []api.PlanSummary   // only at a node
	Operation Operation           // zero if none is in progress
}

// Volume is a volume of a group.
type Volume struct {
	Name, ID    string
	Partial     bool // its first sync is not complete
	Exempt      bool // it needs no standby disk
	DiskPending bool // a standby disk is configured for it, but has not been added
}

// Operation is a restore, failback or adoption of a machine.
type Operation struct {
	Name         string // a value of api.MachineStatus.Operation
	Text, Action string
	Next, NextAt string // the next command and its place, if the operation waits for one
	Interrupted  bool
}

// FromCluster returns the facts that the cluster's status has about a group, which do not include
// its standby disks. Until the gateway has reported its policy, the defaults apply.
func FromCluster(g *rpc.GroupStatus, now time.Time) Facts {
	policy := g.GetContact().GetPolicy()
	f := Facts{
		Now:          now,
		Group:        describe.Group(g, now),
		Cluster:      g,
		Standby:      policy.GetStandby(),
		DisksUnknown: true,
		LagLimit:     cmp.Or(time.Duration(policy.GetLagLimitMs())*time.Millisecond, api.DefaultLagLimit),
	}

	for _, v := range g.GetVolumes() {
		f.Volumes = append(f.Volumes, Volume{
			Name:    v.GetName(),
			ID:      describe.UUID(v.GetVolume()),
			Partial: v.GetPartial(),
			Exempt:  describe.Exempt(g, v),
		})
	}

	return f
}

// AllFromCluster returns the facts about all groups of the cluster, with their standby disks.
func AllFromCluster(st *rpc.StatusReply, disks []*rpc.DiskStatus, now time.Time) (all []Facts) {
	disksOf, gatewayDisks := make(map[string][]*rpc.DiskStatus), make(map[string]bool)
	for _, d := range disks {
		id := string(d.GetDisk().GetGroup())
		disksOf[id] = append(disksOf[id], d)
	}

	for _, g := range st.GetGroups() {
		if len(disksOf[string(g.GetGroup())]) > 0 {
			gatewayDisks[g.GetGatewayName()] = true
		}
	}

	for _, g := range st.GetGroups() {
		f := FromCluster(g, now)
		if f.Group.Gateway.Retired && len(f.Volumes) == 0 && g.GetPoints() <= 1 {
			continue // the empty group that a restore has replaced
		}
		f.Disks, f.GatewayDisks = disksOf[string(g.GetGroup())], gatewayDisks[g.GetGatewayName()]
		if e, nodes := f.Group.Elsewhere, st.GetNodes(); e != nil && !e.Handover && len(nodes) == 1 {
			e.Node = cmp.Or(e.Node, nodes[0].GetName()) // the cluster does not record the node of every cutover
		}

		f.ReturnsWithOthers = describe.ReturnsWithOthers(st.GetGroups(), g)
		f.DisksUnknown = slices.ContainsFunc(f.Disks, func(d *rpc.DiskStatus) bool { return d.GetState() == api.DiskUnknown })
		all = append(all, f)
	}

	return all
}
