package volumes

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
	"github.com/weirstor/weir/target/shell"
)

// deletion is the result of weir volume delete.
type deletion struct {
	Volume     string    `json:"volume"`
	ID         string    `json:"id"`
	Group      string    `json:"group"`
	Configured bool      `json:"configured,omitempty"`
	Disks      []string  `json:"disks,omitempty"` // paths of the standby disks
	Points     int       `json:"points"`          // recovery points that contain the volume
	MorePoints bool      `json:"more_points,omitempty"`
	Snapshots  []string  `json:"snapshots,omitempty"`
	LockedTo   time.Time `json:"locked_until,omitzero"`
	Expires    time.Time `json:"expires,omitzero"`  // of the unnamed points of an idle group; zero if the retention rule only counts points
	Unknown    string    `json:"unknown,omitempty"` // why the provider's disks and points could not be listed

	nameAtNode string // of the group, if the minimum retention keeps the gateway from deleting its points
}

// deleteCommand is weir volume delete.
func deleteCommand(r *cli.Remote) *cobra.Command {
	var yes, drop bool
	c := &cobra.Command{
		Use:   "delete VOLUME",
		Short: "Remove a volume with its content on the gateway; points that contain it stay",
		Args:  cobra.ExactArgs(1),
		Long: "The volume's standby disks are detached and keep their content. The provider keeps the recovery points that contain the\n" +
			"volume until they expire or are deleted, and weir restore GROUP/VOLUME can bring the volume back from one of them.",
		PreRunE: func(_ *cobra.Command, args []string) error {
			if yes {
				return nil
			}
			return api.Advise(fmt.Errorf("%w: the content of volume %s on this gateway will be gone, its standby disks will be detached, "+
				"and the unnamed recovery points that contain it will expire", exit.ErrUsage, args[0]),
				"to confirm, add --yes")
		},
		Example:     "  weir volume delete scratch --yes",
		Annotations: cli.Properties{Target: cli.TheGateway, Destructive: true}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (deletion, error) {
			return deleteVolume(c.Context(), d, args[0], drop)
		}, showDeletion),
	}

	c.Flags().BoolVar(&yes, "yes", false, "confirm the deletion")
	c.Flags().BoolVar(&drop, "drop-sessions", false, "end the sessions of clients that are attached")
	return c
}

func deleteVolume(ctx context.Context, d *client.Client, name string, drop bool) (deletion, error) {
	v, err := d.Volume(ctx, name)
	if err != nil { // the deletion gives a more precise reason, such as a group that is closed
		return deletion{Volume: name, Unknown: err.Error()}, d.DeleteVolume(ctx, name, drop)
	}

	out := deletion{Volume: v.Name, ID: v.ID, Group: v.Group, Configured: v.Configured}
	disks, listErr := d.Disks(ctx)
	if err := d.DeleteVolume(ctx, name, drop); err != nil {
		return out, err
	}

	for _, disk := range disks {
		if disk.VolumeID == v.ID {
			out.Disks = append(out.Disks, disk.Place)
		}
	}

	if listErr == nil {
		listErr = out.countPoints(ctx, d)
	}

	// A deletion that the minimum retention refuses raises the alert for a break-in.
	minimum, err := client.Do(ctx, d, calls.GetMinimumRetention, calls.None{})
	if err != nil || minimum.Days > 0 {
		out.nameAtNode = v.GroupID
	}
	if listErr != nil {
		out.Unknown = listErr.Error()
	}
	return out, nil
}

// countPoints records the recovery points of the group that still contain the volume.
func (x *deletion) countPoints(ctx context.Context, d *client.Client) error {
	points, more, err := lookup.PointQuery{Budget: lookup.DefaultBudget}.Fetch(ctx, d, x.Group)
	x.MorePoints = more

	for _, p := range points {
		if !slices.ContainsFunc(p.Volumes, func(v api.SnapshotVolume) bool { return appliance.SameVolume(v.ID, x.ID) }) {
			continue
		}
		if x.Points++; p.Name != "" {
			x.Snapshots = append(x.Snapshots, p.Name)
		}
		if p.LockedUntil.After(x.LockedTo) {
			x.LockedTo = p.LockedUntil
		}
	}

	if err != nil {
		return err
	}

	plan, err := d.Retention(ctx, x.Group)
	if lifetime := plan.Retention.DeletedVolumeLifetime(); lifetime > 0 {
		x.Expires = time.Now().Add(lifetime).Truncate(time.Second)
	}
	return err
}

func showDeletion(p *output.Printer, x deletion) {
	p.Line("deleted volume %s", x.Volume)
	for _, place := range x.Disks {
		p.Line("standby disk %s is detached with the deletion, and keeps its content; remove the file if you no longer need it", place)
	}

	if x.Configured {
		p.Line("the configuration still names %s: remove it there; a restart does not create it again", x.Volume)
	}

	switch {
	case x.Unknown != "":
		p.Line("the provider may still hold its content; its recovery points could not be listed: %s", x.Unknown)
	case x.MorePoints:
		p.Line("the provider still holds its content in %d or more recovery points of group %s", x.Points, x.Group)
	case x.Points > 0:
		p.Line("the provider still holds its content in %d of the recovery points of group %s", x.Points, x.Group)
	default:
		return
	}

	if len(x.Snapshots) > 0 {
		p.Line("  snapshots among them: %s", api.ShortList(x.Snapshots, 8))
	}
	if !x.LockedTo.IsZero() {
		p.Line("  some are locked until %s, and do not expire before", output.Time(x.LockedTo))
	}

	p.Line("the unnamed ones expire as newer points replace them under the group's retention rule")
	if x.Unknown != "" {
		render.Advice(p, "  ", api.Step("in a group that stays idle for a week or more, they may expire by time; for the date, run", "weir group show"))
	} else if !x.Expires.IsZero() {
		p.Line("  if the group gets no new points, they expire at %s, together with the other volumes' state at those points", output.Time(x.Expires))
	}

	render.Advice(p, "", api.Steps(
		api.Step("until then, this command can bring the volume back", "weir restore GROUP/VOLUME --at POINT"),
		api.Step("to keep a point for longer, name it with", "weir snapshot name GROUP/VOLUME@POINT NAME")))

	group, where := x.Group, ""
	if x.nameAtNode != "" {
		group, where = x.nameAtNode, " as root on a provider node"
	}

	p.Line("to free the space now, delete them%s, which also deletes the other volumes' state at those times:", where)
	p.Line("  weir snapshot list %s", shell.Word(group+"/"+x.Volume))
	p.Line("  weir snapshot delete %s@POINT", shell.Word(group+"/"+x.Volume))
}
