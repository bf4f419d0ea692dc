package main

import (
	"fmt"
	"net/url"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
)

func jobCommand() *cobra.Command {
	r := &remote{}
	c := &cobra.Command{Use: "job", Short: "Long work that goes on by itself: start, list, show, wait, cancel"}
	r.flags(c)
	c.AddCommand(jobStart(r), jobWait(r),
		&cobra.Command{Use: "list", Short: "List jobs, the newest first", Args: cobra.NoArgs,
			RunE: calling(r, func(c *cobra.Command, d *client.Client, _ []string) ([]api.Job, error) {
				return d.Jobs(c.Context())
			}, showJobs)},
		fromCall(r, calls.GetJob, nil, showJob, &cobra.Command{Use: "show", Short: "Show a job with its log"}),
		&cobra.Command{Use: "cancel JOB", ValidArgsFunction: completing(runningJobs), Short: "Ask a job to end", Args: cobra.ExactArgs(1),
			RunE: calling(r, func(c *cobra.Command, d *client.Client, args []string) (api.Job, error) {
				return d.CancelJob(c.Context(), args[0])
			}, func(p *printer, j api.Job) { p.line("job %s is asked to end", j.ID) })})
	return c
}

func jobStart(r *remote) *cobra.Command {
	query := map[string]*string{}
	c := &cobra.Command{Use: "start verify|scrub|verify-disk|fill|diff|import|cutover [OF]",
		Short: "Begin long work and print its job: OF is a volume, disk, clone or group", Args: cobra.RangeArgs(1, 2),
		RunE: calling(r, func(c *cobra.Command, d *client.Client, args []string) (api.Job, error) {
			of := ""
			if len(args) > 1 {
				of = args[1]
			}
			if of == "" && args[0] != "verify" && args[0] != "scrub" {
				return api.Job{}, fmt.Errorf("%w: %s of what?", errUsage, args[0])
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
		}, func(p *printer, j api.Job) { p.line("%s", j.ID) })}
	for name, doc := range map[string]string{"from": "diff: the earlier point", "to": "diff: the later point (default: now)", "rate": "scrub: bytes per second",
		"source": "import: NBD URI or path at the gateway", "group": "import: `GROUP` of the volume"} {
		query[name] = c.Flags().String(name, "", doc)
	}
	return c
}

func jobWait(r *remote) *cobra.Command {
	return &cobra.Command{Use: "wait JOB", ValidArgsFunction: completing(runningJobs), Short: "Wait for a job; the exit code says how it ended", Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			b := newBar(c.ErrOrStderr(), r.json)
			var j api.Job
			err := r.do(func(d *client.Client) (err error) {
				defer b.close()
				j, err = d.WaitJob(c.Context(), args[0], func(j api.Job) {
					if j.Progress != nil {
						b.report(*j.Progress)
					}
				})
				return err
			})
			if err != nil {
				return err
			}
			if err := r.print(c, j, func(p *printer) { showJob(p, j) }); err != nil {
				return err
			}
			return jobError(j)
		}}
}

func showJobs(p *printer, list []api.Job) {
	if len(list) == 0 {
		p.line("no jobs")
		return
	}
	p.row("JOB", "STATE", "WHAT", "BY", "STARTED", "TOOK", "PROGRESS")
	for _, j := range list {
		p.row(j.ID, j.State, j.Title, j.By, when(j.Started), took(j), progress(j.Progress))
	}
}

func took(j api.Job) string {
	if j.Ended.IsZero() || j.Started.IsZero() {
		return "-"
	}
	return j.Ended.Sub(j.Started).Round(time.Second).String()
}

func progress(p *api.Progress) string {
	switch {
	case p == nil:
		return "-"
	case p.Total <= 0:
		return p.What
	}
	return fmt.Sprintf("%s %d %%", p.What, 100*p.Done/p.Total)
}

func showJob(p *printer, j api.Job) {
	p.row("job", j.ID)
	p.row("what", j.Title)
	p.row("state", j.State)
	p.row("by", j.By)
	p.row("progress", progress(j.Progress))
	for _, l := range j.Log {
		p.line("%s  %s", when(l.Time), l.Text)
	}
	if len(j.Result) > 0 {
		p.line("%s", j.Result)
	}
}
