package recovery

import (
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/plans/recoveryplan"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
	"github.com/weirstor/weir/target/shell"
	"github.com/weirstor/weir/target/textfile"
)

// PlansCommand returns weir recovery.
func PlansCommand() *cobra.Command {
	r := &cli.Remote{}
	c := &cobra.Command{
		Use:   "recovery",
		Short: "Recovery plans, which start an application's machines in order: new, set, list, report",
		Long: "A recovery plan lists machines in steps, with the checks that show that each works. Run these commands on a provider node.\n" +
			"One plan serves weir drill, weir migrate cutover --plan and weir failover --plan.",
		Example: "  weir recovery new shop --gateway gw1 > shop.yaml\n" +
			"  weir recovery set shop.yaml\n" +
			"  weir recovery list",
	}

	r.AddFlags(c)

	var deletion calls.DeletePlanIn
	remove := cli.FromCall(r, calls.DeletePlan, &deletion, nil, &cobra.Command{
		Use:         "delete",
		Short:       "Delete a plan and its reports",
		Example:     "  weir recovery delete shop",
		Annotations: cli.Properties{Target: cli.TheNode}.Annotations(),
	})
	remove.Flags().BoolVar(&deletion.Force, "force", false, "although a run has not finished; its machines and clones are left behind")

	var stopping calls.StopRunIn
	stop := cli.FromCall(r, calls.StopRun, &stopping, func(p *output.Printer, run api.Run) {
		p.Line("%s %s of plan %s has ended; its result is %s", run.Kind, run.ID, run.Plan, run.Text())
	}, &cobra.Command{
		Use:         "stop",
		Short:       "End a plan's drill, and remove its machines",
		Example:     "  weir recovery stop shop",
		Annotations: cli.Properties{Target: cli.TheNode}.Annotations(),
	})

	stop.Flags().BoolVar(&stopping.Force, "force", false, "also end a failover or move; the machines that it has started keep running")

	c.AddCommand(draftCommand(r), setPlanCommand(r),
		cli.FromCall(r, calls.ListPlans, nil, showPlans, &cobra.Command{
			Use:         "list",
			Short:       "List the plans with their readiness, possible loss and last drill",
			Example:     "  weir recovery list",
			Annotations: cli.Properties{Target: cli.TheNode}.Annotations(),
		}),
		showPlanCommand(r), checkPlanCommand(r), reportCommand(r), stop, remove)

	return c
}

// printLines prints a text of several lines.
func printLines(p *output.Printer, text string) {
	for line := range strings.Lines(text) {
		p.Line("%s", strings.TrimRight(line, "\r\n"))
	}
}

func setPlanCommand(r *cli.Remote) *cobra.Command {
	return &cobra.Command{
		Use:   "set FILE",
		Short: "Create or replace a plan, and check its readiness",
		Args:  cobra.ExactArgs(1),
		Long: "FILE is YAML, or - for the standard input. A bad plan is refused, and the earlier one stays in force. A valid plan is stored\n" +
			"even if it is not ready. The node on which you run this checks the plan every hour, and runs its scheduled drills.",
		Example:     "  weir recovery set shop.yaml",
		Annotations: cli.Properties{Target: cli.TheNode}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.PlanStatus, error) {
			source, err := readPlan(c, args[0])
			if err != nil {
				return api.PlanStatus{}, fmt.Errorf("%w: %w", exit.ErrUsage, err)
			}
			name, err := recoveryplan.Name(source)
			if err != nil {
				return api.PlanStatus{}, api.Advise(fmt.Errorf("%w: %w", api.ErrInvalid, err), "nothing was changed; correct the file and set it again")
			}
			return client.Do(c.Context(), d, calls.SetPlan, calls.SetPlanIn{Plan: name, Body: api.PlanSet{Source: string(source)}})
		}, func(p *output.Printer, s api.PlanStatus) {
			showReadiness(p, s)
			if s.Readiness.Ready() && s.LastDrill == nil {
				render.Advice(p, "", api.Step("only a drill shows that the machines work; to run one", "weir drill "+shell.Word(s.Name)))
			}
		}),
	}
}

func readPlan(c *cobra.Command, path string) ([]byte, error) {
	in := c.InOrStdin()
	if path != "-" {
		f, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		in = f
	}
	b, err := io.ReadAll(io.LimitReader(in, 4*recoveryplan.SourceBytesMax)) // enough to exceed the limit in any encoding
	return textfile.Decode(b), err
}

func checkPlanCommand(r *cli.Remote) *cobra.Command {
	return &cobra.Command{
		Use:         "check PLAN",
		Short:       "Check a plan's readiness now; exit with 9 if it is not ready",
		Args:        cobra.ExactArgs(1),
		Example:     "  weir recovery check shop",
		Annotations: cli.Properties{Target: cli.TheNode}.Annotations(),
		RunE: func(c *cobra.Command, args []string) error {
			return r.Do(func(d *client.Client) error {
				s, err := client.Do(c.Context(), d, calls.CheckPlan, calls.OfPlan{Plan: args[0]})
				if err == nil {
					err = r.Print(c, s, func(p *output.Printer) { showReadiness(p, s) })
				}
				if err == nil && !s.Readiness.Ready() {
					err = fmt.Errorf("%w: plan %s is not ready", exit.ErrUnhealthy, s.Name)
				}
				return err
			})
		},
	}
}

