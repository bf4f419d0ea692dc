package volumes

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/pointtime"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/target/shell"
)

// revertCommand is weir volume revert.
func revertCommand(r *cli.Remote) *cobra.Command {
	var in api.RevertRequest
	var all bool
	var now time.Time // by the gateway's clock
	c := &cobra.Command{
		Use: "revert VOLUME@POINT", Short: "Revert a volume, or its whole group, to a recovery point or a time", Args: cobra.MinimumNArgs(1),
		Long: lookup.PointHelp + "\n\n" +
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
			now = st.Now.Local()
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
		}, func(p *output.Printer, v api.Revert) { showRevert(p, in, v, now) }),
	}
	f := c.Flags()
	f.BoolVar(&all, "all-volumes", false, "revert all volumes of the group, as they were together")
	f.BoolVar(&in.DryRun, "dry-run", false, "change nothing: show the point, how much differs, the unsent writes and the quota")
	f.BoolVar(&in.DiscardUnsent, "discard-unsent", false, "do not keep the present state: unsent writes to the reverted volumes are lost, and the revert cannot be undone")
	f.BoolVar(&in.Yes, "yes", false, "confirm a revert that makes other hosts wait in mode sync, uses a former volume of the same name, or discards unsent snapshots")
	return c
}

func showRevert(p *output.Printer, in api.RevertRequest, v api.Revert, now time.Time) {
	did, differ := "reverted", "written"
	if v.DryRun {
		did, differ = "would revert", "differ"
	}
	age := fmt.Sprintf("%s ago", now.Sub(v.To.Time).Round(time.Second))
	if !in.Time.IsZero() && v.To.Name != in.Point {
		age += ", " + pointtime.Gap(v.To.Time, in.Time)
	}
	p.Line("%s to point %s of %s, %s", did, cmp.Or(v.To.Name, fmt.Sprint(v.To.Point.End)), output.Time(v.To.Time), age)
	for _, x := range v.Volumes {
		p.Line("  %s: %s %s", x.Name, output.Size(x.Bytes), differ)
		if x.Deleted {
			p.Line("  %s was deleted: it is created again, with its access rules and without a standby disk", x.Name)
		}
	}
	if len(v.Others) > 0 {
		p.Line("  not reverted: %s", strings.Join(v.Others, ", "))
	}
	if v.DryRun && v.Backlog != nil {
		showBacklog(p, v.Backlog)
	}
	if len(v.Discarded) > 0 {
		p.Line("  unsent snapshots to be discarded: %s", strings.Join(v.Discarded, ", "))
	}
	for _, d := range v.Disks {
		p.Line("  standby disk %s is up to date", d.Place)
	}
	for _, w := range v.Warnings {
		p.Line("note: %s", w)
	}
	if v.Uncommitted && len(v.Volumes) > 0 {
		p.Line("hosts may attach now; the standby site does not have the revert yet; to wait for it: weir wait %s", shell.Word(v.Volumes[0].Name))
	}
	for _, x := range v.Volumes {
		if v.Before == "" || x.Deleted {
			continue
		}
		if len(v.Volumes) > 1 && len(v.Others) == 0 {
			p.Line("to undo it: weir volume revert %s@%s --all-volumes", shell.Word(x.Name), shell.Word(v.Before))
			return
		}
		p.Line("to undo it: weir volume revert %s@%s", shell.Word(x.Name), shell.Word(v.Before))
	}
}

// showBacklog prints what a revert must send before it can keep the present state, and whether the quota allows that.
func showBacklog(p *output.Printer, b *api.RevertBacklog) {
	unsent, quota := output.Size(b.Bytes), "none"
	took := time.Duration(b.Seconds) * time.Second
	if took > 0 {
		unsent += fmt.Sprintf(", about %s to send", took)
	}
	if b.Overflow {
		unsent = "more than " + unsent
	}
	if b.Quota.Bytes > 0 {
		quota = fmt.Sprintf("%s of %s used", output.Size(b.Quota.Held), output.Size(b.Quota.Bytes))
	}
	p.Line("  unsent writes of the group: %s", unsent)
	p.Line("  quota: %s", quota)
	switch {
	case b.Quota.Full:
		p.Line("note: the quota is full, so unsent writes cannot be kept; raise the quota, or revert with --discard-unsent")
	case b.Overflow || took >= time.Minute:
		p.Line("note: a revert first sends the unsent writes; --discard-unsent skips that, and loses those to the reverted volumes")
	}
}
