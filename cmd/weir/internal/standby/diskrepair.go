package standby

import (
	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

func showRepairs(p *output.Printer, list []api.DiskRepair) {
	for _, r := range list {
		showDiskReport(p, r.Found)
		switch {
		case r.After == nil:
			p.Line("  nothing to repair")
			continue
		case r.After.Equal:
			p.Line("  repaired: equal to point %d", r.After.Point.End)
		default:
			p.Line("  STILL DIFFERS after it was written")
			showRanges(p, r.After.Differ)
		}
		if r.Saved != "" {
			p.Line("  what the disk had there is saved in %s on node %s", r.Saved, r.Found.Disk.Node)
		}
	}
}
