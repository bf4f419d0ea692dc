package admin

import (
	"context"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

func (f *fake) RepairDisk(_ context.Context, id string, report func(api.Progress)) (api.DiskRepair, error) {
	report(api.Progress{What: "repairing"})
	disk := api.Disk{ID: id, Kind: "raw", State: "clean"}
	return api.DiskRepair{
		Found: api.DiskReport{Disk: disk, Differ: []api.Range{{Off: 4096, Len: 512}}},
		After: &api.DiskReport{Disk: disk, Equal: true},
		Saved: "/srv/saved",
	}, nil
}

func TestRepairDiskOverTheWire(t *testing.T) {
	c, _ := serveFake(t)
	r, err := c.RepairDisk(t.Context(), "an id", nil)
	if err != nil || r.Found.Disk.ID != "an id" || len(r.Found.Differ) != 1 || r.After == nil || !r.After.Equal || r.Saved != "/srv/saved" {
		t.Errorf("%+v, %v", r, err)
	}
}
