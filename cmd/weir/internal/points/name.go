package points

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

func nameSnapshotCommand(r *cli.Remote) *cobra.Command {
	var yes bool
	c := &cobra.Command{
		Use:     "name VOLUME@POINT NAME",
		Aliases: []string{"rename"},
		Short:   "Name or rename an existing point, so that it is kept",
		Args:    cobra.ExactArgs(2),
		Long: "The point becomes a snapshot, which retention does not delete. It does not expire unless you give --expire, even if it\n" +
			"had an expiry before. To change only the expiry, give the same name again.\n\n" + lookup.PointHelp,
		Example:     "  weir snapshot name web@14:00 last-good\n  weir snapshot rename web@monday before-upgrade --expire 30d",
		Annotations: cli.Properties{Target: cli.NodeFirst}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.Snapshot, error) {
			if args[1] == "" { // probably an unset variable in a script; the API would remove the name
				return api.Snapshot{}, fmt.Errorf("%w: the name is empty", exit.ErrUsage)
			}

			at, err := lookup.Change(c, d, args[0])
			if err == nil {
				err = refuseEarlier(at, yes)
			}
			if err != nil {
				return api.Snapshot{}, err
			}

			at.ReportChoice(c)
			return client.Do(c.Context(), d, calls.NameSnapshot, calls.ToPoint[api.SnapshotName]{
				Group: at.Group,
				Point: at.Point,
				Body:  api.SnapshotName{Name: args[1], ExpireSeconds: expireSeconds(c)},
			})
		}, func(p *output.Printer, s api.Snapshot) { showSnapshots(p, []api.Snapshot{s}) }),
	}

	addExpireFlag(c, "delete the snapshot after this time, such as 30d (default: never)")
	c.Flags().BoolVar(&yes, "yes", false, "also name the point of an earlier volume with this name")
	return c
}

func addExpireFlag(c *cobra.Command, help string) { c.Flags().Duration("expire", 0, help) }

// expireSeconds returns the value of --expire. It rounds away from zero, which would mean "never".
func expireSeconds(c *cobra.Command) int64 {
	d, _ := c.Flags().GetDuration("expire") // addExpireFlag has defined it
	if d < 0 {
		return -1
	}
	return int64((d + time.Second - 1) / time.Second)
}
