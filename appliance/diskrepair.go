package appliance

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// RepairDisk implements admin.DiskRepairer.
func (s *standbyDisks) RepairDisk(ctx context.Context, id string, report func(api.Progress)) (api.DiskRepair, error) {
	disks, err := s.Disks(ctx)
	if err != nil {
		return api.DiskRepair{}, err
	}
	for _, d := range disks {
		if d.ID == id {
			return s.repairDisk(ctx, d, report)
		}
	}
	return api.DiskRepair{}, fmt.Errorf("%w: disk %q", api.ErrNotFound, id)
}

func (s *standbyDisks) repairDisk(ctx context.Context, d api.Disk, report func(api.Progress)) (api.DiskRepair, error) {
	id, err := ident.ParseUUID(d.ID)
	if err != nil {
		return api.DiskRepair{}, fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}
	report(api.Progress{What: "comparing and repairing disk " + d.Place, Unit: "bytes"})
	r, err := rpc.NewPointsClient(s.cluster.client).RepairDisk(ctx, &rpc.VerifyDiskRequest{Id: id[:]})
	if err != nil {
		return api.DiskRepair{}, clusterError(err)
	}
	out := api.DiskRepair{Found: diskReport(d, r.GetFound()), Saved: r.GetSaved()}
	if r.GetAfter() != nil {
		after := diskReport(d, r.GetAfter())
		out.After = &after
	}
	if n := len(out.Found.Differ); n > 0 {
		s.proc.event("warning", "disk.repaired", fmt.Sprintf("disk %s differed from its point in %d ranges, which were written again; what they had is in %s on node %s",
			d.Place, n, out.Saved, d.Node))
	}
	return out, nil
}

func diskReport(d api.Disk, r *rpc.VerifyDiskReply) api.DiskReport {
	out := api.DiskReport{Disk: d, Point: describePoint(r.GetPoint()), Checked: int64(r.GetBlocks()) * 4096,
		Differ: describeRanges(r.GetDifferences()), Want: fmt.Sprintf("%x", r.GetStateHashWant()), Got: fmt.Sprintf("%x", r.GetStateHashGot())}
	out.Equal = len(out.Differ) == 0 && out.Want == out.Got
	return out
}
