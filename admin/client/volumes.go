package client

import (
	"context"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// Volumes lists the volumes.
func (c *Client) Volumes(ctx context.Context) ([]api.Volume, error) {
	v, err := Do(ctx, c, calls.ListVolumes, calls.None{})
	return v.Items, err
}

// Volume returns one volume, by name or UUID.
func (c *Client) Volume(ctx context.Context, name string) (api.Volume, error) {
	return Do(ctx, c, calls.GetVolume, calls.OfVolume{Volume: name})
}

// CreateVolume makes a volume of zeroes.
func (c *Client) CreateVolume(ctx context.Context, in api.VolumeCreate) (api.Volume, error) {
	return Do(ctx, c, calls.CreateVolume, calls.With[api.VolumeCreate]{Body: in})
}

// ResizeVolume grows a volume to size bytes.
func (c *Client) ResizeVolume(ctx context.Context, name string, size int64) (api.Volume, error) {
	return Do(ctx, c, calls.ResizeVolume, calls.ToVolume[api.VolumeResize]{Volume: name, Body: api.VolumeResize{Size: size}})
}

// DeleteVolume removes a volume from the gateway. With drop, it first disconnects attached clients.
func (c *Client) DeleteVolume(ctx context.Context, name string, drop bool) error {
	_, err := Do(ctx, c, calls.DeleteVolume, calls.DeleteVolumeIn{Volume: name, Drop: drop})
	return err
}

// Access returns who may attach a volume.
func (c *Client) Access(ctx context.Context, volume string) (api.Access, error) {
	return Do(ctx, c, calls.GetAccess, calls.OfVolume{Volume: volume})
}

// SetAccess replaces all rules that say who may attach a volume. Users without secret keep theirs.
func (c *Client) SetAccess(ctx context.Context, volume string, a api.Access) (api.Access, error) {
	return Do(ctx, c, calls.SetAccess, calls.ToVolume[api.Access]{Volume: volume, Body: a})
}

// DropSession ends a host's session.
func (c *Client) DropSession(ctx context.Context, id string) error {
	_, err := Do(ctx, c, calls.DropSession, calls.OfSession{Session: id})
	return err
}

// Writes returns when a write without FUA is acknowledged.
func (c *Client) Writes(ctx context.Context, volume string) (api.Writes, error) {
	return Do(ctx, c, calls.GetWrites, calls.OfVolume{Volume: volume})
}

// SetWrites sets when a write without FUA is acknowledged.
func (c *Client) SetWrites(ctx context.Context, volume string, w api.Writes) (api.Writes, error) {
	return Do(ctx, c, calls.SetWrites, calls.ToVolume[api.Writes]{Volume: volume, Body: w})
}
