package group

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
)

// A committed recovery point counts only when a provider node has ingested and verified it.

// errSnapshotLost means that a snapshot was committed, but that no node could ingest it.
var errSnapshotLost = errors.New("damage at the provider kept all nodes from storing the snapshot")

// awaitReadable waits until a node has ingested and verified the snapshot p. If the nodes had to
// skip it, awaitReadable removes its name, so that the cluster deletes it, and returns
// errSnapshotLost. Replication has resumed by then.
func (g *Group) awaitReadable(ctx context.Context, p *rpc.PointInfo) error {
	point, err := rpc.ToPoint(p.GetPoint())
	if err != nil {
		return err
	}

	for g.confirm(ctx, g.PointOrResent(point), false) != nil {
		if err := g.CheckCommitting(); err != nil {
			return err
		}
		if why := g.StallText(); why != "" {
			return fmt.Errorf("%w: %s", api.ErrUnavailable, why)
		}
		if backoff.Sleep(ctx, diskPause) != nil {
			return apierr.Timeout(ctx, g.Cluster.WaitReason("the point is committed, but no provider node has verified it yet"))
		}
	}

	if len(p.GetVolumes()) == 0 {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, cluster.LongTimeout)
	defer cancel()

	_, err = g.Cluster.Calls.PointExtents(ctx, &rpc.PointExtentsRequest{Point: p.GetPoint(), Volume: p.GetVolumes()[0].GetVolume()})
	if !errors.Is(err, rpc.ErrLost) {
		return apierr.FromCluster(err)
	}
	if _, err := g.Cluster.Calls.NamePoint(ctx, &rpc.NamePointRequest{Point: p.GetPoint()}); err != nil {
		g.Proc.Log.Warn("cannot remove the name of a lost snapshot", "group", g.Name, "name", p.GetName(), "err", err)
	}
	return api.Advise(fmt.Errorf("%w: %w", api.ErrUnavailable, errSnapshotLost), "the gateway has resent the affected blocks; create the snapshot again")
}

// lagAt returns the age of the oldest write that is not in a verified recovery point, as far as the
// gateway knows.
func (g *Group) lagAt(now time.Time, p intercept.Pending) (lag time.Duration) {
	if oldest := p.Oldest(); !oldest.IsZero() {
		lag = now.Sub(oldest)
	}
	if protector := g.Protector(); protector != nil { // the machine's writes have been unprotected since its newest committed round
		lag = protector.PointAge(now)
	}
	seen, _, _ := g.Cluster.LatestOf(g.Path.ID())
	return max(lag, time.Duration(seen.GetUnverifiedMs())*time.Millisecond, describe.StalledLag(seen, now))
}

// stall returns rpc.GroupStatus.Stalled from the cached status of the cluster.
func (g *Group) stall() *rpc.Stuck {
	seen, _, _ := g.Cluster.LatestOf(g.Path.ID())
	return seen.GetStalled()
}

// StallText explains why a committed point does not become readable and what to do, or returns "".
func (g *Group) StallText() string {
	s := g.stall()
	if s == nil {
		return ""
	}
	advice := api.Step("to see what to do, run on a provider node", "weir status")
	if s.GetFull() {
		advice = api.FullNodeAction
	}
	return "the point is committed, but cannot be read yet, because " + s.StallCause() + "; " + advice
}

// stuckHealth reports a group whose newest points no provider node can ingest.
func (g *Group) stuckHealth() api.Health {
	seen, _, _ := g.Cluster.LatestOf(g.Path.ID())
	stuck := seen.GetStuck()
	if stuck == nil {
		return api.Health{State: api.HealthOK}
	}
	return api.Health{
		State:  api.HealthDegraded,
		Reason: fmt.Sprintf("the recovery points after point %d cannot be read, because data at the provider is damaged: %s", stuck.GetBase().GetEnd(), stuck.GetReason()),
		Action: "check the disks of the provider nodes; the gateway resends the affected blocks automatically",
	}
}

func (g *Group) resynced(r replicate.Resync) {
	g.Event("warning", "group.resynced", fmt.Sprintf("No provider node could ingest the recovery points of group %s after point %d. The gateway has resent %s, "+
		"and replication continues with point %d, which contains all writes. The points in between are lost. Cause: %s",
		g.Name, r.Base.End, humanize.IBytes(uint64(r.Bytes)), r.Point.End, r.Reason))
}
