package appliance

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/admin/api"
)

// groupControl passes what an operator asks of a group on to that group: settings, migration, failback, revert. It has no state.
type groupControl struct {
	groups *groupSet
}

// newGroupControl returns the service for the groups in a set.
func newGroupControl(groups *groupSet) *groupControl {
	return &groupControl{groups: groups}
}

// ChangeGroup implements admin.Groups. What it changes holds over restarts.
func (s *groupControl) ChangeGroup(_ context.Context, group string, change api.GroupChange) (api.Group, error) {
	g, err := s.groups.find(group)
	if err != nil {
		return api.Group{}, err
	}
	if change.Throttle != nil && g.path.Throttle() != *change.Throttle {
		if err := g.record.change(func(f *groupFile) { f.Throttle = *change.Throttle }); err != nil {
			return api.Group{}, err
		}
		g.path.SetThrottle(*change.Throttle)
		g.event("info", "group.throttle", fmt.Sprintf("slowing hosts down while the group lags: %v", *change.Throttle))
	}
	if change.Weight != nil {
		if err := g.changeWeight(*change.Weight); err != nil {
			return api.Group{}, err
		}
	}
	if change.Limit != nil {
		if err := g.changeLimit(change.Limit); err != nil {
			return api.Group{}, err
		}
	}
	if change.Objective != nil {
		if err := g.changeObjective(*change.Objective); err != nil {
			return api.Group{}, err
		}
	}
	return g.summary(), nil
}

func checkWeight(weight int) error {
	if weight < 1 || weight > api.WeightMax {
		return api.At("weight", fmt.Errorf("%w: a weight of %d: want 1 to %d", api.ErrInvalid, weight, api.WeightMax))
	}
	return nil
}

// changeWeight keeps the group's weight, and applies it.
func (g *group) changeWeight(weight int) error {
	if err := checkWeight(weight); err != nil {
		return err
	}
	if err := g.record.change(func(f *groupFile) { f.Weight = weight }); err != nil {
		return err
	}
	g.path.SetWeight(weight)
	if g.shipper != nil {
		g.shipper.SetWeight(weight)
	}
	g.event("info", "group.weight", fmt.Sprintf("group %s has weight %d", g.name, weight))
	return nil
}
