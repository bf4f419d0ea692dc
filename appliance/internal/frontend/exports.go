package frontend

import (
	"errors"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/pointdev"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/clone"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/nbd"
)

// exports shows the volumes of a gateway, and their points, to the NBD server.
type exports struct {
	devices devices
}

var _ nbd.Exports = exports{}

// Export implements nbd.Exports.
func (e exports) Export(name string) (target.Device, nbd.ExportInfo, error) {
	d, err := e.devices.device(name)
	if errors.Is(err, api.ErrNotFound) {
		err = fmt.Errorf("%w: %w", nbd.ErrUnknownExport, err)
	}
	if err != nil {
		return nil, nbd.ExportInfo{}, err
	}
	return d, nbd.ExportInfo{Name: name, Owner: ownerOf(d), Contexts: contextsOf(e.devices.groups, d)}, nil
}

// List implements nbd.Exports: the volumes. Points are served by name and not listed, there are many.
func (e exports) List() []nbd.ExportInfo {
	var out []nbd.ExportInfo
	for _, g := range e.devices.groups.Serving() {
		for _, v := range g.Path.Volumes() {
			out = append(out, nbd.ExportInfo{Name: v.Name(), Description: "volume of group " + g.Name, Owner: v.ID().UUID})
		}
	}
	for _, d := range e.devices.clones.CloneDevices() {
		out = append(out, nbd.ExportInfo{Name: d.Name(), Description: "clone", Owner: ownerOf(d)})
	}
	return out
}

// ownerOf returns the volume whose access rules are those of a device.
func ownerOf(d target.Device) ident.UUID {
	switch d := d.(type) {
	case *intercept.Handle:
		return d.Volume().ID().UUID
	case *pointdev.Device:
		return d.Volume.UUID
	case *clone.Device:
		return d.Spec().ID.UUID
	}
	return ident.UUID{}
}
