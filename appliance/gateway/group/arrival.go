package group

import (
	"slices"

	"github.com/weirstor/weir/appliance/gateway/access"
	"github.com/weirstor/weir/appliance/gateway/group/settings"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate"
)

// noteArrival runs once for each decision. It drops the SCSI reservations, because hosts may have
// replaced them at another gateway. After a restore, the hosts that never logged out are stale.
func (g *Group) noteArrival() error {
	f := g.Record.Get()
	returns := f.Act == ActNone && f.ReadOnly != nil && g.act(f) == replicate.Takeover // through the setting takeover, without a decision
	decided := f.Act != ActNone && !f.Arrival.Noted
	if !decided && !returns {
		return nil
	}

	for _, id := range g.VolumeIDs() {
		if err := g.Shared.Reservations.Save(id, nil); err != nil {
			return err
		}
	}

	restored := f.Act == ActRestored || f.overwritesFromDisks()
	if restored {
		if err := g.Shared.Access.MarkStale(g.VolumeIDs()...); err != nil {
			return err
		}
	}

	if !restored && f.overwritesUnknownHistory() {
		if err := g.Shared.Access.CloseNames(access.AnyComputer, g.volumeNames()...); err != nil {
			return err
		}
	}

	return g.Record.Change(func(f *Record) {
		a := &f.Arrival
		a.Noted, a.Due = true, true
		a.Restored = a.Restored || restored
		if f.Granted.termOf(g.Path.ID()) == 0 {
			a.First, a.Inherited = true, false
		}
	})
}

// noteSettingsLoaded implements settings.LoaderOptions.Loaded.
func (g *Group) noteSettingsLoaded(received []access.Volume, lost []ident.UUID) error {
	return g.Record.Change(func(f *Record) {
		f.Arrival = settings.Arrival{Noted: f.Arrival.Noted, Inherited: f.Arrival.Inherited, RulesLost: lost}
		f.Volumes = g.withFormerVolumes(f.Volumes, received)
	})
}

// withFormerVolumes adds to a record's list the deleted volumes whose rules still protect their
// points.
func (g *Group) withFormerVolumes(list []RecordedVolume, received []access.Volume) []RecordedVolume {
	listed := make(map[ident.UUID]bool)
	for _, v := range list {
		listed[v.ID] = true
	}
	list = slices.Clone(list)
	for _, v := range received {
		if !listed[v.ID] && v.Rules.Revision > 0 {
			list = append(list, RecordedVolume{ID: v.ID, Name: v.Name, Gone: VolumeIn(g.Path, v.ID.String()) == nil})
		}
	}
	return list
}
