package points

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/question"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
)

// uuidWarning is for users who mount a clone on the same host as its original.
const uuidWarning = "A clone has the same UUIDs as its original. On the same host, XFS needs mount -o nouuid, and LVM needs vgimportclone. Mount btrfs on another host."

// serveCommand is weir snapshot serve.
func serveCommand(r *cli.Remote) *cobra.Command {
	var in api.CloneCreate
	var all bool
	var places []string
	c := &cobra.Command{
		Use:   "serve VOLUME@POINT",
		Short: "Serve a point over NBD and iSCSI, read-only or as a writable clone",
		Args:  cobra.ExactArgs(1),
		Long: "Serves a recovery point as VOLUME@NAME immediately, without copying it. The point is kept until you run weir clone\n" +
			"delete. With --writable, writes are stored in the clone, and the point does not change. With --all-volumes, all volumes\n" +
			"of the group are served from the same point.\n\n" + lookup.PointHelp + "\n\n" + uuidWarning,
		Example:     "  weir snapshot serve web@noon --writable --name drill",
		Annotations: cli.Properties{Target: cli.NodeFirst}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.Clone, error) {
			at, err := lookup.Read(c, d, args[0])
			if err != nil {
				return api.Clone{}, err
			}

			in.Group, in.Point = at.Group, at.Point
			if !all {
				in.Volumes = []string{at.Volume}
			}
			if in.Places, err = cli.ParsePlaces(places); err != nil {
				return api.Clone{}, err
			}
			return d.CreateClone(c.Context(), in)
		}, func(p *output.Printer, x api.Clone) {
			showClones(p, []api.Clone{x})
			p.Line("%s", uuidWarning)
		}),
	}

	f := c.Flags()
	f.StringVar(&in.Name, "name", "", "`NAME` of the clone (default: clone-1, clone-2, …)")
	f.BoolVar(&in.Writable, "writable", false, "take writes")
	f.BoolVar(&all, "all-volumes", false, "serve all volumes of the group")
	f.StringArrayVar(&places, "place", nil, "`VOLUME=PATH` of a block device or new file on the daemon's computer, which receives the volume's content")
	return withMomentForm(c, "with a NAME instead of VOLUME@POINT: clone each of these `GROUPS` from their common snapshot", serveMoment(r, &in))
}

// CloneCommand returns weir clone.
func CloneCommand() *cobra.Command {
	r := &cli.Remote{}
	c := &cobra.Command{
		Use:   "clone",
		Short: "Manage clones, which serve recovery points as disks: list, fill, delete",
		Long:  "A clone is a recovery point that is served as a read-only or writable disk. Create one with weir snapshot serve.",
		Example: "  weir clone list\n" +
			"  weir clone fill drill\n" +
			"  weir clone delete drill",
	}

	r.AddFlags(c)
	c.AddCommand(
		&cobra.Command{
			Use:         "list",
			Short:       "List the clones, with the amount of data that each stores",
			Args:        cobra.NoArgs,
			Example:     "  weir clone list",
			Annotations: cli.Properties{Target: cli.EachDaemon}.Annotations(),
			RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, _ []string) ([]api.Clone, error) {
				return d.Clones(c.Context())
			}, showClones),
		},
		cli.FromCall(r, calls.FillClone, nil, func(p *output.Printer, x api.Clone) { showClones(p, []api.Clone{x}) }, &cobra.Command{
			Use:         "fill",
			Short:       "Copy the point's data into a clone while it is in use, so that it becomes a plain disk",
			Example:     "  weir clone fill drill",
			Annotations: cli.Properties{Target: cli.NodeFirst}.Annotations(),
		}),
		deleteCloneCommand(r),
	)

	return c
}

