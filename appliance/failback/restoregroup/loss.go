package restoregroup

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
)

// A restore may give up unreadable points, and volumes that are in their first sync, only by force
// or if the gateway that has them is down. That is recorded before the group is taken, because this
// gateway is its holder afterwards.

// heldBy reports whether the named gateway has a group, and has not given it up.
func heldBy(g *rpc.GroupStatus, gateway string) bool {
	return g.GetGatewayName() == gateway && !describe.HasLeft(g)
}

// OwnHead returns the newest point of a cluster's group that this gateway holds, so that its
// restore is no move. It returns zero for any other group, and for one that an abandoned restore
// may have taken.
func OwnHead(home *group.Home, from ident.GroupID) ident.Point {
	seen, _, _ := home.Cluster.LatestOf(from)
	if !heldBy(seen, home.Proc.CertName) || slices.Contains(home.Shared.File.Get().Unrestored, from) {
		return ident.Point{}
	}
	head, _ := rpc.ToPoint(seen.GetHead()) // an invalid point accepts no loss
	return head
}

// decideLoss durably sets Record.LossAccepted for a group that another gateway holds, and returns
// it.
func decideLoss(ctx context.Context, home *group.Home, calls rpc.ProviderClient, from ident.GroupID) (ident.Point, error) {
	st, err := calls.Status(ctx, &rpc.StatusRequest{Only: from.UUID[:]})
	if err != nil {
		return ident.Point{}, fmt.Errorf("asking for group %s: %w", from, err)
	}

	seen, recorded := cluster.GroupByID(st, from.String()), home.Record.Get().LossAccepted
	if heldBy(seen, home.Proc.CertName) {
		return recorded, nil
	}
	if err := noteOtherHolder(home, seen); err != nil {
		return ident.Point{}, err
	}

	var accepted ident.Point
	holderDown := !api.Failover{Contact: seen.GetContact().GetState()}.NeedsForce()
	if holderDown || describe.FailedOver(seen) {
		accepted, _ = rpc.ToPoint(seen.GetHead()) // an invalid point accepts no loss
	}
	if accepted == recorded {
		return accepted, nil
	}
	return accepted, home.Record.Change(func(f *group.Record) { f.LossAccepted = accepted })
}

// noteOtherHolder records that the access rules of this gateway may be outdated. The cluster no
// longer names the other gateway once this one has taken the group.
func noteOtherHolder(home *group.Home, seen *rpc.GroupStatus) error {
	holder := seen.GetGatewayName()
	if holder == "" || holder == home.Proc.CertName || home.Record.Get().Arrival.Superseded {
		return nil
	}
	return home.Record.Change(func(f *group.Record) { f.Arrival.Superseded = true })
}

// wouldLose reports whether a restore was refused, or waits, because it may not give up data.
func wouldLose(err error) bool {
	return errors.Is(err, replicate.ErrUnreadable) || errors.Is(err, rpc.ErrStalled) || errors.Is(err, chain.ErrPartial)
}

// reportLoss publishes what a finished restore has left out.
func reportLoss(home *group.Home, f replicate.Filled) {
	var loss []string
	if !f.Unreadable.IsZero() {
		loss = append(loss, fmt.Sprintf("the group continues from point %d. The later points up to %d cannot be read at the provider, so their writes are lost",
			f.Point.End, f.Unreadable.End))
	}

	for _, name := range f.LeftOut {
		loss = append(loss, "volume "+name+" is left out, because its first sync was not complete. Only the group's former gateway has all of it")
	}

	home.RestoreLoss.Store(&loss)
	for _, text := range loss {
		home.Event("warning", "group.restore_loss", "restoring group "+home.Name+": "+text)
	}
}
