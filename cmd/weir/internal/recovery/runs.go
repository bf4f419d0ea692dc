package recovery

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/pointtime"
	"github.com/weirstor/weir/appliance/plans/runreport"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
	"github.com/weirstor/weir/target/shell"
)

const drilledHelp = "start from the recovery points of the last passed drill"

// DrillCommand returns weir drill.
func DrillCommand() *cobra.Command {
	r := &cli.Remote{}
	var in api.DrillRequest
	c := &cobra.Command{
		Use:   "drill PLAN",
		Short: "Boot a recovery plan's machines from clones on an isolated network, and check them",
		Args:  cobra.ExactArgs(1),
		Long: "Run this on a provider node. The source, replication and the standby disks are not affected. The command prints the report,\n" +
			"and exits with 1 if the drill failed. If it is interrupted, the drill continues, and the same command follows it again.",
		Example: "  weir drill shop\n" +
			"  weir drill shop --at 14:00 --keep 2h",
		Annotations: cli.Properties{
			Target: cli.TheNode,
			AfterInterrupt: api.Step("A drill that has started continues. To follow it, repeat the command; to end it, run",
				"weir recovery stop SUBJECT"),
		}.Annotations(),
		RunE: func(c *cobra.Command, args []string) error {
			return r.Do(func(d *client.Client) error {
				in.Plan = args[0]
				if err := resolveTime(c, d, &in.PlanPoints); err != nil {
					return err
				}

				return followRun(c, r, d, calls.Drill, in, in.Time, func(run api.Run) string {
					if run.State != api.RunKept {
						return ""
					}
					return api.Step("to remove the drill's machines before "+output.Time(run.KeepUntil), "weir recovery stop "+shell.Word(run.Plan))
				})
			})
		},
	}

	r.AddFlags(c)
	f := c.Flags()
	f.StringVar(&in.At, "at", "", "start from the newest points that are not after this `TIME`, or from the snapshots of this name")
	f.BoolVar(&in.Drilled, "drilled", false, drilledHelp)
	f.DurationVar(&in.Keep, "keep", 0, "keep the machines running for this time after the result, such as 2h")
	addSelection(c, &in.Selection)
	return c
}

// resolveTime sets in.Time if in.At is a time in this machine's zone.
func resolveTime(c *cobra.Command, d *client.Client, in *api.PlanPoints) error {
	if in.At == "" && c.Flags().Changed("at") { // probably an unset variable in a script
		return fmt.Errorf("%w: --at is empty", exit.ErrUsage)
	}
	if in.At == "" {
		return nil
	}

	st, err := d.Status(c.Context())
	if err != nil {
		return err
	}
	if in.Time, err = lookup.Time(st, in.At); err == nil || errors.Is(err, pointtime.ErrNoTime) {
		return nil
	}
	return fmt.Errorf("%w: %w", exit.ErrUsage, err)
}

// coverageOf returns the coverage of the point with which a run has started a machine, or nil if it
// is not known.
func coverageOf(ctx context.Context, d *client.Client, m api.RunMachine, asked time.Time) *api.Coverage {
	if asked.IsZero() {
		return nil
	}
	p, err := lookup.PreviewAt(ctx, d, m.GroupID, asked)
	if err != nil || p.Journal.Usable() || p.Point.Digest != m.Point.Digest {
		return nil
	}
	return p.Coverage
}

// followRun makes a call that executes a run, and prints the report and then the advice. It returns
// an error unless the run succeeded. asked is the time that selects the points, or zero.
func followRun[In any](c *cobra.Command, r *cli.Remote, d *client.Client, call calls.Call[In, api.Run], in In, asked time.Time, advice func(api.Run) string) error {
	b := output.NewBar(c.ErrOrStderr(), r.JSON)
	run, err := client.Follow(c.Context(), d, call, in, b.Report)
	b.Close()

	if client.IsConnectionLost(err) {
		return api.Advise(fmt.Errorf("%w: the connection to the daemon was lost before the run had a result", api.ErrUnavailable),
			"no step is lost; when the daemon is running again, repeat the command to continue the run")
	} else if err != nil {
		return err
	}

	for _, m := range run.Machines {
		reportChoice(c, m.Group, m.Point, nil, coverageOf(c.Context(), d, m, asked), asked)
	}

	if err := r.Print(c, run, func(p *output.Printer) {
		showRun(p, run)
		if text := advice(run); text != "" {
			p.Line("")
			render.Advice(p, "", text)
		}
	}); err != nil {
		return err
	}

	switch run.Result {
	case api.ResultFailed:
		return fmt.Errorf("%s %s of plan %s failed", run.Kind, run.ID, run.Plan)
	case api.ResultCancelled:
		return fmt.Errorf("%s %s of plan %s was cancelled", run.Kind, run.ID, run.Plan)
	}

	return nil
}

