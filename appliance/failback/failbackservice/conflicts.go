package failbackservice

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/failback"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/gateway/group"
)

func operation(groupID, machine, advice string) gate.Op {
	return gate.Op{Kind: gate.MachineFailback, Subject: groupID, Target: machine, Advice: advice}
}

// unfinishedAtNode reports the machines of all unfinished failbacks to the node's gate.
func (s *Manager) unfinishedAtNode() (ops []gate.Op) {
	for _, r := range s.coordinator.Runs() {
		for _, m := range r.Machines {
			if unfinished(r) {
				ops = append(ops, operation(m.GroupID, m.Title(), failback.HowToEnd(r.Command(), r.Stage)))
			}
		}
	}
	return ops
}

// Permitted reports to the gate of g the failback that may change its VM. A failback that was given
// up can leave its permit open, so the permit counts only until the cluster reports the end. An
// unreadable permit may belong to any failback of the machine.
func (s *Manager) Permitted(g *group.Group) []gate.Op {
	groupID, machine := g.Path.ID().String(), g.Name
	p, damage := s.gateway.Permits.Load(groupID)
	run, over := s.agent.Find(func(r api.FailbackRun) bool {
		return r.ID == p.Failback || damage != nil && slices.ContainsFunc(r.Machines, func(m api.FailbackMachine) bool { return m.GroupID == groupID })
	})

	handsOver := p.Served && p.Role == failback.AtStandby // its migration passes the gate
	if (damage == nil && !p.Open()) || over || handsOver {
		return nil
	}

	run.FailbackScope = cmp.Or(run.FailbackScope, api.FailbackScope{Machine: machine})
	advice := failback.HowToEnd(run.Command(), run.Stage)
	if _, _, unreachable := s.c.Cluster.Latest(); unreachable != nil && damage != nil {
		advice = fmt.Sprintf("its permit cannot be read: %v; wait until the cluster answers, or delete that file and its backup if the cluster is lost", damage)
	} else if unreachable != nil && p.Role == failback.AtHome {
		advice = reclaimAdvice(api.FailbackScope{Machine: machine})
	}

	return []gate.Op{operation(groupID, machine, advice)}
}
