package recovery

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/workflow"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
	"github.com/weirstor/weir/target/shell"
)

// MigrateCommand returns weir migrate.
func MigrateCommand() *cobra.Command {
	r := &cli.Remote{}

	c := &cobra.Command{
		Use:   "migrate",
		Short: "Move volumes or machines to their standby disks without losing data",
		Long: "To move all attached volumes of a gateway, run cutover with the gateway's name on the node that has their standby\n" +
			"disks. That site then serves the volumes, and finish makes it their home.\n\n" +
			"On a gateway, these commands move one group to its standby disks, for a machine that runs on the disks:\n\n" +
			"  start     checks that every volume has a usable standby disk; with --instant, that a node can serve the volumes\n" +
			"  status    shows the time left for the first sync, and then how long a cutover would pause writes\n" +
			"  cutover   sends the backlog, throttling hosts if necessary; runs the hook quiesce, pauses writes, sends the\n" +
			"            last ones, compares the state hashes of both sides, fences the source, releases the disks, and runs\n" +
			"            the hook start. After --instant, the machine starts on a clone, which fills its disks in the background\n" +
			"  abort     cancels the migration; the standby disks are still updated\n" +
			"  close     after the cutover, ends the alert that nothing protects the data\n\n" +
			"The hooks quiesce, resume and start are programs in DATA/hooks on the gateway, or in DATA/hooks/groups/GROUP for groups\n" +
			"other than main. If a cutover fails or is interrupted before the source is fenced, it is rolled back and the source\n" +
			"keeps running. After that point, repeat the command to finish it. Repeating a finished cutover prints its result.",
		Example: "  weir migrate cutover gw1\n" +
			"  weir migrate finish gw1\n" +
			"  weir migrate start shop --wait",
	}

	r.AddFlags(c)
	c.PersistentFlags().String("group", "", cli.GroupHelp)

	c.AddCommand(
		startMigrationCommand(r),
		cli.FromCall(r, calls.GetMigration, nil, showMigration, &cobra.Command{
			Use:         "status",
			Short:       "Show the state of the migration",
			Example:     "  weir migrate status shop",
			Annotations: cli.Properties{Target: cli.TheGateway}.Annotations(),
		}),
		cli.FromCall(r, calls.AbortMigration, nil, showMigration, &cobra.Command{
			Use:         "abort",
			Example:     "  weir migrate abort shop",
			Annotations: cli.Properties{Target: cli.TheGateway}.Annotations(),
		}),
		cli.FromCall(r, calls.CloseMigration, nil, showMigration, &cobra.Command{
			Use:         "close",
			Example:     "  weir migrate close shop",
			Annotations: cli.Properties{Target: cli.TheGateway}.Annotations(),
		}),
		withPlanCutover(r, withVolumeMove(r, cutoverCommand(r))),
		finishCommand(r),
		domainCommand(r),
	)

	return c
}

func startMigrationCommand(r *cli.Remote) *cobra.Command {
	var in api.MigrationStart
	var places []string
	var wait bool
	c := &cobra.Command{
		Use:     "start [GROUP]",
		Short:   "Check both sites, and start a migration",
		Args:    cobra.MaximumNArgs(1),
		Example: "  weir migrate start shop --wait",
		Annotations: cli.Properties{
			Target: cli.TheGateway,
			AfterInterrupt: api.Steps(
				api.Step("A migration that has started continues. To check, run", "weir migrate status SUBJECT"),
				api.Step("To cancel it, run", "weir migrate abort SUBJECT")),
		}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (m api.Migration, err error) {
			if in.Places, err = cli.ParsePlaces(places); err != nil {
				return m, err
			}

			group, err := lookup.Group(c, d, args)
			if err != nil {
				return m, err
			}
			if m, err = d.StartMigration(c.Context(), group, in); err != nil || !wait {
				return m, err
			}

			b := output.NewBar(c.ErrOrStderr(), r.JSON)
			defer b.Close()
			return workflow.WaitForFirstSync(c.Context(), d, m, b.Report)
		}, showMigration),
	}

	f := c.Flags()
	f.BoolVar(&wait, "wait", false, "wait until the destination has caught up; if the command is interrupted, the migration continues")
	f.BoolVar(&in.Instant, "instant", false, "start the machine at the destination on a clone, which fills its disks in the background")
	f.BoolVar(&in.Handover, "handover", false, "hand the group over to another gateway, which runs weir group restore --from")
	f.StringVar(&in.Node, "node", "", "with --instant: the `NODE` that serves the clone (default: any that is online)")
	f.StringArrayVar(&places, "place", nil, "`VOLUME=PATH` of the block device or new file on that node that becomes the volume's disk")
	return c
}

