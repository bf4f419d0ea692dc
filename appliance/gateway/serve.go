package gateway

import (
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/failover/serveorder"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/intercept/ident"
)

// ServeGroup is like AdoptGroup for a group of attached volumes that a node has assigned to this
// gateway. The volumes continue on disks, which has their paths by name, or else on a copy of the
// newest point.
func (gw *Gateway) ServeGroup(name string, from ident.GroupID, holder ident.UUID, disks map[string]string, reserved serveorder.Reservations) error {
	if err := config.CheckGroupName(name); err != nil {
		return fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}

	admitted, err := gw.proc.BeginUnmirrored(daemon.RestoreOntoDisks, len(disks) > 0)
	if err != nil {
		return err
	}
	defer admitted()

	if _, err := gw.inspectDisks(disks, nil, true); err != nil {
		return err
	}
	if !gw.enter() {
		return apierr.ErrStopping
	}
	defer gw.working.Done()
	defer gw.groups.BeginChange()()

	volumes, err := gw.incomingVolumes(group.NewEntry(gw.shared, name, gw.proc.Clock.Now()).Home, from)
	if err != nil {
		return err
	}

	record := group.Record{Volumes: volumes, TrustDisks: true, Reserved: reserved}
	record.Decide(group.ActRestore, from, disks)
	if len(disks) > 0 { // without disks, a holder would make the restore fetch only hashes
		record.Holder = holder
	}

	entry, err := gw.createLocked(name, record)
	if err != nil {
		return err
	}

	gw.working.Go(func() { _ = gw.open(gw.life, entry) }) // the entry records a failure
	return nil
}
