package failover

import (
	"fmt"
	"os"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// A cutover runs at the source, and hands its disks out without this package. To serve them, the
// node has to find them again, and must expect that a machine has used them since.

// findMovedDisks sets the disks that the group's cutover has handed out at this node.
func (v *serving) findMovedDisks() error {
	head, err := rpc.ToPoint(v.group.GetHead())
	if err != nil {
		return err
	}

	clone := v.site.clones.CutoverClone(head)
	if err := v.checkCutoverClone(clone); err != nil {
		return err
	}

	for _, volume := range v.group.GetVolumes() {
		d, err := v.movedDisk(volume, clone)
		if err != nil {
			return err
		}
		if err := v.checkMovedDisk(volume.GetName(), d); err != nil {
			return err
		}
		v.disks = append(v.disks, d)
	}

	return nil
}

// checkCutoverClone refuses the clone of an instant cutover until it can be deleted. clone may be
// nil.
func (v *serving) checkCutoverClone(clone *api.MigrationClone) error {
	if clone == nil {
		return nil
	}

	if host := v.site.clones.AttachedTo(clone.Name); host != "" {
		return api.Advise(fmt.Errorf("%w: %s has attached clone %s, to which group %s was cut over", api.ErrConflict, host, clone.Name, v.plan.Name),
			"detach it on that host, and repeat the command; the volumes keep its writes")
	}
	if !clone.Filled {
		return api.WithAdvice(fmt.Errorf("%w: clone %s has not filled the disks of group %s yet", api.ErrConflict, clone.Name, v.plan.Name),
			api.Step("complete them, and then repeat the command", "weir clone fill "+shell.Word(clone.Name)))
	}

	v.cutoverClone = clone.Name
	return nil
}

// movedDisk returns the disk of a volume, or nil if this node does not know it. The cluster lists
// the disks only for a group that had a record at its cutover, and then lists the standby disks
// even for an instant one. So the node's own knowledge comes first.
func (v *serving) movedDisk(volume *rpc.VolumeState, clone *api.MigrationClone) (*rpc.MachineDisk, error) {
	name := volume.GetName()
	at := func(kind, path string) *rpc.MachineDisk {
		return &rpc.MachineDisk{Volume: name, Kind: kind, Path: path, Node: v.site.node}
	}

	if path := v.in.Disks[name]; path != "" {
		return at(kindOf(path), path), nil
	}

	recorded := v.recordedDisk(name)
	if recorded != nil && v.assigned() != "" { // an interrupted attempt has chosen it
		return recorded, nil
	}

	if clone != nil {
		for _, c := range clone.Volumes {
			if c.Volume == name && c.Place != "" {
				return at(kindOf(c.Place), c.Place), nil
			}
		}
	}

	left, err := v.cluster.LeftDisk(volumeID(volume))
	if err != nil {
		return nil, api.Advise(err, "name the disk with --disk %s=PATH", shell.Word(name))
	}
	if describe.Point(left.Point) == describe.RPCPoint(v.group.GetHead()) && !v.reused(left) {
		return at(string(left.Kind), left.Place), nil
	}

	if left.Place == recorded.GetPath() && v.reused(left) {
		return nil, nil
	}
	return recorded, nil
}

// recordedDisk returns the disk of a volume at this node that the cluster has recorded for the
// cutover, or nil.
func (v *serving) recordedDisk(volume string) *rpc.MachineDisk {
	live := v.group.GetMachine().GetLive()
	for _, d := range live.GetDisks() {
		if live.GetCutover() && d.GetVolume() == volume && d.GetNode() == v.site.node && !v.site.isStandby(d) {
			return d
		}
	}
	return nil
}

// reused reports whether the node has handed out the same place for another volume since.
func (v *serving) reused(left disk.Left) bool {
	for _, g := range v.site.all {
		for _, volume := range g.GetVolumes() {
			other, _ := v.cluster.LeftDisk(volumeID(volume)) // a damaged record names no place
			if other.Place == left.Place && other.Time.After(left.Time) {
				return true
			}
		}
	}
	return false
}

// checkMovedDisk refuses a disk that is unknown, is gone, or has another purpose by now.
func (v *serving) checkMovedDisk(volume string, d *rpc.MachineDisk) error {
	refuse := func(format string, args ...any) error {
		return api.Advise(fmt.Errorf("%w: group %s was cut over, but %s", api.ErrConflict, v.plan.Name, fmt.Sprintf(format, args...)),
			"run the command on the node that has the disk, or name the disk with --disk %s=PATH", shell.Word(volume))
	}

	switch {
	case d == nil:
		return refuse("node %s does not know the disk of volume %s", v.site.node, volume)
	case v.site.isStandby(d):
		return refuse("%s is a standby disk now", d.GetPath())
	case d.GetKind() == string(disk.NBD):
		return nil // provenDisks explains that no gateway can use it
	}

	if _, err := os.Stat(d.GetPath()); os.IsNotExist(err) {
		return refuse("its disk %s of volume %s no longer exists", d.GetPath(), volume)
	}
	return nil
}

// unwritten reports whether a file is proven to hold the group's newest point.
func (v *serving) unwritten(d *rpc.MachineDisk) bool {
	content, found := contentAt(v.group.GetHead(), v.group.GetVolumes(), d.GetVolume())
	volume := chain.VolumeState{Volume: content.Volume, Size: content.Size, State: content.State}
	return found && disk.Unwritten(d.GetPath(), content.Point, volume)
}

// movedUnwritten reports whether nothing can have written to the disks since the cutover.
func (v *serving) movedUnwritten() bool {
	return !slices.ContainsFunc(v.disks, func(d *rpc.MachineDisk) bool { return !v.unwritten(d) })
}

// warnOfWrites names the files that have changed since a cutover or a failover handed them out.
// The gateway reads every disk in full that is not proven to be unchanged.
func (v *serving) warnOfWrites() {
	handedOut := v.stage == stageMoved || (v.stage == stageFailover && v.plan.State == api.FailoverDone)
	if !handedOut || v.assigned() != "" {
		return
	}

	for _, d := range v.disks {
		if d.GetNode() != v.site.node || d.GetKind() != string(disk.Raw) {
			continue
		}
		if use, _ := disk.Inspect(disk.Spec{Kind: disk.Raw, Place: d.GetPath()}, disk.Left{}); use == disk.Written {
			v.warn("%s has changed since Weir released it. Volume %s has those changes.", d.GetPath(), d.GetVolume())
		}
	}
}