func showMigration(p *output.Printer, m api.Migration) {
	p.Line("group %s: %s, since %s", m.Group, m.State, output.Time(m.Started))
	if m.Error != "" {
		p.Line("  %s", m.Error)
	}

	if m.Sync != nil {
		p.Line("  the destination has not caught up yet; time left: %s", m.Sync.Time.Text())
		showMigrationPlan(p, m.Sync)
	}

	if m.Cutover != nil {
		p.Line("  a cutover now would pause writes for: %s", m.Cutover.Time.Text())
		showMigrationPlan(p, m.Cutover)
	}

	if len(m.Disks) > 0 {
		p.Line("  destination:")
	}

	for _, d := range m.Disks {
		state := d.State
		if d.Behind {
			state += ", lagging"
		}
		p.Row("    "+d.Volume, d.Kind, d.Place, d.Node, state)
	}

	if m.Clone != nil {
		showMigrationClone(p, m)
	}
	if len(m.Steps) > 0 {
		p.Line("  cutover:")
	}

	for _, s := range m.Steps {
		verdict := "done"
		if !s.Done {
			verdict = "FAILED " + s.Error
		}
		p.Row("    "+s.Step, fmt.Sprintf("%.2f s", s.Seconds), verdict)
	}

	if len(m.Hosts) > 0 && m.State == "following" {
		p.Line("  %s", api.DescribeHosts(m.Hosts))
	}

	if m.Cutover != nil {
		render.Advice(p, "  ", api.Step("to move the group, run", "weir migrate cutover "+shell.Word(m.Group)))
	}
	if m.State == "done" {
		showCutoverResult(p, m)
	}
	if m.Closed {
		p.Line("  the migration is closed, so no alert reports that the moved data is unprotected")
	}
}

func showCutoverResult(p *output.Printer, m api.Migration) {
	if m.Downtime > 0 { // a node does not know it
		p.Line("  writes waited %.2f s; the destination has every write", m.Downtime)
	}

	if m.Elsewhere != nil {
		p.Line("  the group has moved, and %s", m.Elsewhere.Protection())
		render.Advice(p, "  ", m.Advice())
	}
}

func showMigrationPlan(p *output.Printer, plan *api.MigrationPlan) {
	for _, x := range plan.Parts {
		amount := ""
		switch {
		case x.Done > 0 || x.Part == "sending":
			amount = fmt.Sprintf("%s of %s", output.Size(x.Done), output.Size(x.Total))
		case x.Total > 0:
			amount = output.Size(x.Total)
		}
		p.Row("    "+x.Text(), x.Time.Text(), amount)
	}
}

func showMigrationClone(p *output.Printer, m api.Migration) {
	c := m.Clone
	state := "not served yet"
	switch {
	case c.Error != "":
		state = c.Error
	case c.Filled:
		state = "filled: the disks are complete"
	case c.Total > 0:
		state = fmt.Sprintf("served, %s of %s on the disks", output.Size(c.Done), output.Size(c.Total))
	}

	p.Line("  clone %s at %s: %s", c.Name, c.Node, state)
	for _, v := range c.Volumes {
		p.Row("    "+v.Volume, v.Place, v.Attach.NBD, v.Attach.ISCSI)
	}

	if m.State == "following" {
		var commands []string
		for _, v := range c.Volumes {
			commands = append(commands, "weir volume access show "+shell.Word(v.Volume))
		}
		render.Advice(p, "  ", api.Step("access rules apply at "+c.Node+" too, and must admit the new host; to see them, run", commands...))
	}

	// Serving the volumes deletes the clone.
	if c.Filled && (m.Elsewhere == nil || m.Elsewhere.StartsMachine()) {
		render.Advice(p, "  ", api.Step("when the machine runs on the disks themselves, run on "+c.Node, "weir clone delete "+shell.Word(c.Name)))
	}
}
