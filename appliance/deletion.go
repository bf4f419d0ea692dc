package appliance

import (
	"context"
	"errors"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/gate"
	"github.com/weirstor/weir/intercept/ident"
)

// DeleteVolume implements admin.Volumes.
func (s *volumes) DeleteVolume(ctx context.Context, name string, drop bool) error {
	defer s.groups.beginChange()()
	g, v, err := s.groups.volume(name)

	if err != nil {
		return err
	}
	_, end, err := g.gate.Begin(ctx, gate.Op{Kind: gate.ChangeVolume, Subject: v.Name()})
	if err != nil {
		return err
	}
	defer end()
	id := v.ID().UUID
	if !drop {
		if err := g.unattached(id, v.Name()); err != nil {
			return err
		}
	}
	reopen, err := g.shared.dropSessions(ctx, v, "is being deleted")
	defer reopen()
	if err != nil {
		return err
	}
	if err := g.path.DeleteVolume(v.Name()); err != nil {
		return volumeError(err)
	}
	g.noteVolumes()
	g.event("info", "volume.deleted", "volume "+v.Name()+" was deleted")
	if err := g.shared.reservations.Save(id, nil); err != nil {
		g.event("warning", "reservations.kept", fmt.Sprintf("reservations of the deleted volume %s are still on disk: %v", v.Name(), err))
	}
	if err := g.shared.forgetChoices(id); err != nil {
		g.event("warning", "volume.choices", fmt.Sprintf("what was chosen for the deleted volume %s is still on disk: %v", v.Name(), err))
	}
	return nil
}

// unattached refuses while clients are attached to a volume.
func (g *group) unattached(id ident.UUID, name string) error {
	var errs []error
	for _, p := range g.shared.access.Sessions() {
		if p.Volume == id && p.Name == name {
			errs = append(errs, fmt.Errorf("%w: volume %s is attached by %s (session %d)", api.ErrConflict, name, p.Client, p.ID))
		}
	}
	if len(errs) == 0 {
		return nil
	}
	return api.Advise(errors.Join(errs...), "detach it there first, or add --drop-sessions")
}