func deleteCloneCommand(r *cli.Remote) *cobra.Command {
	var in calls.DeleteCloneIn
	c := &cobra.Command{
		Use:         "delete CLONE",
		Short:       "Stop serving a clone, and discard what was written to it",
		Args:        cobra.ExactArgs(1),
		Long:        "If the deletion discards data that was written to the clone, the command says how much, and asks or needs --yes.",
		Example:     "  weir clone delete drill",
		Annotations: cli.Properties{Target: cli.NodeFirst}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (calls.None, error) {
			in.Clone = args[0]
			q, err := question.DeleteClone(c.Context(), d, in.Clone, in.Force)
			if err != nil {
				return calls.None{}, err
			}
			if err := cli.Ask(c, q); err != nil {
				return calls.None{}, err
			}
			return client.Do(c.Context(), d, calls.DeleteClone, in)
		}, nil),
	}

	c.Flags().BoolVar(&in.Force, "force", false, "delete the clone even if a host is attached, or if it is incomplete or damaged")
	c.Flags().Bool("yes", false, "do not ask before discarding what was written")
	return c
}

func showClones(p *output.Printer, list []api.Clone) {
	if len(list) == 0 {
		render.Advice(p, "", api.Step("no clones; to create one, run", "weir snapshot serve VOLUME@POINT --writable"))
		return
	}

	p.Row("CLONE", "OF", "MODE", "OWN", "CREATED", "EXPORTS")

	for _, c := range list {
		mode := "writable"
		switch {
		case c.ReadOnly:
			mode = "read-only"
		case c.Filled:
			mode = "writable, filled"
		}

		of := c.PointName
		if of == "" {
			of = fmt.Sprint(c.Point.End)
		}

		var exports []string
		for _, v := range c.Volumes {
			exports = append(exports, v.Export)
		}

		p.Row(c.Name, c.Group+"@"+of, mode, output.Size(c.OwnBytes), output.Time(c.Created), strings.Join(exports, ", "))
		if len(c.LostRanges) > 0 {
			p.Line("  lost: %s", c.LostRanges.Text())
		}

		if c.Error != "" {
			p.Line("  not served: %s", c.Error)
		} else if !c.Filled && !slices.ContainsFunc(c.Volumes, func(v api.CloneVolume) bool { return v.Attach.NBD+v.Attach.ISCSI != "" }) {
			p.Line("  no host can attach it yet: restart the node with the setting serve_iscsi, or with serve_nbd if the volume has no secret; the clone is kept")
		}
	}

	for _, c := range list {
		for _, v := range c.Volumes {
			for _, at := range []string{v.Attach.NBD, v.Attach.ISCSI} {
				if at != "" {
					p.Line("%s", at)
				}
			}
		}
	}
}

// PinCommand returns weir pin.
func PinCommand() *cobra.Command {
	r := &cli.Remote{}
	c := &cobra.Command{
		Use:   "pin",
		Short: "Manage pins, which keep points from being deleted: list, release",
		Long: "A clone pins its recovery point, even while its directory is not mounted. So does a job that reads a point. If a clone's\n" +
			"directory is lost, release its pin with weir pin release.",
		Example: "  weir pin list\n" +
			"  weir pin release ID",
	}

	r.AddFlags(c)

	c.AddCommand(
		&cobra.Command{
			Use:         "list",
			Short:       "List the pins and their owners",
			Args:        cobra.NoArgs,
			Example:     "  weir pin list",
			Annotations: cli.Properties{Target: cli.EachCluster}.Annotations(),
			RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, _ []string) ([]api.Pin, error) {
				return d.Pins(c.Context())
			}, showPins),
		},
		&cobra.Command{
			Use:         "release PIN...",
			Short:       "Release pins; retention may delete their points",
			Args:        cobra.MinimumNArgs(1),
			Example:     "  weir pin release ID",
			Annotations: cli.Properties{Target: cli.NodeFirst}.Annotations(),
			RunE: func(c *cobra.Command, args []string) error {
				return r.Do(func(d *client.Client) error {
					for _, id := range args {
						if err := d.ReleasePin(c.Context(), id); err != nil {
							return err
						}
					}
					return nil
				})
			},
		},
	)

	return c
}

func showPins(p *output.Printer, list []api.Pin) {
	if len(list) == 0 {
		p.Line("nothing pins a point")
		return
	}
	p.Row("PIN", "GROUP", "POINT", "OWNER", "FOR")
	for _, x := range list {
		p.Row(x.ID, p.Group(x.Group), fmt.Sprint(x.Point.End), x.Owner, x.Note)
	}
}
