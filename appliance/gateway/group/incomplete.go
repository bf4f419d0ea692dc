package group

import (
	"context"
	"errors"

	"github.com/weirstor/weir/appliance/machine/machinedef"
	"github.com/weirstor/weir/appliance/points/nodequery"
	"github.com/weirstor/weir/appliance/points/pointdev"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
)

// incompleteQuery takes the kind of the machine.
var incompleteQuery = nodequery.Query[string, []string]{Name: "incomplete", Run: incompleteAtNode}

// IncompleteHandler returns the query that a node answers for Group.Incomplete.
func IncompleteHandler() nodequery.Handler { return incompleteQuery.Handler() }

// Incomplete is pointdev.Incomplete for the group's newest commit, and a machine of the given kind.
// A node reads the point, so it takes at most one round trip. Damage to that node's store is no
// error, because it does not affect the standby disks.
func (g *Group) Incomplete(ctx context.Context, kind string) ([]string, error) {
	def, _ := machinedef.Decode([]byte(g.localMachine())) // without a definition, the node decides
	if !pointdev.MayLackDisks(kind, def) {
		return nil, nil
	}
	return incompleteQuery.Ask(ctx, g.Cluster, kind, nil, rpc.FromPoint(g.Path.Ledger().Committed))
}

func incompleteAtNode(ctx context.Context, r nodequery.Request, kind string) ([]string, nodequery.Content, error) {
	p, err := r.Point(ctx, 0)
	if err != nil {
		return nil, nil, err
	}

	stored, err := r.Cluster.Machine(ctx, p.GetPoint().GetGroup(), p.GetNumber())
	if err != nil {
		return nil, nil, err
	}

	broken, err := pointdev.Incomplete(ctx, r.Cluster.Calls, p, kind, stored)
	if len(broken) > 0 || errors.As(err, new(*target.MediumError)) {
		return broken, nil, nil
	}
	return nil, nil, err
}
