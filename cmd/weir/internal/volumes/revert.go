package volumes

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
	"github.com/weirstor/weir/target/shell"
)

// revertCommand is weir volume revert.
func revertCommand(r *cli.Remote) *cobra.Command {
	var in api.RevertRequest
	var all bool
	var now time.Time // by the gateway's clock
	c := &cobra.Command{
		Use:   "revert VOLUME@POINT",
		Short: "Revert a volume, or its whole group, to a recovery point or a time",
		Args:  cobra.MinimumNArgs(1),
		Long: "Prefer weir restore, which shows what it will do, and asks first.\n\n" + lookup.PointHelp + "\n\n" +
			"Hosts must detach the volume first. Its present state is kept as a snapshot for 30 days, later points stay, and its\n" +
			"standby disks are updated. To keep the present state, the gateway first sends all unsent writes. After a ransomware\n" +
			"attack, skip that with --discard-unsent. The group then creates no recovery points until the revert has fetched and\n" +
			"written its data.",
		Example: "  weir volume revert web@14:00 --dry-run\n  weir volume revert \"web@10 minutes ago\"\n  weir volume revert db@before-upgrade --all-volumes",
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.Revert, error) {
			what := strings.Join(args, " ") // allows an unquoted time such as web@10 minutes ago
			if in.Volume, in.Point, _ = strings.Cut(what, "@"); in.Volume == "" || in.Point == "" {
				return api.Revert{}, fmt.Errorf("%w: %q is not VOLUME@POINT, such as web@14:00", exit.ErrUsage, what)
			}

			st, err := d.Status(c.Context())
			if err != nil {
				return api.Revert{}, err
			}

			now = st.ClusterTime().Local()
			var badTime error // matters only if no point has this name
			in.Time, badTime = lookup.Time(st, in.Point)

			group := api.DefaultGroup
			if len(st.Groups) > 1 || strings.Contains(in.Volume, "/") {
				if group, err = lookup.GroupOfVolume(c.Context(), d, in.Volume, ""); err != nil {
					return api.Revert{}, err
				}
			}

			if _, in.Volume = lookup.SplitVolume(in.Volume); all {
				if _, err := d.Volume(c.Context(), in.Volume); err != nil { // guards against running this at the wrong gateway
					return api.Revert{}, api.Advise(err, "with --all-volumes name a volume that the group has now")
				}
				in.Volume = ""
			}

			b := output.NewBar(c.ErrOrStderr(), r.JSON)
			defer b.Close()

			out, err := d.Revert(c.Context(), group, in, b.Report)
			if errors.Is(err, api.ErrNotFound) && errors.Is(badTime, api.ErrInvalid) {
				err = badTime
			}
			return out, err
		}, func(p *output.Printer, v api.Revert) { render.Revert(p, in, v, now, revertLine) }),
	}

	f := c.Flags()
	f.BoolVar(&all, "all-volumes", false, "revert all volumes of the group, as they were together")
	f.BoolVar(&in.DryRun, "dry-run", false, "change nothing: show the point, how much differs, the unsent writes and the quota")
	f.BoolVar(&in.DiscardUnsent, "discard-unsent", false, "do not keep the present state: unsent writes to the reverted volumes are lost, and the revert cannot be undone")
	f.BoolVar(&in.DiscardUnsent, "no-undo", false, "the same as --discard-unsent")
	f.BoolVar(&in.Yes, "yes", false, "confirm a revert that makes other hosts wait in mode sync, uses a former volume of the same name, or discards unsent snapshots")
	return c
}

// revertLine is the render.RevertLine of this command.
func revertLine(volume, point string, all bool) string {
	line := "weir volume revert " + shell.Word(volume) + "@" + shell.Word(point)
	if all {
		line += " --all-volumes"
	}
	return line
}
