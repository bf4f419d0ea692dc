package group

import (
	"cmp"
	"context"
	"errors"

	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/replicate/rpc"
)

// The standby disks and the clone of a cutover have identities of their own, so the source stays
// readable for hosts. Only another gateway serves the volumes with the same identities.

// MarkOutdated closes the volumes of a group that was cut over to hosts, because another gateway
// may serve them. They stay closed after a restart, unless it returns an error. It does nothing for
// any other group.
func (g *Group) MarkOutdated() error {
	reason := g.Diverged.Get()
	if !errors.Is(reason, ErrMoved) {
		return nil
	}
	g.Path.MarkOutdated()
	return g.Record.Change(func(f *Record) {
		why := *cmp.Or(f.ReadOnly, readOnlyOf(reason))
		why.Outdated = true
		f.ReadOnly = &why
	})
}

func (f Record) markedOutdated() bool { return f.ReadOnly != nil && f.ReadOnly.Outdated }

// WatchHolder makes a group that is being started call MarkOutdated when it is given to another
// gateway after a cutover. migration returns the ID of the latest migration, under which a cutover
// holds the group in the cluster.
func (g *Group) WatchHolder(migration func() string) {
	g.closing.Every("holder after a cutover", cluster.PollInterval, func(ctx context.Context) {
		if g.Record.Get().markedOutdated() || !errors.Is(g.Diverged.Get(), ErrMoved) {
			return
		}
		if seen, _, _ := g.Cluster.LatestOf(g.Path.ID()); !g.givenAway(seen, migration()) {
			return
		}

		st, err := g.Cluster.RefreshGroup(ctx, g.Path.ID()) // the cached status may be from before this gateway had the group
		if err != nil || !g.givenAway(cluster.GroupByID(st, g.Path.ID().String()), migration()) {
			return
		}
		if err := g.MarkOutdated(); err != nil {
			g.Proc.Log.Warn("cannot record that the volumes are outdated; retrying", "group", g.Name, "err", err)
		}
	})
}

// givenAway reports whether a failover or another gateway has taken the group, or a node has chosen
// another gateway to serve it.
func (g *Group) givenAway(seen *rpc.GroupStatus, migration string) bool {
	if seen == nil {
		return false
	}
	holder, chosen := describe.UUID(seen.GetGateway()), seen.GetMachine().GetLive().GetGateway()
	taken := holder != migration && holder != g.Shared.GatewayID.String()
	assigned := chosen != "" && chosen != g.Proc.CertName
	return taken || assigned
}
