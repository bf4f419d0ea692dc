package volumes

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/gate"
)

// DeleteVolume implements admin.Volumes.
func (s *Service) DeleteVolume(ctx context.Context, name string, drop bool) error {
	defer s.groups.BeginChange()()
	g, v, err := s.groups.Volume(name)

	if err != nil {
		return err
	}
	_, end, err := g.Gate.Begin(ctx, gate.Op{Kind: gate.ChangeVolume, Subject: v.Name()})
	if err != nil {
		return err
	}
	defer end()
	id := v.ID().UUID
	if !drop {
		if err := g.CheckDetached(id, v.Name()); err != nil {
			return err
		}
	}
	reopen, err := g.Shared.DropSessions(ctx, v, "is being deleted")
	defer reopen()
	if err != nil {
		return err
	}
	if err := g.Path.DeleteVolume(v.Name()); err != nil {
		return apierr.FromVolume(err)
	}
	g.RecordVolumes()
	g.Event("info", "volume.deleted", "volume "+v.Name()+" was deleted")
	if err := g.Shared.Reservations.Save(id, nil); err != nil {
		g.Event("warning", "reservations.kept", fmt.Sprintf("reservations of the deleted volume %s are still on disk: %v", v.Name(), err))
	}
	if err := g.Shared.ForgetVolumeSettings(id); err != nil {
		g.Event("warning", "volume.choices", fmt.Sprintf("what was chosen for the deleted volume %s is still on disk: %v", v.Name(), err))
	}
	return nil
}
