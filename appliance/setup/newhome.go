package setup

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/setup/service"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/raftstore/enroll"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/shell"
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

// revocationWait is how long a gateway may take to learn that it was revoked.
const revocationWait = 30 * time.Second

// isFormerHome reports whether a gateway is known to be revoked, and to have no volumes. It waits
// while an empty gateway neither reaches its cluster nor knows why.
func isFormerHome(ctx context.Context, gateway service.Role) bool {
	daemon, err := client.New(client.Options{Data: gateway.Data()})
	if err != nil {
		return false
	}
	defer daemon.Close()

	ctx, cancel := context.WithTimeout(ctx, revocationWait)
	defer cancel()

	for {
		st, err := daemon.Status(ctx)
		if err != nil || slices.ContainsFunc(st.Groups, func(g api.Group) bool { return len(g.Volumes) > 0 }) {
			return false
		}

		starting := len(st.Groups) == 0 || slices.ContainsFunc(st.Groups, func(g api.Group) bool { return g.Health.State == api.HealthStarting })
		if !starting && st.Outage != nil && st.Outage.Revoked {
			return true
		}

		// The status is cached, but this call needs the cluster.
		if _, err := client.Do(ctx, daemon, calls.ListDiskCandidates, calls.None{}); err == nil {
			return false
		}
		if backoff.Sleep(ctx, time.Second) != nil {
			return false
		}
	}
}

// checkNodeUnused refuses to give up this computer's node while anything but its own gateway needs it.
func (p *planner) checkNodeUnused(ctx context.Context) error {
	unit := service.Provider.Unit()
	var st api.Status
	var machines api.MachineList
	err := atNode(ctx, service.Provider.Data(), func(ctx context.Context, node *client.Client) (err error) {
		if _, err = client.Do(ctx, node, calls.GetPlacement, calls.None{}); err != nil { // it needs a leader
			return err
		}
		if machines, err = client.Do(ctx, node, calls.ListMachines, calls.None{}); err != nil {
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
		home, _, away := strings.Cut(g.Home(), "/")
		if i := slices.IndexFunc(machines.Items, func(m api.MachineStatus) bool { return m.GroupID == g.ID && m.Away && m.Protector != "" }); i >= 0 {
			home, away = machines.Items[i].Home.Gateway, true
		}

		own := g.Gateway != nil && g.Gateway.Name == p.gateway.identity.Identity.Name
		switch {
		case away:
			return api.WithAdvice(fmt.Errorf("%w: the home of group %s is still gateway %s; nothing was changed", api.ErrConflict, g.Title(), home),
				api.Step("if the group stays here, first run", api.FinishCommand(home)))
		case len(g.Volumes) == 0 || g.Recovery.State == api.RecoveryNotNeeded:
		case own && g.Elsewhere != nil:
			return api.Advise(fmt.Errorf("%w: group %s was failed over or cut over, and no gateway has it; nothing was changed", api.ErrConflict, g.Title()),
				"serve, protect or delete that group first")
		case !own:
			return api.WithAdvice(fmt.Errorf("%w: this computer is still the standby host of %s; nothing was changed", api.ErrConflict, g.Title()),
				"move or delete that group first. To protect only new volumes at the other site, leave out --replace-standby",
				api.Step("if nothing of gateway "+g.Gateway.Name+" needs protection any more, run", shell.Join("weir", "cluster", "revoke", g.Gateway.Name, "--role", "gateway")))
		}
	}
	return nil
}

// formerSuffix marks the files of a retired node.
const formerSuffix = ".former"

// checkNotRetired refuses to start a retired node again by accident. Its recovery points are
// outdated, and its cluster has revoked the gateway that the volumes came from.
func (p *planner) checkNotRetired() error {
	config, data := service.Provider.ConfigFile(), service.Provider.Data()
	_, err := os.Stat(config + formerSuffix)
	if err != nil || p.node.exists || p.node.identity == nil {
		return nil
	}

	aside := data + formerSuffix + time.Now().Format("-20060102T150405")
	return api.WithAdvice(fmt.Errorf("%w: %s still has the node that this computer has given up; nothing was changed", api.ErrConflict, data),
		api.Step("to start a new cluster, move its outdated recovery points away, and repeat the command", shell.Join("mv", data, aside)),
		api.Step("to start the former cluster again instead, first run", shell.Join("mv", config+formerSuffix, config)))
}

// retireNode plans the end of this computer's node. From then on, the gateway's standby host is as
// good as lost, so an interrupted set-up continues like any other replacement.
func (p *planner) retireNode() {
	node := service.Provider
	p.add(func(ctx context.Context) error {
		if err := service.Run(ctx, "systemctl", "disable", "--now", node.Unit()); err != nil {
			return err
		}
		return durable.Rename(node.ConfigFile(), node.ConfigFile()+formerSuffix)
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
