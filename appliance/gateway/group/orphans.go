package group

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/rpc"
)

// DetachOrphanedDisks detaches the standby disks of volumes that were deleted from g. The disks
// keep their content. A disk stays attached until the deletion is committed, because a failover
// needs it for as long as the newest point has its volume.
func (s *Set) DetachOrphanedDisks(ctx context.Context, g *Group) error {
	ctx, cancel := context.WithTimeout(ctx, cluster.LongTimeout)
	defer cancel()

	id := g.Path.ID()
	r, err := g.Cluster.Calls.Disks(ctx, &rpc.DisksRequest{Group: id.UUID[:]})
	if err != nil {
		return apierr.FromCluster(err)
	}

	var errs []error
	for _, d := range r.GetDisks() {
		if !s.orphaned(g, d) {
			continue
		}
		reply, err := g.Cluster.Calls.RemoveDisk(ctx, &rpc.RemoveDiskRequest{Id: d.GetDisk().GetId(), Force: true})
		if !errors.Is(err, rpc.ErrUnknown) { // another call has detached it
			errs = append(errs, g.Cluster.DetachResult(d.GetDisk().GetPlace(), reply, err))
		}
	}

	return errors.Join(errs...)
}

// SweepOrphanedDisks calls DetachOrphanedDisks for each group whose cached status shows such a
// disk. It finishes deletions that a crash, a backlog or an outage has delayed.
func (s *Set) SweepOrphanedDisks(ctx context.Context) {
	for _, g := range s.Serving() {
		_, disks, _ := g.Cluster.LatestOf(g.Path.ID())
		if !slices.ContainsFunc(disks, func(d *rpc.DiskStatus) bool { return s.orphaned(g, d) }) {
			continue
		}
		if err := s.DetachOrphanedDisks(ctx, g); err != nil && ctx.Err() == nil {
			g.Proc.Log.Warn("the standby disk of a deleted volume is not detached yet", "group", g.Name, "err", err)
		}
	}
}

// orphaned reports whether the volume of a disk is neither on this gateway nor in the cluster's
// newest point of g. It is false unless this gateway owns the group, because another gateway may
// have added the volume.
func (s *Set) orphaned(g *Group, d *rpc.DiskStatus) bool {
	volume := describe.UUID(d.GetDisk().GetVolume())
	if VolumeIn(g.Path, volume) != nil || d.GetState() == "detached" || g.CheckReplicating() != nil || g.Record.Get().Act != ActNone {
		return false
	}
	seen, _, _ := g.Cluster.LatestOf(g.Path.ID())
	return describe.UUID(seen.GetGateway()) == g.Shared.GatewayID.String() &&
		!slices.ContainsFunc(seen.GetVolumes(), func(v *rpc.VolumeState) bool { return describe.UUID(v.GetVolume()) == volume }) &&
		!slices.ContainsFunc(s.All(), func(e *Entry) bool { return e.Home.Has(volume) })
}

// registrationWait limits AwaitRegistration, so that a slow cluster does not hold up the deletion
// of a group.
const registrationWait = 3 * time.Second

// AwaitRegistration waits briefly until the cluster has answered the group's first request for a
// session. If the group is closed earlier, the cluster can still carry out that request after
// PurgeIfEmpty has found nothing to remove.
func (g *Group) AwaitRegistration(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, registrationWait)
	defer cancel()

	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()

	for g.Shipper != nil && g.Cluster.Outage() == nil {
		if st := g.Shipper.Status(); st.Term != 0 || st.State != replicate.Connecting {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// PurgeIfEmpty removes a closed group from the cluster if it has no recovery point. Every group
// registers with the cluster when it is opened, so one that was created only to receive a restore
// would otherwise stay listed there. A failure is only logged.
func (g *Home) PurgeIfEmpty(ctx context.Context, id ident.GroupID) {
	if seen, _, _ := g.Cluster.LatestOf(id); seen.GetHead() != nil || id.IsZero() || !bool(g.Proc.Config.Replication) || g.Cluster.Outage() != nil {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, cluster.CallTimeout)
	defer cancel()

	r, err := g.Cluster.Calls.DeleteGroup(ctx, &rpc.DeleteGroupRequest{Group: id.UUID[:], DryRun: true})
	if err == nil && r.GetPoints() == 0 {
		_, err = g.Cluster.Calls.DeleteGroup(ctx, &rpc.DeleteGroupRequest{Group: id.UUID[:]})
	}
	if err != nil && !errors.Is(err, rpc.ErrUnknown) {
		g.Proc.Log.Info("an empty group is still listed at the provider", "group", id, "err", err)
	}
}
