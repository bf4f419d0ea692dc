package volumes

import (
	"context"
	"fmt"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/intercept"
)

// DeleteVolume implements admin.Volumes.
func (s *Service) DeleteVolume(ctx context.Context, name string, drop bool) error {
	g, v, err := s.remove(ctx, name, drop)
	if err != nil {
		return err
	}
	if err := s.detachDisks(ctx, g, v); err != nil {
		g.Event("info", "disk.waiting", fmt.Sprintf("the standby disks of the deleted volume %s are detached once the deletion is committed: %v", v.Name(), err))
	}
	return nil
}

// remove deletes a volume from the gateway, and returns it and its group.
func (s *Service) remove(ctx context.Context, name string, drop bool) (*group.Group, *intercept.Volume, error) {
	defer s.groups.BeginChange()()
	g, v, err := s.groups.Volume(name)
	if err != nil {
		return nil, nil, err
	}

	_, end, err := g.Gate.Begin(ctx, gate.Op{Kind: gate.ChangeVolume, Subject: v.Name()})
	if err != nil {
		return nil, nil, err
	}
	defer end()

	id := v.ID().UUID
	if err := g.CheckWritable(); err != nil { // before any session is dropped
		return nil, nil, err
	}

	if !drop {
		if err := g.CheckDetached(id, v.Name()); err != nil {
			return nil, nil, err
		}
	}

	// This is stored first, so that no crash lets the next start create an empty volume. It has no
	// effect while the volume exists.
	if err := g.Shared.RecordDeleted(v.Name()); err != nil {
		g.Event("warning", "volume.configured", fmt.Sprintf("remove volume %s from the configuration, or the next start creates it again, empty: %v", v.Name(), err))
	}

	reopen, err := g.Shared.DropSessions(ctx, v, "is being deleted")
	defer reopen()

	if err != nil {
		return nil, nil, err
	}
	if err := g.Path.DeleteVolume(v.Name()); err != nil {
		return nil, nil, apierr.FromVolume(err)
	}

	g.RecordVolumes()
	g.Event("info", "volume.deleted", "volume "+v.Name()+" was deleted")
	if err := g.RecordDeletion(v); err != nil {
		g.Event("warning", "volume.retained", fmt.Sprintf("the deletion of volume %s could not be recorded, so its recovery points do not expire by time: %v", v.Name(), err))
	}
	if err := g.Shared.Reservations.Save(id, nil); err != nil {
		g.Event("warning", "reservations.kept", fmt.Sprintf("reservations of the deleted volume %s are still on disk: %v", v.Name(), err))
	}

	_ = g.Shared.Access.MarkStale(v.ID().UUID) // the table reports a failure, and retries
	if err := g.Shared.ForgetVolumeSettings(id); err != nil {
		g.Event("warning", "volume.choices", fmt.Sprintf("the settings of the deleted volume %s are still on disk: %v", v.Name(), err))
	}
	return g, v, nil
}

// detachDisks detaches the standby disks of a deleted volume, if that takes only a moment.
// Otherwise Set.SweepOrphanedDisks does.
func (s *Service) detachDisks(ctx context.Context, g *group.Group, v *intercept.Volume) error {
	if g.Shipper == nil || g.Cluster.Outage() != nil {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, cluster.CallTimeout)
	defer cancel()

	id := g.Path.ID()
	disks, err := g.Cluster.Disks(ctx, id.UUID[:])
	if !slices.ContainsFunc(disks, func(d api.Disk) bool { return d.VolumeID == v.ID().String() }) {
		return err
	}

	err = g.UnlessRefused(ctx, func(ctx context.Context) error {
		_, err := g.SealAndCommit(ctx)
		return err
	})
	if err != nil {
		return err
	}
	if _, err := g.Cluster.RefreshGroup(ctx, id); err != nil {
		return err
	}
	return s.groups.DetachOrphanedDisks(ctx, g)
}