func showRun(p *output.Printer, run api.Run) {
	var text strings.Builder
	_ = runreport.Text(&text, run) // writing to memory cannot fail
	printLines(p, text.String())

	var groups []api.Served
	for _, m := range run.Machines {
		if m.Served != nil && len(m.Served.Volumes) > 0 {
			groups = append(groups, *m.Served)
		}
	}

	if len(groups) > 0 {
		p.Line("")
		showHostSteps(p, groups)
		if run.Kind != api.RunMove {
			showSecretSteps(p, groups)
		}
		render.Advice(p, "", api.Step("to come home later, run on "+run.Node, "weir failback --plan "+shell.Word(run.Plan)))
	}
}

func reportCommand(r *cli.Remote) *cobra.Command {
	var html bool
	c := &cobra.Command{
		Use:   "report PLAN [RUN]",
		Short: "Show the report of a plan's newest run, or of another one",
		Args:  cobra.RangeArgs(1, 2),
		Example: "  weir recovery report shop\n" +
			"  weir recovery report shop --html > report.html",
		Annotations: cli.Properties{Target: cli.TheNode}.Annotations(),
		RunE: func(c *cobra.Command, args []string) error {
			if html && r.JSON {
				return fmt.Errorf("%w: give either --html or --json", exit.ErrUsage)
			}

			return r.Do(func(d *client.Client) error {
				which := calls.OfRun{Plan: args[0], Run: "latest"}
				if len(args) > 1 {
					which.Run = args[1]
				}

				run, err := client.Do(c.Context(), d, calls.GetRun, which)
				if err != nil {
					return err
				}
				if !html {
					return r.Print(c, run, func(p *output.Printer) { showRun(p, run) })
				}

				return runreport.HTML(c.OutOrStdout(), run, func(group string) []byte {
					png, err := screenshot(c, d, run, group)
					if err != nil {
						fmt.Fprintf(c.ErrOrStderr(), "warning: the report lacks a screenshot: %s\n", output.Escape(err.Error(), "\n"))
					}
					return png
				})
			})
		},
	}

	c.Flags().BoolVar(&html, "html", false, "print one HTML page with the screenshots, which the run's node has")
	return c
}

func screenshot(c *cobra.Command, d *client.Client, run api.Run, group string) ([]byte, error) {
	m := run.Machines[slices.IndexFunc(run.Machines, func(m api.RunMachine) bool { return m.Group == group })]
	content, _, err := client.Open(c.Context(), d, calls.GetScreenshot, calls.ScreenshotIn{OfRun: calls.OfRun{Plan: run.Plan, Run: run.ID}, Group: m.GroupID})
	if err != nil {
		return nil, err
	}
	defer content.Close()
	return io.ReadAll(content)
}

// withPlan gives c the flags --plan and --skip. With --plan, run replaces the body of c, which then
// takes no arguments and none of the flags in others. The flags in own are only for a plan.
func withPlan(c *cobra.Command, plan *string, skip *[]string, own, others []string, run func(*cobra.Command) error) *cobra.Command {
	c.Flags().StringVar(plan, "plan", "", "all groups of the recovery `PLAN`; their machines are then started in order")
	c.Flags().StringArrayVar(skip, "skip", nil, "with --plan: do not start the machine of `GATEWAY/GROUP`")

	withoutPlan := c.RunE
	c.RunE = func(c *cobra.Command, args []string) error {
		if !c.Flags().Changed("plan") {
			if i := slices.IndexFunc(own, c.Flags().Changed); i >= 0 {
				return fmt.Errorf("%w: --%s needs --plan", exit.ErrUsage, own[i])
			}
			return withoutPlan(c, args)
		}

		if i := slices.IndexFunc(others, c.Flags().Changed); i >= 0 {
			return fmt.Errorf("%w: --%s cannot be combined with --plan", exit.ErrUsage, others[i])
		}
		if len(args) > 0 || *plan == "" {
			return fmt.Errorf("%w: give either groups, or --plan with the name of a plan", exit.ErrUsage)
		}
		return run(c)
	}

	return c
}

// withPlanCutover adds --plan to weir migrate cutover.
func withPlanCutover(r *cli.Remote, c *cobra.Command) *cobra.Command {
	var in api.PlanCutoverRequest
	addSelection(c, &in.Selection)

	return withPlan(c, &in.Plan, &in.Skip, []string{"skip", "host", "machine"}, []string{"group"}, func(c *cobra.Command) error {
		return r.Do(func(d *client.Client) error {
			return followRun(c, r, d, calls.CutoverPlan, in, time.Time{}, func(run api.Run) string {
				details := api.Step("for the checks and screenshots, run on "+run.Node, "weir recovery report "+shell.Word(run.Plan))
				repeat := "weir migrate cutover --plan " + shell.Word(run.Plan) + in.Flags()
				if run.Result == api.ResultCancelled || slices.ContainsFunc(run.Machines, func(m api.RunMachine) bool { return m.Point.Digest == "" }) {
					return api.Step("not all machines were moved. Remove the cause, and repeat the command to move the others", repeat)
				}
				if run.Result == api.ResultFailed {
					return api.Steps(details, api.Step("all groups are cut over. Remove the cause, or add --skip GATEWAY/GROUP, and continue", repeat))
				}
				return api.Steps(details, api.Step("to see whether the machines are protected again, and how they return", "weir machine list"))
			})
		})
	})
}

