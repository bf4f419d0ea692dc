package groups

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

// groupLock shows or sets the retention lock of a group.
func groupLock(r *cli.Remote) *cobra.Command {
	var in api.LockSet
	var quota string
	c := &cobra.Command{
		Use: "lock GROUP [DAYS|none]", Short: "Show or set for how many days points are locked against deletion", Args: cobra.RangeArgs(1, 2),
		Long: "Once an hour the cluster locks the group's newest point for two days, and once a day for DAYS. Nothing at the gateway\n" +
			"deletes a locked point: no command, no retention rule, no clock. A lock is set at a provider node, and needs a quota:\n" +
			"--dry-run tells how large. Only root on a provider node shortens a lock or takes it away, with --shorten.",
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (l api.Lock, err error) {
			if len(args) == 1 && (quota != "" || in != api.LockSet{}) {
				return l, fmt.Errorf("%w: say for how many days, such as: weir group lock %s 30", exit.ErrUsage, args[0])
			}
			if len(args) == 1 {
				return d.Lock(c.Context(), args[0])
			}
			if in.Days, err = parseDays(args[1]); err == nil && quota != "" {
				in.QuotaBytes, err = cli.ParseSize(quota)
			}
			if err != nil {
				return l, err
			}
			return d.SetLock(c.Context(), args[0], in)
		}, func(p *output.Printer, l api.Lock) {
			for line := range strings.SplitSeq(l.Text, "\n") {
				p.Line("%s", line)
			}
		}),
	}
	f := c.Flags()
	f.StringVar(&quota, "quota", "", "set the group's quota with it: `BYTES`, such as 500G")
	f.BoolVar(&in.DryRun, "dry-run", false, "only tell the room that the lock needs")
	f.BoolVar(&in.Shorten, "shorten", false, "allow fewer days than now; points that are older lose their lock at once")
	return c
}

func parseDays(text string) (uint32, error) {
	if text == "none" {
		return 0, nil
	}
	n, err := strconv.ParseUint(strings.TrimSuffix(text, "d"), 10, 32)
	if err != nil {
		return 0, fmt.Errorf("%w: %q is no number of days, such as 30, nor none", exit.ErrUsage, text)
	}
	return uint32(n), nil
}
