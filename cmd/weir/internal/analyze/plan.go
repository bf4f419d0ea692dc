package analyze

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/lab/estimate"
	"github.com/weirstor/weir/appliance/transfer/importer"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

// PlanCommand returns weir plan.
func PlanCommand() *cobra.Command {
	var file string
	var links []string
	var asJSON bool
	opt := estimate.DiskOptions{}
	c := &cobra.Command{
		Use:   "plan DISK... --link SPEED,... | plan --trace FILE --link SPEED,...",
		Short: "Estimate the first copy, the space and the lag at several link speeds",
		Args:  cobra.ArbitraryArgs,
		Long: "Reads samples of the disks, and estimates the time of their first copy and the space at both sites. It needs no daemon,\n" +
			"writes nothing, and takes less than a minute. A DISK is a block device, a disk image, an NBD URI or the name of a VM,\n" +
			"and may be in use. The command also counts the writes to block devices. It cannot see their content, so it takes them at\n" +
			"their full size.\n\n" +
			"With --trace, reads a trace from weir trace record, and estimates the lag: the age of an epoch's oldest write when the\n" +
			"epoch is committed. A lagging gateway merges epochs and this estimate does not, so a link that is too slow looks worse\n" +
			"than it is. WHOLE BLOCKS is the longest lag if the written blocks were sent unchanged. FIRST COPY is the time to send\n" +
			"the present content of all volumes while the hosts continue to write.\n\n" +
			"For recovery plans, see weir recovery --help.",
		Example: "  weir plan /dev/vg0/db /srv/export/shop.qcow2 --link 20mbit\n" +
			"  weir plan web db mail --link 100mbit           # the disks of three VMs\n" +
			"  weir plan /dev/vg0/db --link 20mbit --for 1h   # count the writes of a busy hour\n" +
			"  weir plan --trace work.trace --link 10mbit,100mbit,1gbit --rpo 30s",
		RunE: func(c *cobra.Command, disks []string) error {
			if (len(disks) == 0) == (file == "") {
				return fmt.Errorf("%w: give either disks or --trace", exit.ErrUsage)
			}
			if len(disks) > 0 {
				return planDisks(c, disks, links, opt, asJSON)
			}

			answers, err := estimate.File(file, links, opt.Options)
			if err != nil {
				return planError(err)
			}
			return output.Print(c, asJSON, answers, func(p *output.Printer) { showPlan(p, answers, opt.Options) })
		},
	}

	f := c.Flags()
	f.StringVar(&file, "trace", "", "trace `FILE` from weir trace record")
	f.StringSliceVar(&links, "link", []string{"10mbit", "100mbit", "1gbit"}, "link speeds to compare")
	f.DurationVar(&opt.Interval, "epoch", time.Second, "length of an epoch when the trace was recorded")
	f.DurationVar(&opt.Objective, "rpo", 0, "recovery point objective (default: none)")
	f.DurationVar(&opt.RoundTrip, "rtt", 0, "round-trip time of the link")
	f.BoolVar(&asJSON, "json", false, "print JSON")
	f.DurationVar(&opt.Watch, "for", 30*time.Second, "how long to count the writes to block devices")
	f.StringVar(&opt.Format, "format", "", "QEMU's name for the format of the images, such as raw or qcow2 (default: detected)")
	f.BoolVar(&opt.WithBacking, "with-backing", false, "also read the files that an image refers to, such as a backing file")
	f.StringVar(&opt.Libvirt, "libvirt", "", "`URI` of the libvirt daemon that has the VMs (default qemu:///system)")
	return c
}

func planError(err error) error {
	switch {
	case errors.Is(err, estimate.ErrLink):
		return fmt.Errorf("%w: %w", exit.ErrUsage, err)
	case errors.Is(err, importer.ErrExternalFiles):
		return api.Advise(err, "if you trust the image, add --with-backing to read those files too")
	}
	return err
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

func showPlan(p *output.Printer, answers []estimate.Answer, opt estimate.Options) {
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

func firstCopyText(c *estimate.FirstCopy) string {
	switch {
	case c == nil:
		return "-"
	case !c.Ends:
		return "link is full"
	}
	return output.Lag(c.Seconds)
}
