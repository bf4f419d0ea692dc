package operate

import (
	"fmt"
	"net/url"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

// JobCommand returns weir job.
func JobCommand() *cobra.Command {
	r := &cli.Remote{}
	c := &cobra.Command{
		Use:   "job",
		Short: "Manage long operations that run in the daemon",
		Example: "  weir job list\n" +
			"  weir job wait 12\n" +
			"  weir job show 12",
	}
	r.AddFlags(c)

	c.AddCommand(jobStart(r), jobWait(r),
		&cobra.Command{
			Use:         "list",
			Short:       "List jobs, the newest first",
			Args:        cobra.NoArgs,
			Example:     "  weir job list",
			Annotations: cli.Properties{Target: cli.EachDaemon}.Annotations(),
			RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, _ []string) ([]api.Job, error) {
				return d.Jobs(c.Context())
			}, showJobs),
		},
		cli.FromCall(r, calls.GetJob, nil, showJob, &cobra.Command{
			Use:         "show",
			Short:       "Show a job with its log",
			Example:     "  weir job show 12",
			Annotations: cli.Properties{Target: cli.NodeFirst}.Annotations(),
		}),
		&cobra.Command{
			Use:               "cancel JOB",
			ValidArgsFunction: cli.Complete(cli.RunningJobs),
			Short:             "Cancel a job",
			Args:              cobra.ExactArgs(1),
			Example:           "  weir job cancel 12",
			Annotations:       cli.Properties{Target: cli.NodeFirst}.Annotations(),
			RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.Job, error) {
				return d.CancelJob(c.Context(), args[0])
			}, showCancellation),
		})

	return c
}

func showCancellation(p *output.Printer, j api.Job) {
	if j.Fixed {
		p.Line("job %s continues, because it is past its point of no return", j.ID)
		return
	}
	p.Line("job %s is being canceled", j.ID)
}

func jobStart(r *cli.Remote) *cobra.Command {
	query := map[string]*string{}
	c := &cobra.Command{
		Use:         "start verify|scrub|verify-disk|fill|diff|import|cutover [OF]",
		Short:       "Start a job and print its ID; OF is a volume, disk, clone or group",
		Args:        cobra.RangeArgs(1, 2),
		Example:     "  weir job start verify web",
		Hidden:      true, // each kind of job has its own command
		Annotations: cli.Properties{Target: cli.NodeFirst}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.Job, error) {
			of := ""
			if len(args) > 1 {
				of = args[1]
			}
			if of == "" && args[0] != "verify" && args[0] != "scrub" {
				return api.Job{}, fmt.Errorf("%w: %s of what?", exit.ErrUsage, args[0])
			}

			q := url.Values{}
			for name, v := range query {
				if *v != "" {
					q.Set(name, *v)
				}
			}

			if args[0] == "verify" && of != "" {
				q.Set("volume", of)
			}
			return d.Background(c.Context(), args[0], of, q)
		}, func(p *output.Printer, j api.Job) { p.Line("%s", j.ID) }),
	}

	for name, doc := range map[string]string{
		"from":   "diff: the earlier recovery point",
		"to":     "diff: the later recovery point (default: now)",
		"rate":   "scrub: bytes per second",
		"source": "import: NBD URI, or path on the gateway",
		"group":  "import: `GROUP` of the volume",
	} {
		query[name] = c.Flags().String(name, "", doc)
	}

	return c
}

func jobWait(r *cli.Remote) *cobra.Command {
	return &cobra.Command{
		Use:               "wait JOB",
		ValidArgsFunction: cli.Complete(cli.RunningJobs),
		Short:             "Wait for a job, and exit with the code of its result",
		Args:              cobra.ExactArgs(1),
		Example:           "  weir job wait 12",
		Annotations: cli.Properties{
			Target:         cli.NodeFirst,
			AfterInterrupt: api.Step("The job continues. To check, run", "weir job show SUBJECT"),
		}.Annotations(),
		RunE: func(c *cobra.Command, args []string) error {
			b := output.NewBar(c.ErrOrStderr(), r.JSON)
			var j api.Job
			err := r.Do(func(d *client.Client) (err error) {
				defer b.Close()
				j, err = d.WaitJob(c.Context(), args[0], func(j api.Job) {
					if j.Progress != nil {
						b.Report(*j.Progress)
					}
				})
				return err
			})
			if err != nil {
				return err
			}
			if err := r.Print(c, j, func(p *output.Printer) { showJob(p, j) }); err != nil {
				return err
			}
			return exit.JobError(j)
		},
	}
}

func showJobs(p *output.Printer, list []api.Job) {
	if len(list) == 0 {
		p.Line("no jobs")
		return
	}
	p.Row("JOB", "STATE", "WHAT", "BY", "STARTED", "TOOK", "PROGRESS")
	for _, j := range list {
		p.Row(j.ID, j.State, j.Title, j.By, output.Time(j.Started), jobDuration(j), progressText(j.Progress))
	}
}

func jobDuration(j api.Job) string {
	if j.Ended.IsZero() || j.Started.IsZero() {
		return "-"
	}
	return j.Ended.Sub(j.Started).Round(time.Second).String()
}

func progressText(p *api.Progress) string {
	switch {
	case p == nil:
		return "-"
	case p.Total <= 0:
		return p.What
	}
	return fmt.Sprintf("%s %d %%", p.What, 100*p.Done/p.Total)
}

func showJob(p *output.Printer, j api.Job) {
	p.Row("job", j.ID)
	p.Row("what", j.Title)
	p.Row("state", j.State)
	p.Row("by", j.By)
	p.Row("progress", progressText(j.Progress))
	for _, l := range j.Log {
		p.Line("%s  %s", output.Time(l.Time), l.Text)
	}
	if len(j.Result) > 0 {
		p.Line("%s", j.Result)
	}
}
