package main

import "github.com/weirstor/weir/admin/api"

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
