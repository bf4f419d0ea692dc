package groups

import (
	"fmt"
	"math"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
)

// groupLag returns weir group lag.
func groupLag(r *cli.Remote) *cobra.Command {
	return cli.FromCall(r, calls.ExplainLag, nil, showLag, &cobra.Command{
		Use:   "lag",
		Short: "Show how far a group lags, what slows it down, and what to do",
		Long: "Shows how replication spent the last minute. The bottleneck of a lagging group is the stage with the largest share:\n" +
			"packaging (on the gateway), gateway_disk, link, provider_disk or quorum. The bottleneck source means that every stage\n" +
			"keeps up with the hosts. CAPACITY is the write rate that a stage could handle if it never waited for another.",
		Example:     "  weir group lag shop",
		Annotations: cli.Properties{Target: cli.TheGateway}.Annotations(),
	})
}

func showLag(p *output.Printer, l api.Lag) {
	p.Line("group %s: lag %s, bottleneck %s", p.Group(l.Group), output.Lag(l.LagSeconds), l.Bottleneck)
	p.Line("%s", l.Reason)
	render.Advice(p, "do: ", l.Action)

	if text := catchUpText(l); text != "" {
		p.Line("%s", text)
	}
	if l.ObjectiveSeconds > 0 {
		p.Line("objective %s: %s", output.Lag(l.ObjectiveSeconds), map[bool]string{true: "met", false: "NOT MET"}[l.ObjectiveMet])
	}

	p.Line("")
	p.Row("STAGE", "TIME", "SHARE", "CAPACITY")

	for _, s := range l.Stages {
		capacity := "-"
		if s.Capacity > 0 {
			capacity = output.Size(int64(min(s.Capacity, math.MaxInt64/2))) + "/s"
		}
		p.Row(s.Stage, output.Lag(s.Seconds), fmt.Sprintf("%.0f %%", 100*s.Share), capacity)
	}
}

// catchUpText estimates when the group will have caught up. It returns "" if the group is not
// behind.
func catchUpText(l api.Lag) string {
	backlog := render.Backlog(l.WaitingBytes, l.ExpectedBytes, l.Overflow)
	switch {
	case !l.Behind:
		return ""
	case l.CatchUp == 0:
		return backlog + "; the time needed is not known yet"
	case l.CatchUp < 0:
		return backlog + ", and growing at the current rates"
	}
	return fmt.Sprintf("%s, which takes %v at the current rates", backlog, time.Duration(l.CatchUp*float64(time.Second)).Round(time.Second))
}
