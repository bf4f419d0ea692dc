package web

import (
	"context"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/shell"
)

func (s *Site) failoverPage() *page {
	return &page{path: "/failover", file: "failover.html", nav: "failover", role: RoleViewer, parts: failoverParts,
		open: func(_ context.Context, v *visit) error {
			v.title = "Fail over"
			return nil
		}}
}

// failoverView holds the actions that are available for a group. It contains no changing figures, so that its forms are replaced
// only when the actions change.
type failoverView struct {
	api.Failover
	Gone    bool // the group's gateway is gone
	Protect string
	Admin   bool
}

// Word quotes a name for a shell. The name comes from the gateway, which may be compromised.
func (failoverView) Word(name string) string { return shell.Word(name) }

func failoverParts(ctx context.Context, v *visit) ([]part, error) {
	list, err := cachedCall(v, "failovers", time.Second, func() ([]api.Failover, error) { return v.site.opt.Source.Failovers(ctx) })
	groups := part{"groups", "failovergroups", list}
	if err != nil {
		groups = part{"groups", "problem", api.ProblemOf(err)}
	}
	var views []failoverView
	for _, f := range list {
		gone := f.Contact == api.GatewaySilent || f.Contact == api.GatewayStopped || f.Contact == api.GatewayRevoked
		views = append(views, failoverView{f, gone, api.ProtectCommand(f.Name, f.Destination()), v.viewer.MayAdminister()})
	}
	return []part{groups, {"acts", "failoveracts", views}}, nil
}

// elsewhereLabel describes how the machines of a group are protected after a cutover or failover.
func elsewhereLabel(e api.Elsewhere) stateLabel {
	sentence := func(s string) string { return strings.ToUpper(s[:1]) + s[1:] }
	w := stateLabel{"warn", sentence(e.Text()), sentence(e.Action()) + "."}
	if e.Holder != "" {
		w.Mark = "ok"
	}
	return w
}
