package gateway

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/gateway/access"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/gateway/group/settings"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/durable/recordfile"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/target/shell"
)

// loadEntries adds to the set group main, the groups that have a record, and the configured groups.
// A directory without a record is a failed group.
func (gw *Gateway) loadEntries() error {
	defer gw.groups.BeginChange()()
	main := group.NewEntry(gw.shared, api.DefaultGroup, gw.proc.Started)
	gw.groups.AddLocked(main)

	if main.Record.Get().Deleted != nil {
		_ = gw.eraseMainLocked(main) // the entry records a failure
	}

	files, err := os.ReadDir(filepath.Join(gw.proc.Config.Data, group.RecordsDir))
	if errors.Is(err, os.ErrNotExist) {
		main.Home.RecordRuledVolumes()
	} else if err != nil {
		return fmt.Errorf("records of the groups: %w", err)
	}

	for _, f := range files {
		name, ok := strings.CutSuffix(strings.TrimSuffix(f.Name(), recordfile.BackupSuffix), ".json")
		if !ok || gw.groups.Named(name) != nil || config.CheckGroupName(name) != nil {
			continue
		}
		entry := group.NewEntry(gw.shared, name, gw.proc.Started)
		gw.groups.AddLocked(entry)
		if entry.Record.Get().Deleted != nil {
			_ = gw.eraseLocked(entry) // the entry records a failure
		}
	}

	if err := gw.groups.AddUnrecordedLocked(gw.shared); err != nil {
		return err
	}

	for _, name := range gw.proc.Config.GroupNames() {
		if gw.groups.Named(name) == nil {
			if _, err := gw.createLocked(name, group.Record{}); err != nil {
				return fmt.Errorf("group %s: %w", name, err)
			}
		}
	}

	return nil
}

// CreateGroup implements admin.Groups.
func (gw *Gateway) CreateGroup(_ context.Context, in api.GroupCreate) (api.Group, error) {
	if err := gw.groups.Up(); err != nil {
		return api.Group{}, err
	}
	if err := config.CheckGroupName(in.Name); err != nil {
		return api.Group{}, api.At("name", fmt.Errorf("%w: %w", api.ErrInvalid, err))
	}
	if err := settings.CheckWeight(cmp.Or(in.Weight, api.WeightDefault)); err != nil {
		return api.Group{}, err
	}
	if err := gw.proc.CheckSpaceForGroup(); err != nil {
		return api.Group{}, err
	}
	if !gw.enter() {
		return api.Group{}, apierr.ErrStopping
	}
	defer gw.working.Done()

	endChange := gw.groups.BeginChange()
	entry, err := gw.createLocked(in.Name, group.Record{Values: settings.Values{Weight: in.Weight}})
	endChange()

	if err != nil {
		return api.Group{}, err
	}

	if err := gw.open(gw.life, entry); err != nil {
		return api.Group{}, api.WithAdvice(err,
			api.Step("remove the cause; to delete the incomplete group, run", "weir group delete "+shell.Word(in.Name)),
			"then create the group again")
	}

	out, _ := entry.Describe()
	return out, nil
}

// createLocked writes the record of a new group, and returns its entry in the opening state.
func (gw *Gateway) createLocked(name string, record group.Record) (*group.Entry, error) {
	if gw.groups.Named(name) != nil {
		return nil, api.At("name", fmt.Errorf("%w: group %q exists", api.ErrConflict, name))
	}
	if len(gw.groups.All()) >= config.GroupsMax {
		return nil, api.Advise(fmt.Errorf("%w: a gateway has at most %d groups", api.ErrConflict, config.GroupsMax), "delete one, or use another gateway")
	}

	entry := group.NewEntry(gw.shared, name, time.Now())
	if there, err := daemon.Exists(entry.Home.Dir()); err != nil {
		return nil, err
	} else if there {
		return nil, api.Advise(fmt.Errorf("%w: %s exists, but has no group record", api.ErrConflict, entry.Home.Dir()),
			"move it away; or, if it is this group's, write {} into %s and restart the gateway", entry.Home.RecordPath())
	}

	if err := gw.shared.MakeDir(filepath.Dir(entry.Home.RecordPath())); err != nil {
		return nil, err
	}

	// The group inherits the cluster ID of main, so that it sends nothing if the gateway is pointed
	// at another cluster by mistake.
	record.Cluster = gw.shared.File.Get().Cluster
	if err := entry.Record.Change(func(f *group.Record) { *f = record }); err != nil {
		return nil, err
	}

	gw.groups.AddLocked(entry)
	entry.Home.Event("info", "group.created", "group "+name+" was created")
	return entry, nil
}

