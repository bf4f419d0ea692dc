package recovery

import (
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
)

func showReview(p *output.Printer, review api.PlanReview) {
	p.Row("STEP", "MACHINE", "HOST", "ACTION", "POINT", "NETWORKS", "NOT REPLICATED")

	for _, m := range review.Machines {
		var networks []string
		for _, n := range m.Networks {
			networks = append(networks, n.Text())
		}

		action, lost := m.Action, "-"
		if action == api.ReviewStart || action == api.ReviewDefine {
			lost = m.Loss.Text()
		}

		if action == api.ReviewDefine {
			action = "leave off"
		} else if action == api.ReviewStart && m.Serve {
			action = "serve"
		}

		p.Row(m.Step, m.Name, output.OrDash(m.Host), action, output.Time(m.Point.Time), output.OrDash(strings.Join(networks, ", ")), lost)
	}

	p.Line("")

	for _, m := range review.Machines {
		if m.Reason != "" {
			p.Line("%s: %s", m.Name, m.Reason)
		}
		for _, text := range m.Warnings {
			p.Line("%s: warning: %s", m.Name, text)
		}
	}

	for _, text := range review.Problems {
		render.Advice(p, "problem: ", text)
	}

	for _, gateway := range review.NeedsForce {
		p.Line("gateway %s is not known to be gone; select the lost hosts with --host, or add --force", gateway)
	}

	p.Line("nothing was changed; to decide otherwise for a machine, add --start MACHINE or --leave-off MACHINE")
}
