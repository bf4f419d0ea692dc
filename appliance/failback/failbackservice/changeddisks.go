package failbackservice

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/failback"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/machine/machinedef"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/replicate/rpc"
)

// volumesAt identifies the volumes of a point, by name. It ignores those in their first sync,
// because a failover leaves them out.
func (n nodeTasks) volumesAt(ctx context.Context, info *rpc.PointInfo) (map[string]failback.Volume, error) {
	stored, err := n.Cluster.Machine(ctx, info.GetPoint().GetGroup(), info.GetNumber())
	if err != nil {
		return nil, err
	}

	definition, _ := machinedef.Decode(stored) // a point need not have one
	volumes := map[string]failback.Volume{}
	for _, v := range info.GetVolumes() {
		if !v.GetPartial() {
			volumes[v.GetName()] = failback.Volume{ID: describe.UUID(v.GetVolume())}
		}
	}

	for _, d := range definition.Disks {
		volumes[d.Volume] = failback.Volume{ID: volumes[d.Volume].ID, Attached: true, Disk: d.ID}
	}

	return volumes, nil
}

// reusable reports whether the disk on which a volume was failed over may become its standby disk
// again. A disk that was removed or excluded since may hold the only copy of some writes.
func reusable(volume string, before, after map[string]failback.Volume) bool {
	returned := func(was failback.Volume) bool {
		return was.Disk != "" && slices.ContainsFunc(slices.Collect(maps.Values(after)), func(v failback.Volume) bool { return v.Disk == was.Disk })
	}

	switch was, now := before[volume], after[volume]; {
	case now.ID == "" || was.ID != "" && was.ID != now.ID: // the volume was deleted or replaced
		return false
	case !was.Attached:
		return true
	case slices.ContainsFunc(slices.Collect(maps.Values(before)), returned):
		return returned(was)
	default: // the domain was defined by hand or by an earlier release, so only the names are known
		return now.Attached
	}
}

// keepDisk preserves a disk that is not reusable. It renames a file of this node, and then reports
// that its path is free.
func (n nodeTasks) keepDisk(ctx context.Context, o failback.Order, group []byte, d failback.Disk) (free bool, _ error) {
	kept := d.Path
	if free = d.Kind == string(disk.Raw) && d.Node == n.Proc.CertName; free {
		disks, err := n.Cluster.Disks(ctx, group)
		if err != nil {
			return false, err
		}

		kept += ".kept-" + o.Failback
		if _, err := os.Lstat(kept); err == nil || slices.ContainsFunc(disks, func(x api.Disk) bool { return x.Node == d.Node && x.Place == d.Path }) {
			return true, nil // an earlier attempt has renamed it
		}
		if err := os.Remove(d.Path + ".weir"); err != nil && !errors.Is(err, os.ErrNotExist) {
			return false, err
		}

		if err := durable.Rename(d.Path, kept); errors.Is(err, os.ErrNotExist) {
			return true, nil
		} else if err != nil {
			return false, err
		}
	}

	n.Proc.Event("warning", "failback.disk_kept", fmt.Sprintf("the disk of volume %s was removed, excluded or replaced at the standby site, so it is kept as %s on node %s; "+
		"delete it when you do not need its data", d.Volume, kept, d.Node))
	return free, nil
}

// addNewDisks gives each volume that the failover did not have a standby file beside those of its
// machine, unless it is exempt. It follows the adoption at home, which creates a volume for a disk
// that has got another name.
func (n nodeTasks) addNewDisks(ctx context.Context, o failback.Order, g *rpc.GroupStatus) error {
	head, err := n.point(ctx, o.Group, api.LatestPoint, "")
	if err != nil {
		return err
	}

	group := head.GetPoint().GetGroup()
	disks, err := n.Cluster.Disks(ctx, group)
	i := slices.IndexFunc(disks, func(d api.Disk) bool { return d.Kind == string(disk.Raw) })
	if err != nil || i < 0 || len(o.Volumes) == 0 {
		return err
	}

	for _, v := range head.GetVolumes() {
		id := describe.UUID(v.GetVolume())
		if describe.Exempt(g, v) {
			continue
		}
		if o.Volumes[v.GetName()].ID == id || ident.IsIncoming(v.GetName()) {
			continue
		}

		spec, err := diskBeside(ctx, n.Cluster.Calls, disks[i], group, v)
		if err != nil {
			return apierr.FromCluster(err)
		}

		// The home gateway may have added the volume's disk in the meantime, and have made the
		// usual file look taken.
		current, err := n.Cluster.Disks(ctx, group)
		if err != nil {
			return err
		}
		if slices.ContainsFunc(current, func(d api.Disk) bool { return d.VolumeID == id }) {
			continue
		}

		if err := n.addDisk(ctx, o, spec, ident.NewUUID(), disk.Refuse); errors.Is(err, api.ErrUnavailable) || ctx.Err() != nil {
			return errors.Join(err, ctx.Err())
		} else if err != nil { // the status reports the missing disk
			n.Proc.Event("warning", "disk.left_out", fmt.Sprintf("volume %s gets no standby disk: %v", v.GetName(), err))
		}
	}

	return nil
}

// diskBeside returns a new standby file for v, beside another disk of the machine. The file with
// the volume's name may remain from an earlier volume of that name. Unless that file is known to be
// unused, the new one also has the volume's ID in its name.
func diskBeside(ctx context.Context, calls rpc.ProviderClient, other api.Disk, group []byte, v *rpc.VolumeState) (*rpc.Disk, error) {
	id, err := rpc.ToUUID(v.GetVolume())
	if err != nil {
		return nil, err
	}

	stem := stemBeside(other, v.GetName())
	spec := &rpc.Disk{
		Group:      group,
		Volume:     v.GetVolume(),
		VolumeName: v.GetName(),
		Node:       other.Node,
		Kind:       other.Kind,
		Place:      stem + ".raw",
	}

	ctx, cancel := context.WithTimeout(ctx, cluster.AddDiskTimeout)
	defer cancel()

	reply, err := calls.Disks(ctx, &rpc.DisksRequest{Inspect: spec})
	if err != nil {
		return nil, err
	}
	if place := reply.GetPlace(); place.GetError() != "" || disk.Use(place.GetUse()) != disk.Unused {
		spec.Place = stem + disk.ReplacementSuffix(ident.VolumeID{UUID: id})
	}
	return spec, nil
}

// stemBeside returns the path of a volume's standby file without its suffix. It has the directory
// of another disk of the machine, and the prefix that keeps the files of two machines with one name
// apart.
func stemBeside(other api.Disk, volume string) string {
	dir, file := filepath.Split(other.Place)
	id, _ := ident.ParseUUID(other.VolumeID) // without an ID, only the usual suffix matches
	for _, suffix := range []string{".raw", disk.ReplacementSuffix(ident.VolumeID{UUID: id})} {
		if prefix, ok := strings.CutSuffix(file, other.Volume+suffix); ok {
			return filepath.Join(dir, prefix+filepath.Base(volume))
		}
	}
	return filepath.Join(dir, filepath.Base(volume))
}
