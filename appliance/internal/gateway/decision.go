package gateway

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/internal/gate"
	"github.com/weirstor/weir/appliance/internal/group"
	"github.com/weirstor/weir/appliance/internal/ops/migration"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/replicate/rpc"
)

// DecideGroup implements admin.Groups. It records the decision and reopens the group, which carries it out. Other groups are not
// affected.
func (gw *Gateway) DecideGroup(ctx context.Context, group string, a api.GroupAct) (d api.GroupDecision, err error) {
	entry, err := gw.groups.Entry(group)
	if err != nil {
		return d, err
	}
	defer entry.BeginDecision()()
	was := entry.Current()
	if err := gw.checkDecision(entry, was, a); err != nil {
		return d, err
	}
	if g := was.Group; g != nil {
		op := gate.Op{Kind: gate.Decide}
		if a.From != "" && g.Diverged.Get() == nil {
			op.Kind = gate.Replace
		}
		_, end, err := g.Gate.Begin(ctx, op)
		if err != nil {
			return d, err
		}
		defer end()
	}
	d = api.GroupDecision{Act: a.Act, Group: was.ID.String()}
	var from ident.GroupID
	if a.Act == api.ActRestore {
		if from, err = entry.Home.FindRestoreSource(ctx, a.From, was.ID); err == nil {
			err = gw.CheckRestorable(ctx, entry.Home, from)
		}
		if err != nil {
			return d, err
		}
		d.Group = from.String()
	}
	if g := was.Group; g != nil {
		if d.Group == was.ID.String() { // if another group is restored, this group's clone may keep running
			if err := migration.Of(g).WithdrawClone(ctx); err != nil {
				return d, err
			}
		}
		if err := migration.Of(g).AbortForDecision(a.Act); err != nil {
			return d, err
		}
	}
	return d, gw.recordDecision(entry, was, a, from)
}

func (gw *Gateway) checkDecision(entry *group.Entry, was *group.EntryState, a api.GroupAct) error {
	if !gw.proc.Config.Replication {
		return api.Advise(fmt.Errorf("%w: replication is off", api.ErrConflict), "start with --replication on")
	}
	var own []*intercept.Volume
	if g := was.Group; g != nil {
		if err := g.CheckDecision(a); err != nil {
			return err
		}
		own = g.Path.Volumes()
	} else if was.Err == nil || entry.Unreadable || a.Act != api.ActRestore {
		_, err := entry.Serving()
		return cmp.Or(err, api.ErrUnavailable)
	}
	for volume, path := range a.Disks {
		if path == "" {
			return fmt.Errorf("%w: volume %s has no disk", api.ErrInvalid, volume)
		}
		if err := gw.proc.CheckImage(path); err != nil {
			return err
		}
		if err := checkDiskUnused(path, own); err != nil {
			return fmt.Errorf("disk of volume %s: %w", volume, err)
		}
	}
	return nil
}

// recordDecision is the point of no return. It also reserves the names of the volumes that a restore will bring.
func (gw *Gateway) recordDecision(entry *group.Entry, was *group.EntryState, a api.GroupAct, from ident.GroupID) error {
	defer gw.groups.BeginChange()()
	if entry.Current() != was {
		return fmt.Errorf("%w: group %s has just been opened anew", api.ErrConflict, entry.Name)
	}
	coming, err := gw.incomingVolumes(entry.Home, from)
	if err != nil {
		return err
	}
	err = entry.Record.Change(func(f *group.Record) {
		f.Act, f.From, f.Disks, f.Filled, f.Volumes = group.Act(a.Act), from, a.Disks, "", slices.Concat(f.Volumes, coming)
		if g := was.Group; g != nil && a.Act != api.ActTakeover && errors.Is(g.Diverged.Get(), rpc.ErrForeign) {
			f.Cluster = ident.ClusterID{}
		}
	})
	if err != nil {
		return err
	}
	entry.Home.Event("warning", "group.decided", fmt.Sprintf("an operator decided to %s group %s; it is opened anew for that", a.Act, entry.Name))
	gw.reopenLocked(entry, was)
	return nil
}

// CheckRestorable refuses to restore a cluster's group into home if this gateway already has that group under another name, or if
// another group here has a volume with the same name.
func (gw *Gateway) CheckRestorable(ctx context.Context, home *group.Home, from ident.GroupID) error {
	if _, err := gw.cluster.Refresh(ctx); err != nil {
		return err
	}
	_, err := gw.incomingVolumes(home, from)
	return err
}

// incomingVolumes makes the checks of CheckRestorable on the cached status, and returns the volumes that are new to home. from may
// be zero.
func (gw *Gateway) incomingVolumes(home *group.Home, from ident.GroupID) (volumes []group.RecordedVolume, err error) {
	for _, entry := range gw.groups.All() {
		if entry.Home != home && !from.IsZero() && (entry.Current().ID == from || entry.Record.Get().From == from) {
			return nil, api.Advise(fmt.Errorf("%w: this gateway has that group already, as %s", api.ErrConflict, entry.Name), "decide about %s", entry.Name)
		}
	}
	seen, _, _ := gw.cluster.LatestOf(from)
	for _, v := range seen.GetVolumes() {
		if home.Has(v.GetName()) {
			continue
		}
		if g, _, _ := gw.groups.LookUp(describe.UUID(v.GetVolume())); g != nil && g.Home != home {
			return nil, api.Advise(fmt.Errorf("%w: volume %s was moving between %s and group %s, and both have it", api.ErrConflict, v.GetName(), describe.GroupName(seen), g.Name),
				"the group that it moved to has the newer content: restore the other one first and delete the volume there, or use another gateway")
		}
		if err := gw.groups.CheckNameFree(v.GetName(), home); err != nil {
			return nil, api.Advise(fmt.Errorf("%s brings a volume %s: %w", describe.GroupName(seen), v.GetName(), err),
				"a gateway has each name once: restore or delete that group first, or use another gateway")
		}
		id, err := rpc.ToUUID(v.GetVolume())
		if err != nil {
			return nil, err
		}
		volumes = append(volumes, group.RecordedVolume{ID: id, Name: v.GetName()})
	}
	return volumes, nil
}

// checkDiskUnused refuses a disk that is in use, before the group is taken from its current gateway. The images of the group's own
// volumes are accepted, because the restore closes them.
func checkDiskUnused(path string, own []*intercept.Volume) error {
	if slices.ContainsFunc(own, func(v *intercept.Volume) bool { return v.Image() == path }) {
		return nil
	}
	f, err := vfs.OS{}.Claim(path)
	switch {
	case errors.Is(err, vfs.ErrLocked):
		return api.Advise(fmt.Errorf("%w: %w", api.ErrConflict, err), "shut down what uses it; the clone of an instant cutover lets go with weir clone delete, at its node")
	case err != nil:
		return fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}
	f.Close()
	return nil
}
