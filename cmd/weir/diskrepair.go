package main

import (
	"context"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
)

// verified is what verify has found and, with --repair, done.
type verified struct {
	api.VerifyResult
	Repairs []api.DiskRepair `json:"repairs,omitempty"`
}

// repair repairs the disks that differ. Equal says then how it is afterwards.
func (v *verified) repair(ctx context.Context, d *client.Client, report func(api.Progress)) error {
	equal := true
	for _, x := range v.Volumes {
		equal = equal && x.Equal
	}
	for _, x := range v.Disks {
		if x.Equal {
			continue
		}
		r, err := d.RepairDisk(ctx, x.Disk.ID, report)
		if err != nil {
			return err
		}
		v.Repairs = append(v.Repairs, r)
		equal = equal && repaired(r)
	}
	v.Equal = equal
	return nil
}

// repaired reports whether the disk is equal to its point now.
func repaired(r api.DiskRepair) bool {
	if r.After != nil {
		return r.After.Equal
	}
	return r.Found.Equal
}

func showRepairs(p *printer, list []api.DiskRepair) {
	for _, r := range list {
		showDiskReport(p, r.Found)
		switch {
		case r.After == nil:
			p.line("  nothing to repair")
			continue
		case r.After.Equal:
			p.line("  repaired: equal to point %d", r.After.Point.End)
		default:
			p.line("  STILL DIFFERS after it was written")
			showRanges(p, r.After.Differ)
		}
		if r.Saved != "" {
			p.line("  what the disk had there is saved in %s on node %s", r.Saved, r.Found.Disk.Node)
		}
	}
}
