package vmrestore

import (
	"context"
	"maps"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/protect/vm"
)

// restoredPaths returns, by disk, the images that hold the point under the point's names.
func (j *job) restoredPaths() map[string]string {
	paths := map[string]string{}
	for _, d := range j.disks {
		if d.storage.Name == d.Name {
			paths[d.Name] = d.storage.Path
		}
	}
	return paths
}

// stampKept describes the images that have the content of b, which may be nil, and that the job
// leaves as they are.
func (j *job) stampKept(b *Baseline) map[string]vm.Written {
	paths := map[string]string{}
	for _, d := range j.Disks {
		taken := slices.ContainsFunc(j.disks, func(other *disk) bool { return other.Name == d.Name })
		if d.Action == api.RestoreKeep && !taken && b != nil && b.volumeOf(d.Name) != nil && (b.Halted || vm.ShowsAllChanges(d.Image)) {
			paths[d.Name] = d.Image
		}
	}
	return stampPaths(paths)
}

func stampPaths(paths map[string]string) map[string]vm.Written {
	disks := map[string]vm.Written{}
	for name, path := range paths {
		if stamp, err := vm.WriteStamp(path); err == nil && name != vm.NVRAMDisk { // every round reads the UEFI variables
			disks[name] = vm.Written{Stamp: stamp}
		}
	}
	return disks
}

// ReliesOnTracking reports whether a disk, restored or not, is taken to be unchanged in places that
// were not read.
func (r Result) ReliesOnTracking() bool { return len(r.Assumed) > 0 || len(r.kept) > 0 }

// Stamps describes the known images for their protector, without any changed range. It must be
// called as soon as the images are closed, which may write to them, and before Release. It is empty
// for a Result that was loaded from a record.
func (r Result) Stamps() map[string]vm.Written {
	disks := stampPaths(r.paths)
	maps.Copy(disks, r.kept)
	return disks
}

// WrittenSince is like Stamps, with the ranges in which the images differ from a newer point than
// the restored one, p. If Sync had a Baseline, it must be that point. A disk whose ranges cannot be
// listed is left out.
func (r Result) WrittenSince(ctx context.Context, p, newer Point) map[string]vm.Written {
	disks := r.Stamps()
	for _, d := range p.Disks {
		w, known := disks[d.Name]
		if _, restored := r.Images[d.Name]; !known || !restored {
			continue
		}
		if delete(disks, d.Name); !newer.continues(d) {
			continue
		}

		changes, err := newer.changesSince(ctx, p, d.Name)
		if err != nil {
			continue
		}

		for _, lost := range r.Lost {
			if lost.Volume == d.Volume.GetName() {
				changes.Include(lost.Off, lost.Len)
			}
		}

		w.Ranges = changes.Ranges(d.Volume.GetSize())
		disks[d.Name] = w
	}

	return disks
}
