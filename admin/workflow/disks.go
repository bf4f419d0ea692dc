package workflow

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/partial"
)

// DiskManager lists, repairs and detaches standby disks.
type DiskManager interface {
	Disks(ctx context.Context) ([]api.Disk, error)
	RepairDisk(ctx context.Context, id string, report func(api.Progress)) (api.DiskRepair, error)
	ForceDetachDisk(ctx context.Context, id string) error
}

// DiskConflicts lists the standby disks that another writer has changed. With an ID it returns only
// that disk, or api.ErrConflict if the disk has no conflict.
func DiskConflicts(ctx context.Context, d DiskManager, id string) ([]api.Disk, error) {
	all, err := d.Disks(ctx)
	if err != nil {
		return nil, err
	}

	var out []api.Disk
	for _, x := range all {
		switch {
		case id != "" && x.ID != id:
		case x.State == api.DiskConflict:
			out = append(out, x)
		case id != "":
			return nil, fmt.Errorf("%w: disk %s is not in conflict, it is %s", api.ErrConflict, x.Place, x.State)
		}
	}

	if id != "" && len(out) == 0 {
		return nil, fmt.Errorf("%w: disk %q", api.ErrNotFound, id)
	}
	return out, nil
}

// Verification is the result of a verification, with the repairs that followed it.
type Verification struct {
	api.VerifyResult
	Repairs []api.DiskRepair `json:"repairs,omitempty"`

	VolumeRepairs []api.VolumeRepair `json:"volume_repairs,omitempty"`
}

// Repair repairs the disks that differ, and updates Equal to the state after the repairs.
func (v *Verification) Repair(ctx context.Context, d DiskManager, report func(api.Progress)) error {
	equal := true
	for _, m := range v.Machines { // a completed comparison has repaired the copy
		equal = equal && m.Error == ""
	}

	for _, x := range v.Volumes {
		equal = equal && v.volumeEqual(x)
	}

	var errs []error
	for _, x := range v.Disks {
		if x.Equal {
			continue
		}
		r, err := d.RepairDisk(ctx, x.Disk.ID, report)
		if err != nil {
			errs = append(errs, fmt.Errorf("repairing disk %s: %w", x.Disk.Place, err))
			continue
		}
		v.Repairs = append(v.Repairs, r)
		equal = equal && repaired(r)
	}

	v.Equal = equal && errs == nil
	return partial.Join(errs...)
}

// repaired reports whether the disk now matches its recovery point.
func repaired(r api.DiskRepair) bool {
	if r.After != nil {
		return r.After.Equal
	}
	return r.Found.Equal
}

// The sides of a conflict on a standby disk.
const (
	KeepOurs   = "ours"   // the recovery point that the disk should hold
	KeepTheirs = "theirs" // the content that another writer has left on the disk
)

// Resolution is the outcome of ResolveConflict.
type Resolution struct {
	Disk   api.Disk        `json:"disk"`
	Keep   string          `json:"keep"`
	Repair *api.DiskRepair `json:"repair,omitempty"`
}

// ResolveConflict ends the conflict on a standby disk. With KeepOurs it rewrites the changed
// ranges, and with KeepTheirs it detaches the disk and leaves its content as it is.
func ResolveConflict(ctx context.Context, d DiskManager, id, keep string, report func(api.Progress)) (Resolution, error) {
	if keep != KeepOurs && keep != KeepTheirs {
		return Resolution{}, fmt.Errorf("%w: keep is %q, want ours or theirs", api.ErrInvalid, keep)
	}

	list, err := DiskConflicts(ctx, d, id)
	if err != nil {
		return Resolution{}, err
	}
	if len(list) == 0 {
		return Resolution{}, fmt.Errorf("%w: disk %q", api.ErrNotFound, id)
	}

	done := Resolution{Disk: list[0], Keep: keep}
	if keep == KeepTheirs {
		return done, d.ForceDetachDisk(ctx, id)
	}

	if done.Disk.Point == (api.Point{}) {
		return done, api.Advise(fmt.Errorf("%w: disk %s has no recovery point that could be written to it again", api.ErrConflict, done.Disk.Place),
			"%s", done.Disk.WayOut())
	}

	repair, err := d.RepairDisk(ctx, id, report)
	done.Repair = &repair
	return done, err
}
