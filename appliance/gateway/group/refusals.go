package group

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/shell"
)

// ErrRefused means that the provider refuses a group's commits, and that waiting does not help. It
// wraps api.ErrConflict.
var ErrRefused = fmt.Errorf("%w: the provider accepts no more data", api.ErrConflict)

// CheckAccepted returns ErrRefused if the group has been purged at the provider, or if its quota or
// a full node is holding up a point. The shipper keeps retrying in all cases.
func (g *Group) CheckAccepted(ctx context.Context) error {
	if err := g.checkNotPurged(); err != nil {
		return err
	}
	if g.Shipper == nil {
		return nil
	}

	refused := g.Shipper.Status().Refused
	if errors.Is(refused, rpc.ErrFull) || g.stall().GetFull() {
		return g.CheckProviderSpace(ctx)
	}
	if !errors.Is(refused, rpc.ErrQuota) {
		return nil
	}
	if _, err := g.Cluster.RefreshGroup(ctx, g.Path.ID()); err != nil { // the quota may have been raised since the refusal
		return nil
	}

	if q := g.Quota(); q.Full {
		return api.WithAdvice(fmt.Errorf("%w of group %s: its recovery points hold %d MiB, and its quota is %s", ErrRefused, g.Name, q.Held>>20, config.Size(q.Bytes)),
			api.Step("delete snapshots, or raise the quota with", "weir group quota "+shell.Word(g.Name)+" SIZE"))
	}

	return nil
}

// CheckProviderSpace returns ErrRefused if the cluster answers that it has no space for further
// points of the group.
func (g *Group) CheckProviderSpace(ctx context.Context) error {
	st, err := g.Cluster.Refresh(ctx)
	if err != nil || !describe.LacksSpace(st, cluster.GroupByID(st, g.Path.ID().String())) {
		return nil
	}
	return api.Advise(fmt.Errorf("%w, because its disk is full", ErrRefused), "%s", api.FullNodeAction)
}

func (g *Group) checkNotPurged() error {
	if !g.Purged() {
		return nil
	}
	return api.WithAdvice(fmt.Errorf("%w of group %s: %s", ErrRefused, g.Name, g.Shipper.Status().Reason),
		api.Step("protect each of its volumes in another group", "weir volume move VOLUME --group GROUP"))
}

// Quota returns the group's quota from the cached status of the cluster.
func (g *Group) Quota() *api.Quota {
	seen, _, _ := g.Cluster.LatestOf(g.Path.ID())
	return describe.Quota(seen)
}

// Purged reports whether the cluster does not have the group and refuses to create it again.
func (g *Group) Purged() bool {
	if g.Shipper == nil {
		return false
	}
	refused := g.Shipper.Status().Refused
	seen, _, err := g.Cluster.LatestOf(g.Path.ID())
	return errors.Is(refused, rpc.ErrDenied) && !errors.Is(refused, rpc.ErrRevoked) && seen == nil && err == nil
}

// EndDecisionIfPurged counts a takeover or overwrite of a purged group as carried out. The cluster
// never grants its session, and a pending decision would keep the volumes from being moved to
// another group.
func (g *Group) EndDecisionIfPurged() {
	if act := g.Record.Get().Act; act != actTakeover && act != ActOverwrite || !g.Purged() {
		return
	}
	if err := g.actDone(); err != nil {
		g.Proc.Log.Warn("the decision about a purged group is still pending", "group", g.Name, "err", err)
	}
}

// UnlessRefused runs work, which waits for commits of the group. If CheckAccepted fails meanwhile,
// UnlessRefused cancels work and returns that error.
func (g *Group) UnlessRefused(ctx context.Context, work func(context.Context) error) error {
	var watching sync.WaitGroup
	defer watching.Wait()

	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	watching.Go(func() {
		for backoff.Sleep(ctx, daemon.ProgressInterval) == nil {
			if err := g.CheckAccepted(ctx); err != nil {
				cancel(err)
			}
		}
	})

	err := work(ctx)
	if cause := context.Cause(ctx); err != nil && errors.Is(cause, ErrRefused) {
		return cause
	}
	return err
}

// CheckWritable returns api.ErrConflict if the group is read-only until an operator decides.
func (g *Group) CheckWritable() error {
	if err := g.Diverged.Get(); err != nil {
		return g.readOnlyError(err)
	}
	return nil
}

// How long a commit may take before a command says why it waits, if an obstacle is known and if
// none is.
const (
	obstaclePatience = 5 * time.Second
	backlogPatience  = 30 * time.Second
)

// WaitingFor returns the value of api.Progress.Waiting for a commit that has been awaited since
// began.
func (g *Group) WaitingFor(began time.Time) string {
	switch waited, obstacle := time.Since(began), g.CommitObstacleWithAdvice(); {
	case waited >= obstaclePatience && obstacle != "":
		return obstacle
	case waited >= backlogPatience:
		return api.Step("the provider has not received all writes yet; to see why, run", "weir group lag "+shell.Word(g.Name))
	}
	return ""
}
