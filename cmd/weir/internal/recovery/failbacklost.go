package recovery

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/workflow"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

// takeFromLost is weir failback --lost. After the confirmation, the gateway takes the groups back
// by itself, and the command only waits.
func (b *vmFailback) takeFromLost(c *cobra.Command, d *client.Client) error {
	before, err := d.Status(c.Context())
	if err != nil {
		return err
	}

	run, err := b.request(c, d)
	if err != nil {
		return err
	}

	if !b.dryRun {
		for i, m := range run.Machines {
			failback, err := workflow.JoinFailback(d, before, m.Name)
			if err != nil {
				return err
			}
			if _, err := awaitFailback(c, &b.remote, failback); err != nil {
				return fmt.Errorf("group %s: %w", m.Name, err)
			}
			run.Machines[i].Finished = []string{"start"}
		}
		run.Stage, run.Ended = api.StageDone, time.Now().UTC()
		run.Notes = append(lostRules(c.Context(), d, before.Now), run.Notes...)
	}

	return b.remote.Print(c, run, func(p *output.Printer) {
		if !b.dryRun {
			showFailbackRun(p, run)
			return
		}
		for _, line := range api.AdviceLines(api.Steps(run.Effects...)) {
			p.Line("%s", line.Text)
		}
	})
}

// awaitFailback shows the progress of a failback that the gateway drives, and returns when its
// group is back.
func awaitFailback(c *cobra.Command, r *cli.Remote, failback *workflow.Failback) (api.Group, error) {
	b := output.NewBar(c.ErrOrStderr(), r.JSON)
	defer b.Close()
	return failback.Wait(c.Context(), func(s workflow.Stage) {
		switch {
		case s.Progress != nil:
			b.Report(*s.Progress)
		case !r.JSON:
			b.Close()
			fmt.Fprintln(c.ErrOrStderr(), s.Text)
		}
	})
}

// lostRules returns the advice for each volume that the gateway has closed since a time, because the
// provider does not have its access rules.
func lostRules(ctx context.Context, d *client.Client, since time.Time) (notes []string) {
	var in calls.ListEventsIn
	for {
		events, err := client.Do(ctx, d, calls.ListEvents, in)
		if err != nil {
			return append(notes, api.Step("it is not known whether the access rules have arrived; to check, run", "weir status"))
		}

		for _, e := range events.Items {
			if e.Kind == "access.lost" && !e.Time.Before(since) {
				notes = append(notes, e.Text)
			}
		}

		if events.Next == "" {
			return notes
		}
		in.Cursor = events.Next
	}
}
