package points

import (
	"slices"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/replicate/rpc"
)

// Each removal gets one event. Only one that leaves the cluster's journal short reaches the status,
// from which the alert follows.
func TestJournalLossesAreReported(t *testing.T) {
	watch := lossWatch{}
	for _, c := range []struct {
		loss    *rpc.JournalLoss
		events  []string
		inAlert bool
	}{
		{&rpc.JournalLoss{Cause: api.LossSpace, Time: 1}, []string{"warning journal.shortened"}, true},
		{&rpc.JournalLoss{Cause: api.LossSpace, Time: 1}, nil, true},
		{&rpc.JournalLoss{Cause: api.LossQuota, Time: -1}, nil, true}, // from before the start
		{&rpc.JournalLoss{Cause: api.LossSpace, Time: 1}, nil, true},  // after an absence from the status
		{&rpc.JournalLoss{Cause: api.LossSpace, Time: 2}, []string{"warning journal.shortened"}, true},
		{&rpc.JournalLoss{Cause: api.LossSpace, Time: 3, Elsewhere: true}, []string{"info journal.shortened"}, false},
		{&rpc.JournalLoss{Cause: api.LossExpiredVolume, Time: 3}, []string{"info journal.shortened"}, false},
	} {
		status := &rpc.GroupStatus{Kept: &rpc.Kept{JournalLosses: []*rpc.JournalLoss{c.loss}}}
		var events []string
		watch.look(status, time.Unix(0, 1), func(level, kind, _ string) { events = append(events, level+" "+kind) })

		inAlert := describe.Kept(status).JournalLoss.Cause != ""
		if !slices.Equal(events, c.events) || inAlert != c.inAlert {
			t.Errorf("%v gives the events %v, and an alert: %v", c.loss, events, inAlert)
		}
	}
}
