package frontend

import (
	"errors"
	"fmt"
	"sync"
	"weak"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/access"
	"github.com/weirstor/weir/appliance/internal/pointdev"
	"github.com/weirstor/weir/appliance/internal/targetname"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/raftstore/clone"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/iscsi"
)

// targets shows the same to the iSCSI target.
type targets struct {
	devices devices
	access  *access.Table
	mu      struct {
		sync.Mutex
		points map[string]weak.Pointer[pointdev.Device] // devices in use by name: sessions to one point share its device
	}
}

var _ iscsi.Targets = (*targets)(nil)

// Target implements iscsi.Targets.
func (t *targets) Target(iqn string) (target.Device, iscsi.TargetInfo, error) {
	name, mark, ok := targetname.Parse(iqn)
	if !ok {
		return nil, iscsi.TargetInfo{}, iscsi.ErrUnknownTarget
	}
	d, err := t.device(name)
	if errors.Is(err, api.ErrNotFound) {
		err = fmt.Errorf("%w: %w", iscsi.ErrUnknownTarget, err)
	}
	if err != nil {
		return nil, iscsi.TargetInfo{}, err
	}
	owner := ownerOf(d)
	if !targetname.Matches(mark, owner) {
		return nil, iscsi.TargetInfo{}, fmt.Errorf("%w: %s is another volume now", iscsi.ErrUnknownTarget, name)
	}
	info := iscsi.TargetInfo{IQN: targetname.IQN(name, owner), Alias: name, Owner: owner}
	info.Access = iscsiAccess(t.access.Rules(info.Owner))
	switch d := d.(type) {
	case *intercept.Handle:
		info.ID = d.Volume().ID().UUID
	case *pointdev.Device:
		info.ID = d.ID()
	case *clone.Device:
		info.ID = d.ID()
	}
	info.Unit = targetname.Unit(name, owner, info.ID)
	return d, info, nil
}

func (t *targets) device(name string) (target.Device, error) {
	d, err := t.devices.device(name)
	p, isPoint := d.(*pointdev.Device)
	if err != nil || !isPoint {
		return d, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if have := t.mu.points[name].Value(); have != nil && have.ID() == p.ID() {
		return have, nil
	}
	for n, w := range t.mu.points {
		if w.Value() == nil {
			delete(t.mu.points, n)
		}
	}
	t.mu.points[name] = weak.Make(p)
	return p, nil
}

// List implements iscsi.Targets.
func (t *targets) List() []iscsi.TargetInfo {
	var out []iscsi.TargetInfo
	for _, v := range t.devices.groups.Volumes() {
		id := v.ID().UUID
		out = append(out, iscsi.TargetInfo{IQN: targetname.IQN(v.Name(), id), Alias: v.Name(), ID: id, Owner: id,
			Access: iscsiAccess(t.access.Rules(id))})
	}
	for _, d := range t.devices.clones.CloneDevices() {
		owner := ownerOf(d)
		out = append(out, iscsi.TargetInfo{IQN: targetname.IQN(d.Name(), owner), Alias: d.Name(), ID: d.ID(), Owner: owner,
			Access: iscsiAccess(t.access.Rules(owner))})
	}
	return out
}
