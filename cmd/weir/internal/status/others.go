package status

import (
	"cmp"
	"fmt"
	"math"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/target/shell"
)

// otherServices summarizes the gateways that run beside the node of this computer.
type otherServices struct {
	lines     []string
	unhealthy error // for --check
}

// askOthers reads the status of each other service, and warns of those that do not answer.
func askOthers(c *cobra.Command, r *cli.Remote) (others otherServices) {
	for _, service := range r.Others() {
		st, err := service.Status(c.Context())
		if err != nil {
			r.ReportMissing(c, service, err)
			others.unhealthy = cmp.Or(others.unhealthy, fmt.Errorf("%w: %s does not answer", exit.ErrUnhealthy, service.Title))
			continue
		}

		others.lines = append(others.lines, summary(service, st)...)
		if others.unhealthy == nil {
			others.unhealthy = checkHealth(service.Title+": ", st.Health)
		}
	}
	return others
}

// summary returns a gateway's state and volumes. For a gateway that is idle and ok, that is one line.
func summary(service cli.Service, st api.Status) []string {
	lines := []string{"", fmt.Sprintf("%s, on this computer: %s", service.Title, st.Health.State)}
	if st.Health.State == api.HealthOK && len(st.Volumes) == 0 {
		return lines
	}

	if st.Health.Reason != "" {
		lines = append(lines, "  "+st.Health.Reason)
	}
	lines = append(lines, adviceLines("  do: ", st.Health.Action, math.MaxInt)...)

	var volumes []string
	for _, v := range st.Volumes {
		volumes = append(volumes, v.Name)
	}
	if len(volumes) > 0 {
		lines = append(lines, "  volumes: "+api.ShortList(volumes, 8))
	}

	return append(lines, "  "+footer("for its details", "weir status --service "+shell.Word(service.Name)))
}

func (o otherServices) show(p *output.Printer) {
	for _, line := range o.lines {
		p.Line("%s", line)
	}
}