func showReadiness(p *output.Printer, s api.PlanStatus) {
	p.Line("plan %s is %s", s.Name, s.Readiness.Text())
	for _, text := range s.Readiness.Problems {
		render.Advice(p, "  problem: ", text)
	}
	for _, text := range s.Readiness.Warnings {
		render.Advice(p, "  warning: ", text)
	}
}

func showPlans(p *output.Printer, list api.PlanList) {
	if len(list.Items) == 0 {
		render.Advice(p, "", api.Step("there is no recovery plan; to write one", "weir recovery new NAME > plan.yaml"))
	} else {
		p.Row("PLAN", "MACHINES", "READINESS", "WOULD LOSE", "LAST DRILL", "NEXT DRILL", "NOW")
	}

	for _, s := range list.Items {
		now := "-"
		if s.Active != nil {
			now = s.Active.Kind + " " + s.Active.StateText()
		}
		p.Row(s.Name, len(s.Groups), s.Readiness.Text(), s.Loss.Text(), drillText(s.LastDrill), output.Time(s.NextDrill), now)
	}

	if len(list.Unplanned) > 0 {
		var names []string
		for _, name := range list.Unplanned {
			names = append(names, p.Group(name))
		}
		p.Line("in no plan: %s", strings.Join(names, ", "))
	}
}

func drillText(r *api.RunSummary) string {
	if r == nil {
		return "never"
	}
	return r.Text() + " " + output.Time(r.Started)
}

// planWithRuns is the result of weir recovery show.
type planWithRuns struct {
	api.PlanStatus
	Runs []api.RunSummary `json:"runs"`
}

func showPlanCommand(r *cli.Remote) *cobra.Command {
	var asFile bool
	c := &cobra.Command{
		Use:         "show PLAN",
		Short:       "Show a plan's readiness, machines and runs",
		Args:        cobra.ExactArgs(1),
		Example:     "  weir recovery show shop",
		Annotations: cli.Properties{Target: cli.TheNode}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (out planWithRuns, err error) {
			if out.PlanStatus, err = client.Do(c.Context(), d, calls.GetPlan, calls.OfPlan{Plan: args[0]}); err != nil {
				return out, err
			}
			list, err := client.Do(c.Context(), d, calls.ListRuns, calls.OfPlan{Plan: args[0]})
			for _, run := range list.Items {
				out.Runs = append(out.Runs, run.RunSummary)
			}
			return out, err
		}, func(p *output.Printer, s planWithRuns) {
			if asFile {
				printLines(p, s.Source)
			} else {
				showPlan(p, s)
			}
		}),
	}

	c.Flags().BoolVar(&asFile, "yaml", false, "print only the plan file, to edit it and set it again")
	return c
}

func showPlan(p *output.Printer, s planWithRuns) {
	showReadiness(p, s.PlanStatus)
	p.Line("checked at %s by node %s", output.Time(s.Readiness.Checked), s.Node)
	p.Line("a failover would lose: %s", s.Loss.Text())

	if !s.NextDrill.IsZero() {
		p.Line("next drill: %s", output.Time(s.NextDrill))
	}

	p.Line("")
	p.Row("STEP", "GROUP", "HYPERVISOR", "LAST DRILL", "CHECKS")

	for i, m := range s.Plan.Machines {
		var checks []string
		for _, c := range m.Checks {
			checks = append(checks, c.String())
		}
		on := m.Hypervisor
		if m.Serve {
			on = "(served)"
		}
		p.Row(m.Step, m.Group, on, output.OrDash(s.Groups[i].LastDrill), output.OrDash(strings.Join(checks, ", ")))
	}

	if len(s.Runs) > 0 {
		p.Line("")
		p.Row("RUN", "KIND", "STARTED", "RESULT", "TOOK", "NODE")
	}

	for _, r := range s.Runs {
		took := "-"
		if !r.Ended.IsZero() {
			took = api.Age(r.Duration().Seconds())
		}
		p.Row(r.ID, r.Kind, output.Time(r.Started), r.Text(), took, r.Node)
	}

	if advice := drilledAdvice(s.PlanSummary, api.Selection{}); advice != "" {
		p.Line("")
		render.Advice(p, "", advice)
	}
}

// drilledAdvice offers the points that have passed a drill, or is empty if there are none.
func drilledAdvice(s api.PlanSummary, selection api.Selection) string {
	if s.LastPassed == nil {
		return ""
	}
	return api.Step(fmt.Sprintf("the recovery points of %s have passed a drill; to fail over to them", output.Time(s.DrilledPoints())),
		"weir failover --plan "+shell.Word(s.Name)+selection.Flags()+" --drilled")
}
