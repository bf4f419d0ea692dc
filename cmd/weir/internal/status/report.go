package status

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/sitereport"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

// ReportCommand returns weir report.
func ReportCommand() *cobra.Command {
	r := &cli.Remote{}
	c := cli.FromCall(r, calls.GetSiteReport, &calls.None{}, func(p *output.Printer, report api.SiteReport) {
		report.Machines = slices.Clone(report.Machines)
		for i, m := range report.Machines {
			report.Machines[i].Name = p.Group(m.Name)
		}
		for line := range strings.Lines(sitereport.Text(report)) {
			p.Line("%s", strings.TrimSuffix(line, "\n"))
		}
	}, &cobra.Command{
		Use:     "report",
		Short:   "Show each machine's possible loss, last drill and space",
		Example: "  weir report",
		Long: "At a node, the report covers all hosts. It also lists the unprotected VMs, and says when storage will be full.\n" +
			"To get it by mail, see the flag --report of weir alert add.",
		Annotations: cli.Properties{Target: cli.EachCluster}.Annotations(),
	})

	r.AddFlags(c)
	return c
}
