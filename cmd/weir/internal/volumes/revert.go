package volumes

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/shell"
	"github.com/weirstor/weir/appliance/revert"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

// revertCommand is weir volume revert.
func revertCommand(r *cli.Remote) *cobra.Command {
	var in api.RevertRequest
	var all bool
	var now time.Time // by the gateway's clock
	c := &cobra.Command{
		Use: "revert VOLUME@POINT", Short: "Bring a volume, or the whole group, back to a point or a time", Args: cobra.MinimumNArgs(1),
		Long: "POINT is a point's name or end, or a time, which means the newest point that is not after it:\n" + revert.TimeForms + ".\n" +
			"Times are in this machine's zone. Where a point has that name, the name wins.\n\n" +
			"Hosts must have detached the volume. Its present state is kept as a point, later points stay, and standby disks follow.",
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
			now = st.Now.Local()
			in.Time, _ = revert.ParseTime(in.Point, now)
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
			if err != nil && c.Context().Err() != nil {
				err = api.Advise(err, "a revert that has begun to write is finished all the same: weir events says so")
			}
			return out, err
		}, func(p *output.Printer, v api.Revert) { showRevert(p, v, now) }),
	}
	f := c.Flags()
	f.BoolVar(&all, "all-volumes", false, "revert all volumes of the group, as they were together")
	f.BoolVar(&in.DryRun, "dry-run", false, "change nothing: say which point it is, and how much differs")
	f.BoolVar(&in.Yes, "yes", false, "in mode sync: although hosts of the other volumes wait meanwhile")
	return c
}

func showRevert(p *output.Printer, v api.Revert, now time.Time) {
	did, differ := "reverted", "written"
	if v.DryRun {
		did, differ = "would revert", "differ"
	}
	p.Line("%s to point %s of %s, %s ago", did, cmp.Or(v.To.Name, fmt.Sprint(v.To.Point.End)), output.Time(v.To.Time), now.Sub(v.To.Time).Round(time.Second))
	for _, x := range v.Volumes {
		p.Line("  %s: %s %s", x.Name, output.Size(x.Bytes), differ)
		if x.Deleted {
			p.Line("  %s was deleted: it is made anew, with its access rules and without a standby disk", x.Name)
		}
	}
	if len(v.Others) > 0 {
		p.Line("  not reverted: %s", strings.Join(v.Others, ", "))
	}
	for _, d := range v.Disks {
		p.Line("  standby disk %s has followed", d.Place)
	}
	for _, w := range v.Warnings {
		p.Line("note: %s", w)
	}
	for _, x := range v.Volumes {
		if v.DryRun || x.Deleted {
			continue
		}
		if len(v.Volumes) > 1 && len(v.Others) == 0 {
			p.Line("to undo it: weir volume revert %s@%s --all-volumes", shell.Word(x.Name), shell.Word(v.Before))
			return
		}
		p.Line("to undo it: weir volume revert %s@%s", shell.Word(x.Name), shell.Word(v.Before))
	}
}
