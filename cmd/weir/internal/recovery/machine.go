package recovery

import (
	"math"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
)

// MachineCommand returns weir machine.
func MachineCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "machine",
		Short: "Show where each machine runs and what its recovery would lose, or retire one",
		Long: "A node knows the machines of all hosts. A gateway knows those that it protects or has protected.\n" +
			"A machine keeps its name when it moves, and other commands accept that name in place of a group or a volume.\n" +
			"They also accept the present name of a renamed VM.",
		Example: "  weir machine list\n  weir machine show web",
	}

	list, show := &cli.Remote{}, &cli.Remote{}
	c.AddCommand(
		cli.WithRemoteFlags(list, &cobra.Command{
			Use:         "list",
			Short:       "List the machines, and the VMs that are not protected",
			Args:        cobra.NoArgs,
			Example:     "  weir machine list",
			Annotations: cli.Properties{Target: cli.EachCluster}.Annotations(),
			RunE: cli.Call(list, func(c *cobra.Command, d *client.Client, _ []string) (api.MachineList, error) {
				return client.Do(c.Context(), d, calls.ListMachines, calls.None{})
			}, showMachineList),
		}),
		cli.WithRemoteFlags(show, &cobra.Command{
			Use:               "show NAME",
			Short:             "Show a machine's places, its last round, and the next command",
			Args:              cobra.ExactArgs(1),
			Example:           "  weir machine show web",
			ValidArgsFunction: cli.Complete(cli.RecordedMachines),
			Annotations:       cli.Properties{Target: cli.NodeFirst}.Annotations(),
			RunE: cli.Call(show, func(c *cobra.Command, d *client.Client, args []string) (api.MachineStatus, error) {
				return client.Do(c.Context(), d, calls.GetMachineStatus, calls.OfMachine{Machine: args[0]})
			}, showMachineStatus),
		}),
		retireCommand())

	return c
}

func showMachineList(p *output.Printer, list api.MachineList) {
	if len(list.Items) == 0 {
		p.Line("No protected machine is known.")
		render.Advice(p, "", api.Step("To protect a VM, run on its host", "weir protect vm NAME"))
	} else {
		p.Row("MACHINE", "STATE", "PLACE", "WOULD LOSE", "COMPARED", "LAST DRILL", "OPERATION")
	}

	for _, m := range list.Items {
		loss := "unknown"
		if l := m.Recovery.Loss; !m.FreeAt.IsZero() {
			loss = "-"
		} else if l.Known && l.AsOf.IsZero() {
			loss = api.Age(math.Ceil(l.Seconds))
		} else if !m.LastRound.IsZero() && !m.Away {
			loss = "all since " + output.Time(m.LastRound)
		}
		p.Row(listedName(p, m), m.State, m.Live.Where(), loss, output.Time(m.Compared), output.OrDash(m.LastDrill), output.OrDash(m.Operation))
	}

	advised := map[string]bool{} // the machines of a plan share their command
	for _, m := range list.Items {
		if m.Reason != "" && (m.Next == "" || !advised[m.Next+m.NextAt]) {
			advised[m.Next+m.NextAt] = true
			p.Line("\n%s: %s", p.Group(m.Name), m.Reason)
			showNextCommand(p, m)
		}
		for _, problem := range m.OtherProblems() {
			p.Line("%s: %s", p.Group(m.Name), problem.Text)
		}
	}

	for _, h := range list.Hosts {
		for i, vm := range h.Unprotected {
			if i == 0 {
				p.Line("\ngateway %s:", h.Gateway)
			}
			p.Line("  %s", vm.Text())
		}
	}

	if list.Stale {
		p.Line("\nThe cluster does not answer, so a machine may have been failed over since.")
	}
}

// listedName returns the title of a machine, or that of a group of attached volumes, which is listed
// with the machines while it is at the standby site.
func listedName(p *output.Printer, m api.MachineStatus) string {
	if m.Kind == "" {
		return p.Group(m.Name)
	}
	return m.Title()
}

func showNextCommand(p *output.Printer, m api.MachineStatus) {
	if m.Next != "" {
		render.Advice(p, "", api.Step("next, run on "+m.NextAt, m.Next))
	}
}

func showMachineStatus(p *output.Printer, m api.MachineStatus) {
	p.Row("machine", listedName(p, m))
	p.Row("state", m.State)
	if m.Reason != "" {
		p.Line("reason\t%s", m.Reason)
	}
	if m.Operation != "" {
		p.Row("operation", m.Operation)
	}
	if m.Power != "" {
		p.Row("power", m.Power)
	}

	p.Row("group", p.Group(m.Group))
	showPlace(p, "live place", m.Live)
	if m.Away {
		showPlace(p, "home", m.Home)
	}

	for _, other := range m.Copies {
		showPlace(p, "other copy", other)
	}

	if m.Protector == "" {
		p.Row("protector", "none")
	} else {
		p.Line("protector\tgateway %s, every %s", m.Protector, time.Duration(m.Every*float64(time.Second)))
	}

	p.Row("last round", output.Time(m.LastRound))
	p.Row("would lose", m.Recovery.Loss.Text())
	p.Row("compared", output.Time(m.Compared))
	p.Row("standby disks", m.Recovery.StandbyText())

	if m.Plan != "" {
		p.Row("plan", m.Plan)
	}
	if m.LastDrill != "" {
		p.Row("last drill", m.LastDrill+", "+output.Time(m.Drilled))
	}

	showNextCommand(p, m)
	for _, problem := range m.OtherProblems() {
		p.Line("\n%s", problem.Text)
		render.Advice(p, "", problem.Action)
	}
}

func showPlace(p *output.Printer, label string, place api.MachinePlace) {
	text := place.Where()
	for _, part := range [][2]string{{"host ", place.Host}, {"domain ", place.Domain}, {"clone ", place.Clone}, {"", place.Power}} {
		if part[1] != "" {
			text += ", " + part[0] + part[1]
		}
	}

	p.Row(label, text)
	if place.Point.Digest != "" {
		p.Row("  started from", pointText(place.Point))
	}

	for _, d := range place.Disks {
		p.Row("  "+d.Volume, d.Path)
	}
}
