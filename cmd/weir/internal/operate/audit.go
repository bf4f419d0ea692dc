package operate

import (
	"context"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

// AuditCommand returns weir audit.
func AuditCommand() *cobra.Command {
	r := &cli.Remote{}
	var who, action, target string
	var since time.Duration
	var failed bool
	limit := 50
	c := &cobra.Command{
		Use:         "audit",
		Short:       "Show the audit log of changes, newest first",
		Args:        cobra.NoArgs,
		Example:     "  weir audit --since 24h --failed",
		Annotations: cli.Properties{Target: cli.EachDaemonInText}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, _ []string) ([]api.AuditEntry, error) {
			q := url.Values{}
			for name, v := range map[string]string{"who": who, "action": action, "target": target} {
				if v != "" {
					q.Set(name, v)
				}
			}

			if since > 0 {
				q.Set("since", time.Now().Add(-since).UTC().Format(time.RFC3339))
			}
			if failed {
				q.Set("failed", strconv.FormatBool(failed))
			}
			return d.Audit(c.Context(), q, limit)
		}, showAudit),
	}

	r.AddFlags(c)
	cli.AddWatch(c)
	p := c.Flags()
	p.StringVar(&who, "who", "", "show only entries of this user or token")
	p.StringVar(&action, "action", "", "show only this operation, for example createVolume")
	p.StringVar(&target, "target", "", "show only entries whose API path contains this text")
	p.DurationVar(&since, "since", 0, "show only entries that are newer than this, for example 24h")
	p.BoolVar(&failed, "failed", false, "show only operations that were refused, failed, or have no recorded result")
	p.IntVar(&limit, "limit", limit, "maximum number of entries")
	return c
}

func showAudit(p *output.Printer, list []api.AuditEntry) {
	if len(list) == 0 {
		p.Line("nothing")
		return
	}

	p.Row("NUMBER", "TIME", "WHO", "FROM", "WHAT", "TARGET", "OUTCOME")

	for _, e := range list {
		outcome := strconv.Itoa(e.Status)
		switch {
		case e.Status == 0:
			outcome = "not known: the daemon ended"
		case e.Problem != "":
			outcome += " " + e.Problem
		}
		p.Row(e.Seq, output.Time(e.Time), e.Who, e.From, e.Action, e.Target, outcome)
	}
}

// EventsCommand returns weir events.
func EventsCommand() *cobra.Command {
	r := &cli.Remote{}
	var group string
	c := &cobra.Command{
		Use:         "events",
		Short:       "Print events as they happen, until interrupted",
		Args:        cobra.NoArgs,
		Example:     "  weir events --group shop",
		Annotations: cli.Properties{Target: cli.ByItself}.Annotations(),
		RunE: func(c *cobra.Command, _ []string) error {
			var printing sync.Mutex
			return r.DoAtEach(c, func(d *client.Client) error {
				return followEvents(c.Context(), d, group, func(e api.Event) error {
					printing.Lock()
					defer printing.Unlock()
					return output.Print(c, r.JSON, e, func(p *output.Printer) {
						p.Line("%s %s %s: %s", output.Time(e.Time), strings.ToUpper(e.Level), e.Kind, e.Text)
					})
				})
			})
		},
	}

	r.AddFlags(c)
	c.Flags().StringVar(&group, "group", "", "show only the events of this `GROUP`")
	return c
}

// followEvents prints the events of a daemon, or only those of a group, until ctx ends.
func followEvents(ctx context.Context, d *client.Client, group string, show func(api.Event) error) error {
	if group != "" {
		g, err := client.Do(ctx, d, calls.GetGroup, calls.OfGroup{Group: group})
		if err != nil {
			return err
		}
		group = g.Name
	}

	var printErr error
	err := d.Events(ctx, func(e api.Event) {
		if group == "" || e.Group == group {
			printErr = show(e)
		}
	}, nil)

	if ctx.Err() != nil {
		return printErr
	}
	return err
}
