package failbackservice

import (
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/gateway/targetname"
	"github.com/weirstor/weir/appliance/machine/hostconfig"
	"github.com/weirstor/weir/replicate/rpc"
)

// withDetachSteps adds the commands for the hosts that a failback waits for. The daemon that
// answers a request writes them, because no other daemon may choose commands for its operator.
func (s *Manager) withDetachSteps(run api.FailbackRun) api.FailbackRun {
	run.Machines = slices.Clone(run.Machines) // the agent keeps the original
	for i, m := range run.Machines {
		run.Machines[i].Detach = nil
		if m.Served && m.Hosts != "" && unfinished(run) {
			run.Machines[i].Detach = s.detachSteps(m.GroupID)
		}
	}
	return run
}

// detachSteps returns nothing while the cluster's status is not known.
func (s *Manager) detachSteps(group string) (steps []api.HostSteps) {
	id, err := groupID(group)
	if err != nil {
		return nil
	}

	seen, _, _ := s.c.Cluster.LatestOf(id)
	for _, v := range seen.GetVolumes() {
		volume, err := rpc.ToUUID(v.GetVolume())
		if err == nil && config.CheckVolumeName(v.GetName()) == nil {
			steps = append(steps, hostconfig.DetachVolume(v.GetName(), targetname.IQN(v.GetName(), volume))...)
		}
	}

	return steps
}