// withPlanFailover adds --plan to weir failover, whose flags fill flags.
func withPlanFailover(r *cli.Remote, c *cobra.Command, flags *api.FailoverGroupsRequest) *cobra.Command {
	var in api.PlanFailoverRequest
	groups := c.RunE
	c.RunE = func(c *cobra.Command, args []string) error {
		if err := groups(c, args); err != nil || len(args) > 0 || r.JSON {
			return err
		}
		return cli.Call(r, func(c *cobra.Command, d *client.Client, _ []string) (api.Status, error) { return d.Status(c.Context()) }, offerPlans)(c, args)
	}

	c.Flags().BoolVar(&in.Drilled, "drilled", false, "with --plan: "+drilledHelp)
	c.Flags().StringArrayVar(&in.Start, "start", nil, "with --plan: start `MACHINE` although it was off")
	c.Flags().StringArrayVar(&in.LeaveOff, "leave-off", nil, "with --plan: fail over and define `MACHINE`, but do not start it")
	addSelection(c, &in.Selection)

	return withPlan(c, &in.Plan, &in.Skip, []string{"skip", "drilled", "host", "machine", "start", "leave-off"}, []string{"disk", "without", "serve", "gateway"}, func(c *cobra.Command) error {
		return r.Do(func(d *client.Client) error {
			in.At, in.Force, in.SkipCompare, in.Dir = flags.At, flags.Force, flags.SkipCompare, flags.Dir
			if err := resolveTime(c, d, &in.PlanPoints); err != nil {
				return err
			}

			if flags.DryRun {
				review, err := client.Do(c.Context(), d, calls.ReviewFailover, in)
				if err != nil {
					return err
				}
				for _, m := range review.Machines {
					reportChoice(c, m.Name, m.Point, m.Journal, m.Coverage, in.Time)
				}
				return r.Print(c, review, func(p *output.Printer) { showReview(p, review) })
			}

			return followRun(c, r, d, calls.FailoverPlan, in, in.Time, func(run api.Run) string { return failoverAdvice(c, d, in, run) })
		})
	})
}

// failoverAdvice follows the report of a failover. Its commands concern no more machines than the
// request did.
func failoverAdvice(c *cobra.Command, d *client.Client, in api.PlanFailoverRequest, run api.Run) string {
	again := "weir failover --plan " + shell.Word(run.Plan) + in.Flags()
	for _, name := range in.Skip {
		again += " --skip " + shell.Word(name)
	}

	var steps []string
	if slices.ContainsFunc(run.Machines, func(m api.RunMachine) bool { return m.Result == api.ResultDefined }) {
		steps = append(steps, api.Step("to start a machine that was left off", again+" --start MACHINE"))
	}
	if run.Result != api.ResultFailed {
		return api.Steps(append(steps, api.Step("to see whether the machines are protected again, and how they return", "weir machine list"))...)
	}

	if in.Drilled {
		again += " --drilled"
	} else if in.At != "" {
		again += " --at " + shell.Word(in.At)
	}

	for _, name := range in.Start {
		again += " --start " + shell.Word(name)
	}

	for _, name := range in.LeaveOff {
		again += " --leave-off " + shell.Word(name)
	}

	steps = append(steps, api.Step("the machines that have started keep running. Remove the cause, and repeat the command to retry the others", again))
	if s, err := client.Do(c.Context(), d, calls.GetPlan, calls.OfPlan{Plan: run.Plan}); err == nil && !in.Drilled && s.LastPassed != nil {
		steps = append(steps, drilledAdvice(s.PlanSummary, in.Selection))
	}
	return api.Steps(steps...)
}

// offerPlans follows the list of groups that can be failed over.
func offerPlans(p *output.Printer, st api.Status) {
	var lost []string
	for _, gateway := range api.MissedGateways(st.Groups) {
		lost = append(lost, gateway[0].Gateway.Name)
	}
	for _, plan := range st.Plans {
		p.Line("")
		render.Advice(p, "", api.Step("to fail over the groups of plan "+plan.Name+", and start their machines", plan.FailoverCommand(lost...)))
		render.Advice(p, "", drilledAdvice(plan, plan.OfHosts(lost...)))
	}
}
