package standby

import (
	"cmp"
	"context"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/replicate/rpc"
)

// addAtNode adds a standby disk for a volume of a group's newest point, without the group's
// gateway.
func (s *DiskManager) addAtNode(ctx context.Context, in api.DiskAdd) (out api.Disk, err error) {
	c, err := s.cluster.Up()
	if err != nil {
		return out, err
	}

	st, err := c.Refresh(ctx)
	if err != nil {
		return out, err
	}

	g, v, err := findVolume(st, in.Volume)
	if err != nil {
		return out, err
	}

	if describe.Away(g) {
		return out, api.Advise(fmt.Errorf("%w: volume %s has moved to the standby site, where a machine may be using the disk", api.ErrConflict, v.GetName()),
			"add the disk at the gateway that protects it there")
	}

	d := config.Disk{
		Volume: v.GetName(),
		Kind:   in.Kind,
		Place:  in.Place,
		Node:   cmp.Or(in.Node, s.proc.CertName),
		Policy: in.Policy,
	}

	if err := daemon.CheckDisk(&d, false); err != nil {
		return out, fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}

	id, err := rpc.ToGroup(g.GetGroup())
	if err != nil {
		return out, err
	}

	if d.Node == s.proc.CertName {
		c.LocalNode.NamePlace(id, d.Place)
	}

	ctx, cancel := context.WithTimeout(ctx, cluster.AddDiskTimeout)
	defer cancel()

	r, err := c.Calls.AddDisk(ctx, &rpc.AddDiskRequest{Disk: &rpc.Disk{
		Group:      g.GetGroup(),
		Volume:     v.GetVolume(),
		VolumeName: d.Volume,
		Node:       d.Node,
		Kind:       d.Kind,
		Place:      d.Place,
		Policy:     d.Policy,
	}})
	if err != nil {
		return out, apierr.FromCluster(err)
	}

	added := describe.UUID(r.GetDisk().GetId())
	if err := c.AwaitDiskOpened(ctx, added, id); err != nil {
		return out, err
	}

	s.proc.EventsOf(g.GetName())("info", "disk.added", fmt.Sprintf("standby disk %s %s was added for volume %s", d.Kind, d.Place, d.Volume))
	return s.find(ctx, added)
}

// findVolume returns the only volume that has a name or UUID. It ignores retired machines.
func findVolume(st *rpc.StatusReply, name string) (in *rpc.GroupStatus, found *rpc.VolumeState, _ error) {
	for _, g := range st.GetGroups() {
		for _, v := range g.GetVolumes() {
			switch {
			case describe.Retired(g), v.GetName() != name && describe.UUID(v.GetVolume()) != name:
			case found != nil:
				return nil, nil, api.Advise(fmt.Errorf("%w: several groups have a volume %q", api.ErrConflict, name), "name it as GATEWAY/VOLUME")
			default:
				in, found = g, v
			}
		}
	}

	if found == nil {
		return nil, nil, fmt.Errorf("%w: volume %q", api.ErrNotFound, name)
	}
	return in, found, nil
}
