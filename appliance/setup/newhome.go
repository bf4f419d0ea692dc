package setup

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/setup/service"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/raftstore/enroll"
)

// After a finished move, the two computers can exchange their roles. The standby host, which has the
// volumes, becomes a source host, and the former source host becomes its standby host. Each keeps its
// gateway, which only changes its cluster.

// statusOf asks a running service for its status.
func statusOf(ctx context.Context, r service.Role) (api.Status, error) {
	daemon, err := client.New(client.Options{Data: r.Data()})
	if err != nil {
		return api.Status{}, err
	}
	defer daemon.Close()
	return daemon.Status(ctx)
}

// hasOwnVolumes reports whether a gateway is known to be the home of attached volumes.
func hasOwnVolumes(ctx context.Context, gateway service.Role) bool {
	st, _ := statusOf(ctx, gateway)
	return slices.ContainsFunc(st.Groups, func(g api.Group) bool { return len(g.Volumes) > 0 && g.Attached() && g.ServedFor == "" })
}

// isFormerHome reports whether a gateway is known to be revoked, and to have no volumes.
func isFormerHome(ctx context.Context, gateway service.Role) bool {
	st, err := statusOf(ctx, gateway)
	inUse := slices.ContainsFunc(st.Groups, func(g api.Group) bool { return len(g.Volumes) > 0 || g.Health.State == api.HealthStarting })
	return err == nil && st.Outage != nil && st.Outage.Revoked && len(st.Groups) > 0 && !inUse
}

// checkNodeUnused refuses to give up this computer's node while anything but its own gateway needs it.
func (p *planner) checkNodeUnused(ctx context.Context) error {
	unit := service.Provider.Unit()
	var st api.Status
	err := atNode(ctx, service.Provider.Data(), func(ctx context.Context, node *client.Client) (err error) {
		if _, err = client.Do(ctx, node, calls.GetPlacement, calls.None{}); err != nil { // it needs a leader
			return err
		}
		if st, err = node.Status(ctx); err == nil && (st.Cluster == nil || st.Cluster.Leader == "") {
			return fmt.Errorf("%w: it is starting", api.ErrUnavailable)
		}
		return err
	})
	if err != nil {
		return api.WithAdvice(fmt.Errorf("%s does not say what it protects; nothing was changed: %w", unit, err),
			api.Step("start it, and repeat the command", "systemctl start "+unit))
	}

	if len(st.Cluster.Nodes) > 1 {
		return api.Advise(fmt.Errorf("%w: the cluster of this computer has other nodes; nothing was changed", api.ErrConflict),
			"keep that cluster, and add a node at the other site to it")
	}

	for _, g := range st.Groups {
		home, _, served := strings.Cut(g.Home(), "/")
		switch {
		case served:
			return api.WithAdvice(fmt.Errorf("%w: the home of group %s is still gateway %s; nothing was changed", api.ErrConflict, g.Title(), home),
				api.Step("if the volumes stay here, first run", api.FinishCommand(home)))
		case len(g.Volumes) == 0 || g.Recovery.State == api.RecoveryNotNeeded:
		case g.Gateway.Name != p.gateway.identity.Identity.Name || g.Elsewhere != nil || !g.Attached():
			return api.Advise(fmt.Errorf("%w: this computer is still the standby host of %s; nothing was changed", api.ErrConflict, g.Title()),
				"move or retire that group first. To protect only new volumes at the other site, leave out --replace-standby")
		}
	}
	return nil
}

// retireNode plans the end of this computer's node. From then on, the gateway's standby host is as
// good as lost, so an interrupted set-up continues like any other replacement.
func (p *planner) retireNode() {
	node := service.Provider
	p.add(func(ctx context.Context) error {
		if err := service.Run(ctx, "systemctl", "disable", "--now", node.Unit()); err != nil {
			return err
		}
		return durable.Rename(node.ConfigFile(), node.ConfigFile()+".former")
	}, "Stop and disable %s, and rename %s. The earlier recovery points are no longer offered, but stay in %s until you delete it.",
		node.Unit(), node.ConfigFile(), node.Data())
}

// rejoin plans to move a revoked gateway into the cluster of this computer's node, which listens at
// address.
func (p *planner) rejoin(address string) error {
	g := p.gateway
	p.add(func(ctx context.Context) error {
		token, err := GatewayToken(ctx, service.Provider.Data(), "")
		if err != nil {
			return err
		}
		t, err := enroll.Parse(token.Token)
		if err != nil {
			return err
		}
		if err := p.joinBeside(ctx, token.Token, t, []string{address}); err != nil {
			return err
		}
		return p.changeCluster(ctx, t, []string{address})
	}, "Join it with gateway %s, which has no volumes, and which its former cluster has revoked.", p.Name)

	g.changed = nil // configureGateway has planned to write those
	g.set("providers", list(address))
	g.stale = true
	return p.save(g)
}
