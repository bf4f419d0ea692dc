package appliance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
)

// loadEntries fills the set with main, the groups that have a record, and the configured ones. A folder without a record is no group: it
// may be somebody's copy of one.
func (gw *gateway) loadEntries() error {
	defer gw.groups.beginChange()()
	main := newEntry(gw.shared, api.DefaultGroup, gw.proc.started)
	gw.groups.addLocked(main)
	files, err := os.ReadDir(filepath.Join(gw.proc.cfg.Data, recordsFolder))
	if errors.Is(err, os.ErrNotExist) {
		main.home.noteRuled()
	} else if err != nil {
		return fmt.Errorf("records of the groups: %w", err)
	}
	for _, f := range files {
		name, ok := strings.CutSuffix(f.Name(), ".json")
		if !ok || name == api.DefaultGroup || config.CheckGroupName(name) != nil {
			continue
		}
		entry := newEntry(gw.shared, name, gw.proc.started)
		gw.groups.addLocked(entry)
		if entry.record.get().Deleted != nil {
			_ = gw.eraseLocked(entry) // the entry tells of a failure
		}
	}
	for _, name := range gw.proc.cfg.GroupNames() {
		if gw.groups.named(name) == nil {
			if _, err := gw.createLocked(api.GroupCreate{Name: name}); err != nil {
				return fmt.Errorf("group %s: %w", name, err)
			}
		}
	}
	return nil
}

// newEntry reads the record of a group, if it has one. The entry is in state opening, or failed.
func newEntry(shared *common, name string, now time.Time) *groupEntry {
	home := &groupHome{shared: shared, proc: shared.proc, cluster: shared.cluster, name: name, configured: shared.proc.cfg.Group(name)}
	var err error
	if name == api.DefaultGroup {
		home.record = mainRecord(shared.file)
	} else {
		home.record, err = readRecord[groupFile](home.recordPath())
	}
	entry := &groupEntry{home: home, name: name, record: home.record}
	st := &entryState{opened: now}
	if last := entry.record.get().Granted; last != nil {
		st.id = last.Group
	}
	entry.state.Store(st)
	if entry.unreadable = err != nil && !errors.Is(err, os.ErrNotExist); entry.unreadable {
		entry.record.refuse(err)
		entry.setFailed(err)
	}
	return entry
}

// CreateGroup implements admin.Groups.
func (gw *gateway) CreateGroup(_ context.Context, in api.GroupCreate) (api.Group, error) {
	if err := gw.groups.up(); err != nil {
		return api.Group{}, err
	}
	if err := config.CheckGroupName(in.Name); err != nil {
		return api.Group{}, api.At("name", fmt.Errorf("%w: %w", api.ErrInvalid, err))
	}
	if err := checkWeight(cmp.Or(in.Weight, api.WeightDefault)); err != nil {
		return api.Group{}, err
	}
	if !gw.enter() {
		return api.Group{}, errStopping
	}
	defer gw.working.Done()
	endChange := gw.groups.beginChange()
	entry, err := gw.createLocked(in)
	endChange()
	if err != nil {
		return api.Group{}, err
	}
	if err := gw.open(gw.life, entry); err != nil {
		return api.Group{}, api.Advise(err, "remove the cause; then weir group delete %s, and create it again", in.Name)
	}
	out, _ := entry.describe()
	return out, nil
}

// createLocked writes the record of a new group, and returns its entry in state opening.
func (gw *gateway) createLocked(in api.GroupCreate) (*groupEntry, error) {
	if gw.groups.named(in.Name) != nil {
		return nil, api.At("name", fmt.Errorf("%w: group %q exists", api.ErrConflict, in.Name))
	}
	if len(gw.groups.all()) >= config.GroupsMax {
		return nil, api.Advise(fmt.Errorf("%w: a gateway has at most %d groups", api.ErrConflict, config.GroupsMax), "delete one, or use another gateway")
	}
	entry := newEntry(gw.shared, in.Name, time.Now())
	if there, err := exists(entry.home.folder()); err != nil {
		return nil, err
	} else if there {
		return nil, api.Advise(fmt.Errorf("%w: %s is there, without the record of a group", api.ErrConflict, entry.home.folder()),
			"move it away; or, if it is this group's, write {} into %s and restart the gateway", entry.home.recordPath())
	}
	if err := gw.shared.makeFolder(filepath.Dir(entry.home.recordPath())); err != nil {
		return nil, err
	}
	// With the cluster of main it sends nothing to another one that the gateway is pointed at by mistake.
	if err := entry.record.change(func(f *groupFile) { *f = groupFile{Weight: in.Weight, Cluster: gw.shared.file.get().Cluster} }); err != nil {
		return nil, err
	}
	gw.groups.addLocked(entry)
	entry.home.event("info", "group.created", "group "+in.Name+" was made")
	return entry, nil
}
