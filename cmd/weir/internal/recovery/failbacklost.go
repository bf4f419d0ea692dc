package recovery

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/workflow"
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
