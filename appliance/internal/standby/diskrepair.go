package standby

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// RepairDisk implements admin.DiskRepairer.
func (s *DiskManager) RepairDisk(ctx context.Context, id string, report func(api.Progress)) (api.DiskRepair, error) {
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

func (s *DiskManager) repairDisk(ctx context.Context, d api.Disk, report func(api.Progress)) (api.DiskRepair, error) {
	id, err := ident.ParseUUID(d.ID)
	if err != nil {
		return api.DiskRepair{}, fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}
	report(api.Progress{What: "comparing and repairing disk " + d.Place, Unit: "bytes"})
	r, err := rpc.NewPointsClient(s.cluster.Conn).RepairDisk(ctx, &rpc.VerifyDiskRequest{Id: id[:]})
	if err != nil {
		return api.DiskRepair{}, apierr.FromCluster(err)
	}
	out := api.DiskRepair{Found: describe.DiskReport(d, r.GetFound()), Saved: r.GetSaved()}
	if r.GetAfter() != nil {
		after := describe.DiskReport(d, r.GetAfter())
		out.After = &after
	}
	if n := len(out.Found.Differ); n > 0 {
		s.proc.Event("warning", "disk.repaired", fmt.Sprintf("disk %s differed from its point in %d ranges, which were written again; what they had is in %s on node %s",
			d.Place, n, out.Saved, d.Node))
	}
	return out, nil
}
