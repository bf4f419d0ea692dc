package failbacks

import (
	"cmp"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/gate"
	"github.com/weirstor/weir/appliance/internal/group"
	"github.com/weirstor/weir/appliance/recovery/failback"
)

func operation(groupID, machine, advice string) gate.Op {
	return gate.Op{Kind: gate.MachineFailback, Subject: groupID, Target: machine, Advice: advice}
}

// unfinishedAtNode reports the machines of all unfinished failbacks to the node's gate.
func (s *Manager) unfinishedAtNode() (ops []gate.Op) {
	for _, r := range s.coordinator.Runs() {
		for _, m := range r.Machines {
			if unfinished(r) {
				ops = append(ops, operation(m.GroupID, m.Name, failback.HowToEnd(r.FailbackScope, r.Stage)))
			}
		}
	}
	return ops
}

// Permitted reports to the gate of g the failback that may change its VM. A failback that was given up can leave its permit open, so
// the permit counts only until the cluster reports the end.
func (s *Manager) Permitted(g *group.Group) []gate.Op {
	p, _ := s.gateway.Permits.Load(g.Path.ID().String()) // a damaged permit allows nothing
	run, over := s.agent.Find(p.Failback)
	if !p.Open() || over {
		return nil
	}
	scope := cmp.Or(run.FailbackScope, api.FailbackScope{Machine: p.Machine})
	return []gate.Op{operation(p.Group, p.Machine, failback.HowToEnd(scope, run.Stage))}
}
