package planservice

import (
	"context"

	"github.com/weirstor/weir/admin/api"
)

// StartOrder returns the selected machines of a plan with the IDs of their groups. The wait of each
// is at least the time that it has needed to pass its checks in its failover or move, for a site at
// which the checks cannot run.
func (s *Service) StartOrder(ctx context.Context, name string, only api.Selection) (order []api.RunMachine, _ error) {
	p, groups, err := s.viewOne(ctx, name)
	if err != nil {
		return nil, err
	}
	if r := p.lastRecovery(); r != nil && r.unfinished() {
		return nil, busy(r)
	}

	selected, err := p.selected(groups, only)
	if err != nil {
		return nil, err
	}

	for _, m := range p.only(selected).Plan.Machines {
		id, booted := p.GroupIDs[m.Group], 0.0
		if ran := machineOf(p.holder(groups, id), id); ran != nil {
			for _, check := range ran.Results {
				booted = max(booted, check.AfterSeconds)
			}
		}
		m.WaitSeconds += booted
		order = append(order, api.RunMachine{PlanMachine: m, GroupID: id})
	}

	return order, nil
}
