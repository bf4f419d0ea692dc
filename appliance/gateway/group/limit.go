package group

import (
	"cmp"
	"fmt"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/group/settings"
)

func (g *Shared) configuredLimit() settings.Limit {
	return settings.Limit{Schedule: g.Proc.Config.Limit, Zone: g.Proc.Config.LimitZone}
}

// loadLimit applies the gateway's stored bandwidth limit, or else the configured one.
func (g *Shared) loadLimit() error {
	g.limit.Target = &g.Cluster.Line.Limit
	if err := g.limit.Set(*cmp.Or(g.File.Get().GatewayLimit, new(g.configuredLimit()))); err != nil {
		return fmt.Errorf("the gateway's bandwidth limit: %w", err)
	}
	g.limitLoaded.Store(true)
	return nil
}

// Link describes the gateway's link. It may be called before Open.
func (g *Shared) Link() api.Link {
	figures := g.Cluster.Line.Figures()
	return api.Link{
		Limit:            g.limit.Describe(),
		Local:            figures.Local || g.hasOnlyOwnNode(),
		RoundTripSeconds: figures.RoundTrip.Seconds(),
		Loss:             figures.Loss,
		SentRate:         figures.Sent,
		ReceivedRate:     figures.Received,
	}
}

// hasOnlyOwnNode reports whether the cluster's only node runs in this process. Unlike the figures of
// the line, that is known without any traffic.
func (g *Shared) hasOnlyOwnNode() bool {
	return g.Proc.CheckStarted() == nil && g.Cluster.LocalNode != nil && g.Cluster.LocalNode.IsOnlyMember()
}

// ChangeLimit durably changes the gateway's bandwidth limit. It also works during a restore for
// which the start of the gateway waits.
func (g *Shared) ChangeLimit(change api.LimitChange) error {
	switch {
	case !g.Proc.HasGateway():
		return api.Advise(fmt.Errorf("%w: a provider node has no bandwidth limit", api.ErrUnsupported), "set it at the gateway")
	case !g.limitLoaded.Load():
		return cmp.Or(g.Proc.CheckStarted(), api.ErrUnavailable)
	}

	store := func(k *settings.Limit) error { return g.File.Change(func(f *GatewayFile) { f.GatewayLimit = k }) }
	if err := g.limit.Change(change, g.configuredLimit(), store); err != nil {
		return err
	}

	g.Proc.Event("info", "group.limit", "the gateway's bandwidth limit: "+settings.LimitText(g.limit.Describe()))
	return nil
}

// ApplyLimitSchedules applies the limits that the schedules of the gateway and of its groups have
// for the current time.
func (g *Shared) ApplyLimitSchedules(groups []*Entry) {
	if rate, changed := g.limit.Step(time.Now()); changed {
		g.Proc.Event("info", "group.limit", fmt.Sprintf("the gateway's bandwidth limit is now %s, by its schedule", rate))
	}

	for _, entry := range groups {
		if open := entry.Current().Group; open != nil {
			open.Settings.ApplyLimitSchedule()
		} else {
			entry.Home.limitWhileClosed()
		}
	}
}
