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

// loadSlots fills the set with main, the groups that have a record, and the configured ones. A folder without a record is no group: it
// may be somebody's copy of one.
func (gw *gateway) loadSlots() error {
	gw.groups.changes.Lock()
	defer gw.groups.changes.Unlock()
	main := gw.newSlot(api.DefaultGroup, gw.started)
	gw.groups.addLocked(main)
	files, err := os.ReadDir(filepath.Join(gw.cfg.Data, recordsFolder))
	if errors.Is(err, os.ErrNotExist) {
		main.noteRuled()
	} else if err != nil {
		return fmt.Errorf("records of the groups: %w", err)
	}
	for _, f := range files {
		name, ok := strings.CutSuffix(f.Name(), ".json")
		if !ok || name == api.DefaultGroup || config.CheckGroupName(name) != nil {
			continue
		}
		slot := gw.newSlot(name, gw.started)
		gw.groups.addLocked(slot)
		if slot.record.get().Deleted != nil {
			_ = gw.eraseLocked(slot) // the slot tells of a failure
		}
	}
	for _, name := range gw.cfg.GroupNames() {
		if gw.groups.named(name) == nil {
			if _, err := gw.createLocked(api.GroupCreate{Name: name}); err != nil {
				return fmt.Errorf("group %s: %w", name, err)
			}
		}
	}
	return nil
}

// newSlot reads the record of a group, if it has one. The slot is in state opening, or failed.
func (gw *gateway) newSlot(name string, now time.Time) *groupSlot {
	slot := &groupSlot{groupHome: &groupHome{shared: gw.shared, name: name, configured: gw.cfg.Group(name)}}
	var err error
	if name == api.DefaultGroup {
		slot.record = mainRecord(gw.file)
	} else {
		slot.record, err = readRecord[groupFile](slot.recordPath())
	}
	st := &slotState{opened: now}
	if last := slot.record.get().Session; last != nil {
		st.id = last.Group
	}
	slot.state.Store(st)
	if slot.unreadable = err != nil && !errors.Is(err, os.ErrNotExist); slot.unreadable {
		slot.record.refuse(err)
		slot.setFailed(err)
	}
	return slot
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
	gw.groups.changes.Lock()
	slot, err := gw.createLocked(in)
	gw.groups.changes.Unlock()
	if err != nil {
		return api.Group{}, err
	}
	if err := gw.open(gw.life, slot); err != nil {
		return api.Group{}, api.Advise(err, "remove the cause; then weir group delete %s, and create it again", in.Name)
	}
	out, _ := slot.describe()
	return out, nil
}

// createLocked writes the record of a new group, and returns its slot in state opening.
func (gw *gateway) createLocked(in api.GroupCreate) (*groupSlot, error) {
	if gw.groups.named(in.Name) != nil {
		return nil, api.At("name", fmt.Errorf("%w: group %q exists", api.ErrConflict, in.Name))
	}
	if len(gw.groups.all()) >= config.GroupsMax {
		return nil, api.Advise(fmt.Errorf("%w: a gateway has at most %d groups", api.ErrConflict, config.GroupsMax), "delete one, or use another gateway")
	}
	slot := gw.newSlot(in.Name, time.Now())
	if there, err := exists(slot.folder()); err != nil {
		return nil, err
	} else if there {
		return nil, api.Advise(fmt.Errorf("%w: %s is there, without the record of a group", api.ErrConflict, slot.folder()),
			"move it away; or, if it is this group's, write {} into %s and restart the gateway", slot.recordPath())
	}
	if err := gw.makeFolder(filepath.Dir(slot.recordPath())); err != nil {
		return nil, err
	}
	// With the cluster of main it sends nothing to another one that the gateway is pointed at by mistake.
	if err := slot.record.change(func(f *groupFile) { *f = groupFile{Weight: in.Weight, Cluster: gw.file.get().Cluster} }); err != nil {
		return nil, err
	}
	gw.groups.addLocked(slot)
	slot.event("info", "group.created", "group "+in.Name+" was made")
	return slot, nil
}
