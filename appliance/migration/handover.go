package migration

import (
	"cmp"
	"context"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/migration/migrate"
	"github.com/weirstor/weir/intercept/ident"
)

// HandOver gives a group up for another gateway, with all of its writes. After the quiesce hook it
// calls stopHosts, which returns when no host uses the volumes. An error before the fence rolls the
// handover back. A repeated call finishes an interrupted one. The last point is named snapshot, even
// if the handover is then rolled back.
func HandOver(ctx context.Context, g *group.Group, snapshot string, stopHosts func(context.Context) error, report func(api.Progress)) error {
	x := Of(g)
	switch m := x.current(); {
	case m.Active() && m.Handover:
	case m != nil && m.Handover && g.Moved():
		return nil
	default:
		if err := x.startHandover(ctx); err != nil {
			return err
		}
	}

	steps := func(c *cutover) migrate.System {
		c.snapshot = snapshot
		return withoutHosts{withoutStart{c}, g, stopHosts}
	}
	return x.cutOver(ctx, steps, report)
}

// CheckHandOver returns the error with which HandOver would refuse the group now. It changes nothing.
// A caller that stops several groups together runs it for all of them first.
func CheckHandOver(ctx context.Context, g *group.Group) error {
	if m := Of(g).current(); !m.Active() || !m.Handover {
		if err := g.Gate.Check(gate.Op{Kind: gate.StartMigration}); err != nil {
			return err
		}
	}

	c := &cutover{g: g, handover: true}
	if err := cmp.Or(g.Gate.Check(gate.Op{Kind: gate.Cutover}), g.CheckReplicating(), c.checkOneCopy()); err != nil {
		return err
	}
	if err := c.covers(ctx, nil); err != nil {
		return err
	}
	return cmp.Or(g.CheckAccepted(ctx), g.CheckDisksWhole(ctx), g.CheckHandover(ctx))
}

func (x *migration) startHandover(ctx context.Context) error {
	_, done, err := x.g.Gate.Begin(ctx, gate.Op{Kind: gate.StartMigration})
	if err != nil {
		return err
	}
	defer done()

	if err := x.g.CheckReplicating(); err != nil {
		return err
	}

	return x.start(&migrate.Migration{
		ID:       ident.NewUUID().String(),
		State:    migrate.Following,
		Started:  time.Now(),
		Handover: true,
	})
}

// AbortHandover ends a handover that has not reached its fence, if there is one.
func AbortHandover(ctx context.Context, g *group.Group) error {
	x := Of(g)
	if m := x.current(); m.Active() && m.Handover && m.State != migrate.Fenced {
		return x.abort(ctx)
	}
	return nil
}

// withoutHosts makes a cutover wait for the hosts, instead of failing their writes.
type withoutHosts struct {
	migrate.System
	g         *group.Group
	stopHosts func(context.Context) error
}

func (w withoutHosts) Quiesce(ctx context.Context) error {
	w.g.Path.SetHardThrottle(false) // unmounting writes the hosts' caches
	if err := w.System.Quiesce(ctx); err != nil {
		return err
	}
	return w.stopHosts(ctx)
}

// Forget durably removes the migration of a closed group.
func Forget(home *group.Home) error {
	return migrate.NewStore(home.Proc.Files, home.MigrationDir()).Remove()
}
