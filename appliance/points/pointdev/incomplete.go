package pointdev

import (
	"context"
	"fmt"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/diskid"
	"github.com/weirstor/weir/appliance/machine/machinedef"
	"github.com/weirstor/weir/appliance/machine/storeddomain"
	"github.com/weirstor/weir/classify/fs/layout"
	"github.com/weirstor/weir/replicate/rpc"
)

const incompleteMax = 8

// Incomplete names the logical volumes, arrays and file systems of which a point has only a part.
// kind is that of the group's machine, and stored is the point's definition. It reads the point
// only if the machine may have a disk that is not protected.
func Incomplete(ctx context.Context, calls rpc.ProviderClient, p *rpc.PointInfo, kind string, stored []byte) ([]string, error) {
	def, _ := machinedef.Decode(stored) // a point need not have one
	if !MayLackDisks(kind, def) || slices.ContainsFunc(p.GetVolumes(), (*rpc.VolumeState).GetPartial) {
		return nil, nil
	}

	var disks []layout.Disk
	for _, v := range p.GetVolumes() {
		listed := slices.ContainsFunc(def.Disks, func(d api.MachineDisk) bool { return d.Volume == v.GetName() })
		if !listed && len(def.Disks) > 0 && len(def.Disks) < machinedef.DisksMax {
			continue // the volume of a disk that was removed or excluded is outdated
		}
		d, err := At(calls, p, v.GetName(), fmt.Sprint(p.GetPoint().GetEnd()))
		if err != nil {
			return nil, err
		}
		disks = append(disks, layout.Disk{View: contextView{ctx, d}, Name: v.GetName(), Size: d.Size()})
	}

	sets, err := layout.FindSets(disks)
	var broken []string
	for _, s := range sets {
		broken = append(broken, s.Broken...)
	}

	return broken[:min(len(broken), incompleteMax)], err
}

// MayLackDisks reports whether a machine of a kind may have a disk that is not protected.
func MayLackDisks(kind string, def api.MachineDefinition) bool {
	if kind != api.SourceVM {
		return kind != ""
	}
	domain, err := storeddomain.Unpack(def.Domain)
	return err != nil || len(diskid.Elements(domain)) != len(def.Disks)
}

// IncompleteAdvice says what to do about a result of Incomplete.
const IncompleteAdvice = "Protect all disks that hold it, or none of them. If it is only a remnant of an earlier use, erase it."

// contextView reads a device until a context ends.
type contextView struct {
	ctx    context.Context
	device *Device
}

func (v contextView) ReadAt(p []byte, off int64) error { return v.device.read(v.ctx, p, off) }
