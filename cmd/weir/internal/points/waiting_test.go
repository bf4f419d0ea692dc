package points

import (
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

func TestSnapshotWaitsFor(t *testing.T) {
	idle, backlog := api.Group{Name: "idle", Error: "an old error"}, api.Pending{Epochs: 2, Bytes: 3 << 20}
	for want, g := range map[string]api.Group{
		"a hook is running": idle,
		"group shop: at its quota": {
			Name:    "shop",
			Pending: backlog,
			Health:  api.Health{Reason: "at its quota"},
		},
		"3.0 MiB must be sent first: a limit": {
			Name:           "shop",
			Pending:        backlog,
			Bottleneck:     "link",
			BottleneckText: "a limit",
		},
		"weir group lag shop": {Name: "shop", Pending: backlog},
	} {
		cause, reason := snapshotWaitsFor([]api.Group{idle, g})
		g.Pending.Bytes /= 2
		if later, _ := snapshotWaitsFor([]api.Group{idle, g}); !strings.Contains(reason, want) || later != cause {
			t.Errorf("%q, want %q; the cause is %q, and then %q", reason, want, cause, later)
		}
	}
}
