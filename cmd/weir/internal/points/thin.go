package points

import (
	"fmt"

	"github.com/dustin/go-humanize/english"
	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
	"github.com/weirstor/weir/target/shell"
)

// thinCommand is weir snapshot thin.
func thinCommand(r *cli.Remote) *cobra.Command {
	var in api.ThinRequest
	var yes bool
	c := &cobra.Command{
		Use:   "thin MACHINE",
		Short: "Free space on the nodes by keeping only one recovery point per day of a machine",
		Args:  cobra.ExactArgs(1),
		Long: "Run it as root on a provider node. MACHINE can also be GATEWAY/GROUP. The command deletes points once, even if the minimum\n" +
			"retention has locked them. It changes neither the retention rule nor the points of other machines.\n" +
			"Of the journal, only the parts stay that begin at a remaining point.\n\n" +
			"Snapshots, the newest readable point, points in use, and those that weir group lock has locked stay. Days are in UTC.",
		Example:     "  weir snapshot thin db --days 3",
		Annotations: cli.Properties{Target: cli.TheNode, DeletesGroupData: true}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.Thinned, error) {
			if !yes && !in.DryRun {
				preview, err := d.ThinPoints(c.Context(), args[0], api.ThinRequest{Days: in.Days, DryRun: true})
				if err != nil || (preview.Deleted == 0 && preview.JournalRemoved.IsZero()) {
					return preview, err
				}
				show := func(p *output.Printer) { showThinned(p, preview, true) }
				if err := cli.ConfirmDeletion(c, "Delete the other points? They cannot be brought back.", show); err != nil {
					return preview, err
				}
			}
			return d.ThinPoints(c.Context(), args[0], in)
		}, func(p *output.Printer, t api.Thinned) { showThinned(p, t, in.DryRun) }),
	}

	f := c.Flags()
	f.Uint32Var(&in.Days, "days", 0, "keep a point of only the newest `N` days that have points (default: of every day)")
	f.BoolVar(&in.DryRun, "dry-run", false, "only show which recovery points would stay")
	f.BoolVar(&yes, "yes", false, "do not ask")
	return c
}

func showThinned(p *output.Printer, t api.Thinned, preview bool) {
	switch {
	case t.Deleted == 0 && t.InUse > 0:
		p.Line("no recovery points of %s were deleted", t.Group)
	case t.Deleted == 0 && !t.JournalRemoved.IsZero():
		p.Line("%s has no listed recovery points to thin, but its journal keeps further points", t.Group)
	case t.Deleted == 0:
		p.Line("%s has no recovery points to thin; to free more, give fewer --days, or delete snapshots", t.Group)
	case preview:
		p.Line("%d recovery points of %s would be deleted, of which %d are locked. These would stay, with those that are in use:",
			t.Deleted, t.Group, t.Unlocked)
		showSnapshots(p, t.Kept)
		render.Advice(p, "", api.Step("After an attack, first keep the last good point with", "weir snapshot name VOLUME@END NAME"))
	default:
		p.Line("%d recovery points of %s were deleted; the nodes free their space in the background", t.Deleted, t.Group)
	}

	if t.InUse > 0 {
		p.Line("%s stayed because of a standby disk, a clone or a reader; a point is in use for up to a minute after an export",
			english.Plural(t.InUse, "point", ""))
	}

	showJournalRemoved(p, t.JournalRemoved, preview)
	if t.OwnLock > 0 {
		render.Advice(p, "", api.Step(fmt.Sprintf("its own lock keeps %d more; to remove that lock, run", t.OwnLock),
			"weir group lock "+shell.Word(t.Group)+" none --shorten"))
	}
}
