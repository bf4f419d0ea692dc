package analyze

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/appliance/lab/plan"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

// PlanCommand returns weir plan.
func PlanCommand() *cobra.Command {
	var file string
	var links []string
	var asJSON bool
	opt := plan.Options{}
	c := &cobra.Command{
		Use:   "plan --trace FILE --link SPEED,...",
		Short: "Estimate the replication lag of a recorded workload at several link speeds",
		Args:  cobra.NoArgs,
		Long: "Reads a trace from weir trace record, and estimates the lag for each link: the age of an epoch's oldest write when the\n" +
			"epoch is committed. A lagging gateway merges epochs and this estimate does not, so a link that is too slow looks worse\n" +
			"than it is. WHOLE BLOCKS is the longest lag if the written blocks were sent unchanged. FIRST COPY is the time to send\n" +
			"the present content of all volumes while the hosts continue to write.\n\n" +
			"For recovery plans, see weir recovery --help.",
		Example: "  weir plan --trace work.trace --link 10mbit,100mbit,1gbit --rpo 30s",
		RunE: func(c *cobra.Command, _ []string) error {
			answers, err := plan.File(file, links, opt)
			if errors.Is(err, plan.ErrLink) {
				return fmt.Errorf("%w: %w", exit.ErrUsage, err)
			}
			if err != nil {
				return err
			}
			return output.Print(c, asJSON, answers, func(p *output.Printer) { showPlan(p, answers, opt) })
		},
	}

	f := c.Flags()
	f.StringVar(&file, "trace", "", "trace `FILE` from weir trace record")
	f.StringSliceVar(&links, "link", []string{"10mbit", "100mbit", "1gbit"}, "link speeds to compare")
	f.DurationVar(&opt.Interval, "epoch", time.Second, "length of an epoch when the trace was recorded")
	f.DurationVar(&opt.Objective, "rpo", 0, "recovery point objective (default: none)")
	f.DurationVar(&opt.RoundTrip, "rtt", 0, "round-trip time of the link")
	f.BoolVar(&asJSON, "json", false, "print JSON")
	_ = c.MarkFlagRequired("trace")
	return c
}

// savingText describes the fraction of the bytes that is not sent. It is negative if the packs'
// overhead outweighs the savings.
func savingText(saved float64) string {
	percent := int(math.Round(100 * saved))
	if percent < 0 {
		return fmt.Sprintf("%d %% more", -percent)
	}
	return fmt.Sprintf("%d %% saved", percent)
}

func showPlan(p *output.Printer, answers []plan.Answer, opt plan.Options) {
	if len(answers) > 0 {
		a := answers[0]
		if c := a.FirstCopy; c != nil {
			p.Line("the first copy has about %s of data, %s are sent", output.Size(c.Data), output.Size(c.Wire))
		}
		p.Line("hosts wrote %s in blocks, %s are sent (%s)\n", output.Size(a.Host), output.Size(a.Wire), savingText(a.Saved))
	}

	p.Row("LINK", "LAG p50", "p95", "MAX", "RPO", "BUSY", "LEFT AT END", "WHOLE BLOCKS", "FIRST COPY")

	for _, a := range answers {
		met := "-"
		if opt.Objective > 0 {
			met = map[bool]string{true: "met", false: "NOT MET"}[a.Met]
		}
		p.Row(a.Name, output.Lag(a.P50), output.Lag(a.P95), output.Lag(a.Max), met, fmt.Sprintf("%.0f %%", 100*a.Busy), output.Lag(a.Left), output.Lag(a.BlocksMax),
			firstCopyText(a.FirstCopy))
	}
}

func firstCopyText(c *plan.FirstCopy) string {
	switch {
	case c == nil:
		return "-"
	case !c.Ends:
		return "link is full"
	}
	return output.Lag(c.Seconds)
}
