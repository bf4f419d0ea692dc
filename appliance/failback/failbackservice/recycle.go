package failbackservice

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/failback"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/migration/migrate"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
)

// recycle deletes the machine's clone, and returns when its disks are standby disks. Their content
// is in the last point.
func (n nodeTasks) recycle(ctx context.Context, o failback.Order, report func(api.Progress)) error {
	if err := n.checkAtHome(ctx, o.Group, o.Home); err != nil {
		return err
	}

	head, err := n.point(ctx, o.Group, api.LatestPoint, "")
	if err != nil {
		return err
	}

	returned, err := n.volumesAt(ctx, head)
	if err != nil {
		return err
	}

	if clone := o.Place.Clone; clone != "" && !o.Served {
		if host := n.Clones.AttachedTo(clone); host != "" {
			return fmt.Errorf("%w: %s is still using clone %s", api.ErrConflict, host, clone)
		}
		if err := n.Clones.DeleteClone(ctx, clone, true); err != nil && !errors.Is(err, api.ErrNotFound) {
			return err
		}
	}

	for _, d := range n.disksOf(o, returned) {
		i := slices.IndexFunc(head.GetVolumes(), func(v *rpc.VolumeState) bool { return v.GetName() == d.Volume })
		free := reusable(d.Volume, o.Volumes, returned)
		if !free {
			if free, err = n.keepDisk(ctx, o, head.GetPoint().GetGroup(), d); err != nil {
				return err
			}
		}

		if i < 0 || !free {
			continue
		}

		spec := &rpc.Disk{
			Group:      head.GetPoint().GetGroup(),
			Volume:     head.GetVolumes()[i].GetVolume(),
			VolumeName: d.Volume,
			Node:       d.Node,
			Kind:       d.Kind,
			Place:      d.Path,
		}

		if err := n.recycleDisk(ctx, o, spec, report); err != nil {
			return fmt.Errorf("disk %s: %w", d.Path, err)
		}
	}

	return nil
}

// recycleDisk adds a file twice. The policy resync accepts the machine's writes, but would also
// overwrite those of any later user, so the default policy replaces it once the disk is clean. A
// device or an export would be refused the second time, because its state does not survive a
// detachment. It is added once with the policy erase, if all nodes know that.
func (n nodeTasks) recycleDisk(ctx context.Context, o failback.Order, spec *rpc.Disk, report func(api.Progress)) error {
	temporary := temporaryID(o, spec)
	id, err := groupID(o.Group)
	if err != nil {
		return err
	}

	st, err := n.Cluster.RefreshGroup(ctx, id)
	if err != nil {
		return err
	}

	addOnce := spec.GetKind() != string(disk.Raw) && st.GetLevel() >= meta.LevelServing
	for {
		disks, err := n.Cluster.Disks(ctx, spec.GetGroup())
		if err != nil {
			return err
		}

		disks = slices.DeleteFunc(disks, func(d api.Disk) bool { return d.Volume != spec.GetVolumeName() })
		i := slices.IndexFunc(disks, func(d api.Disk) bool { return d.Node == spec.GetNode() && d.Place == spec.GetPlace() })
		switch {
		case i < 0 && len(disks) > 0 && o.Place.Clone != "" && strings.HasSuffix(spec.GetPlace(), "."+o.Place.Clone+".img"):
			return removeImage(spec.GetPlace()) // the failover has created it, and has left the standby disk in place
		case i < 0 && addOnce:
			err = n.addDisk(ctx, o, spec, ident.NewUUID(), disk.Erase)
		case i < 0:
			err = n.addDisk(ctx, o, spec, temporary, disk.Resync)
		case disks[i].State == api.DiskConflict || disks[i].State == "failed":
			err = errors.New(disks[i].Error)
		case disks[i].State != "clean":
			report(api.Progress{Done: int64(disks[i].Changed), Total: int64(disks[i].Change)})
		case !isTemporary(disks[i].ID, temporary):
			return nil
		default:
			if err = cluster.PromoteDisk(ctx, n.Cluster, migrate.Disk{
				ID:    disks[i].ID,
				Node:  spec.GetNode(),
				Place: spec.GetPlace(),
			}); err == nil {
				err = n.addDisk(ctx, o, spec, ident.NewUUID(), disk.Refuse)
			}
		}

		if err == nil {
			err = backoff.Sleep(ctx, statusPoll)
		}
		if err != nil {
			return err
		}
	}
}

// temporaryPrefix is the number of bytes that the temporary IDs of one disk have in common.
const temporaryPrefix = 8

// temporaryID returns an ID for a disk while it has the policy resync. A node refuses the ID of a
// detached disk, so the end of the ID is random. Its prefix is the same in every attempt, so that
// the next attempt can recognize the disk.
func temporaryID(o failback.Order, spec *rpc.Disk) ident.UUID {
	id, prefix := ident.NewUUID(), derivedID(o, spec.GetNode()+spec.GetPlace())
	copy(id[:], prefix[:temporaryPrefix])
	return id
}

// isTemporary reports whether id has the same prefix as temporary, which is a result of temporaryID.
func isTemporary(id string, temporary ident.UUID) bool {
	parsed, err := ident.ParseUUID(id)
	return err == nil && bytes.HasPrefix(parsed[:], temporary[:temporaryPrefix])
}

func (n nodeTasks) addDisk(ctx context.Context, o failback.Order, spec *rpc.Disk, id ident.UUID, policy disk.Policy) error {
	if err := n.checkAtHome(ctx, o.Group, o.Home); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, cluster.AddDiskTimeout)
	defer cancel()

	// A failover to an earlier point may have created the file wherever the administrator has said.
	group, err := rpc.ToGroup(spec.GetGroup())
	if err != nil {
		return err
	}
	if node := n.Cluster.LocalNode; node != nil {
		node.NamePlace(group, spec.GetPlace())
	}

	spec.Id, spec.Policy = id[:], string(policy)
	_, err = n.Cluster.Calls.AddDisk(ctx, &rpc.AddDiskRequest{Disk: spec})
	return apierr.FromCluster(err)
}

// removeImage removes a file that a clone has filled, and its sidecar.
func removeImage(path string) error {
	for _, name := range []string{path, path + ".weir"} {
		if err := os.Remove(name); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return nil
}