// makeConfiguredVolumes creates the configured volumes that belong in one of the recovered groups
// and exist nowhere. A volume that was moved stays where it is. groups[i] is nil where errs[i] is
// set, and new errors are stored in errs.
func (gw *Gateway) makeConfiguredVolumes(groups []*group.Group, errs []error) {
	defer gw.groups.BeginChange()()

	left := gw.groups.LeftCopies()
	have, missing := make(map[string]*intercept.Volume), make(map[string][]config.Volume)
	for i, g := range groups {
		if errs[i] == nil {
			errs[i] = gw.groups.CheckDuplicateNames(g, groups)
		}
		if g != nil {
			for _, v := range g.Path.Volumes() {
				have[v.Name()] = v
			}
			left = append(left, g.LeftCopies()...)
		}
	}

	for _, want := range gw.proc.Config.AllVolumes() {
		switch v := have[want.Name]; {
		case v == nil:
			if slices.ContainsFunc(left, func(c group.LeftCopy) bool { return c.Name == want.Name }) {
				continue // it is moving to a group that is not being opened here
			}
			for _, entry := range gw.groups.All() {
				if entry.Home.Has(want.Name) {
					want.Group = entry.Name
				}
			}
			missing[want.Group] = append(missing[want.Group], want)
		case v.Size() != int64(want.Size):
			gw.proc.Event("warning", "volume.size", api.Step(
				fmt.Sprintf("volume %s has %d bytes, but %d are configured: it keeps its size; to grow it, run", want.Name, v.Size(), int64(want.Size)),
				"weir volume resize "+shell.Word(want.Name)+" SIZE"))
		}
	}

	daemon.InParallel(len(groups), func(i int) {
		if g := groups[i]; errs[i] == nil {
			errs[i] = gw.makeVolumes(g, missing[g.Name])
		}
	})
}

func (gw *Gateway) makeVolumes(g *group.Group, volumes []config.Volume) error {
	for _, v := range volumes {
		if err := gw.groups.CheckNameFree(v.Name, g.Home); err != nil {
			g.Event("warning", "volume.left_out", fmt.Sprintf("the configured volume %s is not created: %v", v.Name, err))
			continue
		}

		if gw.shared.WasDeleted(v.Name) {
			g.Event("warning", "volume.left_out", api.Step(
				fmt.Sprintf("the configured volume %s was deleted, and is not created again; remove it from the configuration, or create it with", v.Name),
				"weir volume create "+shell.Word(v.Name)+" SIZE"))
			continue
		}

		if err := gw.checkDisksUnused(v.Name); err != nil {
			return err
		}

		if err := gw.makeVolume(g, v); err != nil {
			return fmt.Errorf("volume %s: %w", v.Name, err)
		}

		g.Event("info", "volume.created", fmt.Sprintf("volume %s of %s was created", v.Name, v.Size))
	}

	g.RecordVolumes()
	return nil
}

// makeVolume stores the access rules first, because a later start leaves an existing volume unchanged.
func (gw *Gateway) makeVolume(g *group.Group, v config.Volume) error {
	id := ident.NewVolumeID()
	gw.shared.NoteNew(id.UUID)

	var rules access.Rules
	for _, host := range gw.proc.Config.VolumeHosts {
		name, readOnly := strings.CutSuffix(host, ",ro")
		rules.Hosts = append(rules.Hosts, access.Entry{Name: name, ReadOnly: readOnly})
	}
	if !rules.Empty() {
		if _, err := gw.shared.Access.Set(gw.life, id.UUID, v.Name, rules); err != nil {
			return err
		}
	}

	_, err := g.Path.CreateVolume(intercept.VolumeSpec{
		ID:        id,
		Name:      v.Name,
		Size:      int64(v.Size),
		BlockSize: v.BlockSize,
	})
	return err
}

// checkDisksUnused refuses to create a configured volume if its configured standby disk holds an
// earlier volume. The data directory is then most likely lost or not mounted, and hosts would get
// zeroes in place of their data. Only a gateway with its own node can see the disks.
func (gw *Gateway) checkDisksUnused(volume string) error {
	for _, d := range gw.proc.Config.Disks {
		if d.Volume != volume || gw.proc.Role != api.RoleAll {
			continue
		}
		if earlier, err := disk.RecordedVolume(d.Place); err != nil || earlier.IsZero() {
			continue
		}

		if _, err := os.Stat(d.Place); errors.Is(err, os.ErrNotExist) {
			record := d.Place + ".weir"
			return api.WithAdvice(fmt.Errorf("%w: volume %s does not exist in %s, and its standby disk %s is missing, but %s records an earlier volume, so no empty one is created",
				api.ErrConflict, volume, gw.proc.Config.Data, d.Place, record),
				api.Step("mount or put back the data directory or the disk, and start again. To start with an empty volume, run", "rm "+shell.Word(record)))
		}

		return api.WithAdvice(fmt.Errorf("%w: volume %s does not exist in %s, but its standby disk %s holds an earlier volume, so no empty one is created",
			api.ErrConflict, volume, gw.proc.Config.Data, d.Place),
			api.Step("mount or put back the data directory, and start again. If it is lost, the disk has your data: start without this volume "+
				"and disk in the configuration, and run", "weir volume import "+shell.Word(volume)+" "+shell.Word(d.Place)),
			"to start with an empty volume, configure another disk")
	}

	return nil
}

// checkConfiguredDisks refuses configured disks for volumes that do not exist, which would be
// waited for forever.
func (gw *Gateway) checkConfiguredDisks() error {
	for _, d := range gw.proc.Config.Disks {
		if _, _, err := gw.groups.LookUp(d.Volume); !errors.Is(err, api.ErrNotFound) || gw.groups.CheckRecordsReadable() != nil || gw.shared.WasDeleted(d.Volume) {
			continue
		}
		var names []string
		for _, v := range gw.groups.Volumes() {
			names = append(names, v.Name())
		}
		return api.Advise(fmt.Errorf("%w: standby disk %s is configured for volume %q, which does not exist; the volumes are: %s", api.ErrInvalid, d.Place, d.Volume,
			cmp.Or(strings.Join(names, ", "), "none")), "correct --disk, or create the volume with --volume %s:SIZE", shell.Word(d.Volume))
	}

	return nil
}
