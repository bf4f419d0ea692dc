package plans

import (
	"context"

	"github.com/weirstor/weir/admin/api"
)

// StartOrder returns the machines of a plan with the IDs of their groups. The wait of each is at least the time that it has needed to pass
// its checks in the latest failover or move, for a site at which the checks cannot run.
func (s *Service) StartOrder(ctx context.Context, name string) (order []api.RunMachine, _ error) {
	p, err := s.store.get(ctx, name)
	if err != nil {
		return nil, err
	}
	booted := map[string]float64{}
	if r := p.lastRecovery(); r != nil && r.unfinished() {
		return nil, busy(r)
	} else if r != nil {
		for _, m := range r.Machines {
			for _, check := range m.Results {
				booted[m.GroupID] = max(booted[m.GroupID], check.AfterSeconds)
			}
		}
	}
	for _, m := range p.Plan.Machines {
		id := p.GroupIDs[m.Group]
		m.WaitSeconds += booted[id]
		order = append(order, api.RunMachine{PlanMachine: m, GroupID: id})
	}
	return order, nil
}
