package gateway

import (
	"context"
	"fmt"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/gateway/group/settings"
)

// Settings changes the settings of groups, and explains their lag. It has no state.
type Settings struct {
	groups *group.Set
}

// NewSettings returns the service for the groups in a set.
func NewSettings(groups *group.Set) *Settings {
	return &Settings{groups: groups}
}

// ChangeGroup implements admin.GroupSettings. The changes survive a restart.
func (s *Settings) ChangeGroup(_ context.Context, groupName string, change api.GroupChange) (api.Group, error) {
	g, err := s.groups.Find(groupName)
	if err != nil {
		return api.Group{}, err
	}

	if change.Standby != nil {
		if err := g.Disks.ChangePolicy(*change.Standby); err != nil {
			return api.Group{}, err
		}
	}

	if change.Throttle != nil && g.Path.Throttle() != *change.Throttle {
		if err := g.Record.Change(func(f *group.Record) { f.Throttle = *change.Throttle }); err != nil {
			return api.Group{}, err
		}
		g.Path.SetThrottle(*change.Throttle)
		g.Event("info", "group.throttle", fmt.Sprintf("throttling of hosts while the group lags: %v", *change.Throttle))
	}

	if change.Weight != nil {
		if err := g.Settings.ChangeWeight(*change.Weight); err != nil {
			return api.Group{}, err
		}
	}

	if change.Limit != nil {
		if err := g.Settings.ChangeLimit(change.Limit); err != nil {
			return api.Group{}, err
		}
	}

	if change.Objective != nil {
		if err := g.Settings.ChangeObjective(*change.Objective); err != nil {
			return api.Group{}, err
		}
	}

	return g.Summary(), nil
}

// ExplainLag implements admin.LagExplainer.
func (s *Settings) ExplainLag(_ context.Context, group string) (api.Lag, error) {
	g, err := s.groups.Find(group)
	if err != nil {
		return api.Lag{}, err
	}
	return g.ExplainLag(), nil
}

// SetGroupMode implements admin.GroupSettings.
func (s *Settings) SetGroupMode(_ context.Context, groupName string, m api.GroupMode) (api.GroupMode, error) {
	g, err := s.groups.Find(groupName)
	if err != nil {
		return m, err
	}

	after := time.Duration(m.DegradeAfter * float64(time.Second))
	switch {
	case m.Mode != api.ModeAsync && m.Mode != api.ModeSync:
		return m, fmt.Errorf("%w: mode %q is neither async nor sync", api.ErrInvalid, m.Mode)
	case m.DegradeAfter < 0 || m.DegradeAfter > settings.DegradeMax.Seconds() || (m.Mode == api.ModeAsync && after != 0):
		return m, fmt.Errorf("%w: cannot degrade after %g s in mode %s: the time must be 0 to %v in mode sync, and unset in mode async", api.ErrInvalid,
			m.DegradeAfter, m.Mode, settings.DegradeMax)
	case m.Mode == api.ModeSync && g.Shipper == nil:
		return m, api.Advise(fmt.Errorf("%w: replication is off", api.ErrConflict), "start with --replication on")
	}

	kept := &settings.SyncMode{On: m.Mode == api.ModeSync, DegradeAfter: after}
	if err := g.Record.Change(func(f *group.Record) { f.Sync = kept }); err != nil {
		return m, err
	}

	g.Settings.ApplyMode()
	g.Event("info", "group.mode", fmt.Sprintf("group %s is in mode %s", g.Name, m.Mode))
	return g.Settings.Mode(), nil
}
