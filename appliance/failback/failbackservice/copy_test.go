package failbackservice

import (
	"testing"

	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/restore/vmrestore"
	"github.com/weirstor/weir/intercept/ident"
)

func TestWhenACopyIsSkipped(t *testing.T) {
	synced := imageRecord{Synced: vmrestore.Result{Point: ident.Point{End: 7}}, Sighted: 1}
	withoutCheckpoint := synced
	synced.Latest = &vmrestore.Checkpoint{}

	for name, c := range map[string]struct {
		record     imageRecord
		newest     ident.Seq
		sighted    int64
		open, want bool
	}{
		"nothing has changed":         {synced, 7, 1, true, true},
		"a new point":                 {synced, 8, 1, true, false},
		"a run on another host":       {synced, 7, 2, true, false},
		"libvirt has closed an image": {synced, 7, 1, false, false},
		"no checkpoint":               {withoutCheckpoint, 7, 1, true, false},
	} {
		if got := c.record.isCurrent(describe.Point(ident.Point{End: c.newest}), c.sighted, c.open); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
