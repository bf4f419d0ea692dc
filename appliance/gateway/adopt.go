package gateway

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/failback/restoregroup"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/migration"
	"github.com/weirstor/weir/intercept/ident"
)

// AdoptGroup creates a group that takes the cluster's group from over, provided that holder still
// has it. It returns once that decision is durable. The group opens in the background, also after a
// restart. Unless the call fails, it takes over closing similar.
func (gw *Gateway) AdoptGroup(name string, from ident.GroupID, holder ident.UUID, settings group.Portable, similar group.Similar) error {
	if err := config.CheckGroupName(name); err != nil {
		return fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}
	if !gw.enter() {
		return apierr.ErrStopping
	}
	defer gw.working.Done()
	defer gw.groups.BeginChange()()

	record := settings.Record()
	record.Decide(group.ActRestore, from, nil)
	record.Holder = cmp.Or(holder, gw.shared.GatewayID) // a recovered cluster knows no holder

	entry, err := gw.createLocked(name, record)
	if err != nil {
		return err
	}

	entry.Home.Similar = similar
	gw.working.Go(func() {
		defer similar.Close()
		_ = gw.open(gw.life, entry) // the entry records a failure
	})

	return nil
}

// DropGroup deletes this gateway's copy of a machine, if there is one, and leaves the cluster's
// group as it is. With keep, the directory is only renamed.
func (gw *Gateway) DropGroup(ctx context.Context, name string, keep bool) error {
	entry := gw.groups.Named(name)
	if entry == nil {
		return nil
	}
	defer entry.BeginDecision()()

	was := entry.Current()
	if _, err := entry.Serving(); err != nil && (was.Err == nil || entry.Unreadable) {
		return err
	}
	if !gw.enter() {
		return apierr.ErrStopping
	}
	defer gw.working.Done()

	if entry.Record.Get().Act == group.ActRestore {
		if err := restoregroup.Abandon(entry.Home); err != nil {
			return err
		}
	}

	if g := was.Group; g != nil && g.Diverged.Get() != nil {
		_, _ = migration.New(gw.groups).AbortMigration(ctx, name) // usually there is none; one that remains refuses the deletion
	}
	if there, err := daemon.Exists(entry.Home.Dir()); err == nil && !there {
		keep = false
	}

	var aside string
	if keep {
		aside = group.BranchName(entry.Name, time.Now())
	}
	return gw.remove(ctx, entry, was, gate.DropGroup, aside)
}
