package frontend

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"weak"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/access"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/gateway/targetname"
	"github.com/weirstor/weir/appliance/points/pointdev"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/clone"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/iscsi"
	"github.com/weirstor/weir/target/nbd"
)

// exports presents a gateway's volumes, points and clones to the NBD server.
type exports struct {
	devices devices
}

var _ nbd.Exports = exports{}

// Export implements nbd.Exports.
func (e exports) Export(export string) (target.Device, nbd.ExportInfo, error) {
	name, _ := targetname.ParseExport(export) // attachNBD checks the generation
	d, err := e.devices.device(name)
	if errors.Is(err, api.ErrNotFound) {
		err = fmt.Errorf("%w: %w", nbd.ErrUnknownExport, err)
	}
	if err != nil {
		return nil, nbd.ExportInfo{}, err
	}

	description := identityOf(e.devices.groups, name, d)
	if h, ok := d.(*intercept.Handle); ok && h.Outdated() { // the access table admits only an operator's tools
		d = outdatedVolume{Device: h.Volume(), handle: h}
	}

	return d, nbd.ExportInfo{
		Name:        export,
		Description: description,
		Owner:       ownerOf(d),
		ID:          idOf(d),
		Contexts:    contextsOf(e.devices.groups, d),
	}, nil
}

// List implements nbd.Exports. Points can be attached by name, but there are too many to list.
func (e exports) List() []nbd.ExportInfo {
	var out []nbd.ExportInfo
	for _, g := range e.devices.groups.Serving() {
		for _, v := range g.Path.Volumes() {
			out = append(out, nbd.ExportInfo{
				Name:        v.Name(),
				Description: "volume of group " + g.Name,
				Owner:       v.ID().UUID,
			})
		}
	}

	for _, d := range e.devices.clones.CloneDevices() {
		out = append(out, nbd.ExportInfo{Name: d.Name(), Description: "clone", Owner: ownerOf(d)})
	}

	return out
}

// idOf returns the permanent identifier of a device.
func idOf(d target.Device) ident.UUID {
	switch d := d.(type) {
	case *intercept.Handle:
		return d.Volume().ID().UUID
	case outdatedVolume:
		return d.id
	case *pointdev.Device:
		return d.ID()
	case *clone.Device:
		return d.ID()
	}
	return ident.UUID{}
}

// ownerOf returns the volume whose access rules apply to a device.
func ownerOf(d target.Device) ident.UUID {
	switch d := d.(type) {
	case *intercept.Handle:
		return d.Volume().ID().UUID
	case outdatedVolume:
		return ownerOf(d.handle)
	case *pointdev.Device:
		return d.Volume.UUID
	case *clone.Device:
		return d.Spec().ID.UUID
	}
	return ident.UUID{}
}

// devices resolves the export names of a gateway.
type devices struct {
	groups *group.Set
	clones Clones
}

// volume returns the volume with a name, and its group.
func (x devices) volume(name string) (*group.Group, *intercept.Volume, error) {
	g, v, err := x.groups.LookUp(name)
	if err == nil && v.Name() != name { // a UUID would bypass the single-writer rule, which uses the name
		return nil, nil, group.NoVolume(name)
	}
	return g, v, err
}

// device returns the device for VOLUME, VOLUME@_unsent, VOLUME@CLONE or VOLUME@POINT.
func (x devices) device(name string) (target.Device, error) {
	volume, point, isPoint := strings.Cut(name, "@")
	if !isPoint {
		_, v, err := x.volume(name)
		if err != nil {
			return nil, err
		}
		return v.Handle(), nil
	}

	if point == api.UnsentPoint {
		return x.unsent(volume)
	}
	if d, err := x.clones.CloneDevice(volume, point); d != nil || err != nil {
		return d, err
	}

	d, err := x.groups.PointDevice(volume, point)
	if err != nil {
		return nil, err
	}

	d.AttachHosts(x.groups.Proc.Phase)
	d.UseNode(x.groups.Cluster.LocalNode)
	return d, nil
}

// targets presents a gateway's volumes, points and clones to the iSCSI target.
type targets struct {
	devices devices
	access  *access.Table
	mu      struct {
		sync.Mutex
		points map[string]weak.Pointer[pointdev.Device] // points in use, by name, so that sessions share one device
	}
}

var _ iscsi.Targets = (*targets)(nil)

// Target implements iscsi.Targets.
func (t *targets) Target(iqn string) (target.Device, iscsi.TargetInfo, error) {
	iqn, generation := iscsi.CutGeneration(strings.ToLower(iqn))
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

	info := iscsi.TargetInfo{IQN: targetname.IQN(name, owner), Alias: name, Owner: owner, Generation: generation}
	info.Access = iscsiAccess(t.access.Rules(info.Owner))

	info.ID = idOf(d)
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

// List implements iscsi.Targets. It leaves out outdated volumes. The names have no generation,
// because a stale host may log in to every target that it discovers.
func (t *targets) List() []iscsi.TargetInfo {
	var out []iscsi.TargetInfo
	for _, v := range t.devices.groups.Volumes() {
		if v.Handle().Outdated() {
			continue
		}
		id := v.ID().UUID
		out = append(out, iscsi.TargetInfo{
			IQN:    targetname.IQN(v.Name(), id),
			Alias:  v.Name(),
			ID:     id,
			Owner:  id,
			Access: iscsiAccess(t.access.Rules(id)),
		})
	}

	for _, d := range t.devices.clones.CloneDevices() {
		owner := ownerOf(d)
		out = append(out, iscsi.TargetInfo{
			IQN:    targetname.IQN(d.Name(), owner),
			Alias:  d.Name(),
			ID:     d.ID(),
			Owner:  owner,
			Access: iscsiAccess(t.access.Rules(owner)),
		})
	}

	return out
}
