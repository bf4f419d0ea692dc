package standby

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/workflow"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
)

// DiskCommand returns weir disk.
func DiskCommand() *cobra.Command {
	r := &cli.Remote{}
	c := &cobra.Command{
		Use:   "disk",
		Short: "Manage standby disks",
		Example: "  weir disk add web raw /srv/standby/web.img\n" +
			"  weir disk list\n" +
			"  weir disk verify /srv/standby/web.img",
	}
	r.AddFlags(c)

	var in api.DiskAdd
	add := &cobra.Command{
		Use:   "add VOLUME KIND PLACE",
		Short: "Add a standby disk for a volume; KIND is raw, block or nbd",
		Args:  cobra.ExactArgs(3),
		Example: "  weir disk add web raw /srv/standby/web.img\n" +
			"  weir disk add db block /dev/vg0/db --node p2 --policy overwrite",
		Annotations: cli.Properties{Target: cli.NodeFirst}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.Disk, error) {
			volume, err := lookup.VolumeID(c.Context(), d, args[0])
			if err != nil {
				return api.Disk{}, err
			}
			in.Volume, in.Kind, in.Place = volume, args[1], args[2]
			return d.AddDisk(c.Context(), in)
		}, func(p *output.Printer, d api.Disk) { render.Disks(p, []api.Disk{d}) }),
	}

	add.Flags().StringVar(&in.Node, "node", "", "provider `NODE` that writes the disk (default: the node that receives the request)")
	add.Flags().StringVar(&in.Policy, "policy", "", "what to do if the disk holds other data: `refuse|resync|overwrite|erase` (default: refuse)")

	c.AddCommand(add,
		&cobra.Command{
			Use:         "list",
			Short:       "List the standby disks",
			Args:        cobra.NoArgs,
			Example:     "  weir disk list",
			Annotations: cli.Properties{Target: cli.EachCluster}.Annotations(),
			RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, _ []string) ([]api.Disk, error) {
				return d.Disks(c.Context())
			}, render.Disks),
		},
		acceptDiskPath(r, &cobra.Command{
			Use:         "verify DISK",
			Short:       "Read a standby disk and compare it with its recovery point",
			Args:        cobra.ExactArgs(1),
			Example:     "  weir disk verify /srv/standby/web.img",
			Annotations: cli.Properties{Target: cli.NodeFirst}.Annotations(),
			RunE:        func(c *cobra.Command, args []string) error { return verifyDisk(c, r, args[0]) },
		}),
		acceptDiskPath(r, cli.FromCall(r, calls.RepairDisk, nil, func(p *output.Printer, x api.DiskRepair) { showRepairs(p, []api.DiskRepair{x}) }, &cobra.Command{
			Use:         "repair",
			Short:       "Rewrite the blocks that differ from the recovery point, and save their old content",
			Example:     "  weir disk repair /srv/standby/web.img",
			Annotations: cli.Properties{Target: cli.NodeFirst}.Annotations(),
		})),
		acceptDiskPath(r, detachDiskCommand(r)),
		conflictCommand(r),
	)

	return c
}

// acceptDiskPath lets a command whose argument is the ID of a disk also take the disk's path.
func acceptDiskPath(r *cli.Remote, c *cobra.Command) *cobra.Command {
	run := c.RunE
	c.RunE = func(c *cobra.Command, args []string) error {
		if len(args) == 0 {
			return run(c, args)
		}
		var id string
		if err := r.Do(func(d *client.Client) (err error) {
			id, err = lookup.DiskID(c.Context(), d, args[0])
			return err
		}); err != nil {
			return err
		}
		return run(c, []string{id})
	}

	return c
}

func detachDiskCommand(r *cli.Remote) *cobra.Command {
	var in calls.DetachDiskIn
	c := cli.FromCall(r, calls.DetachDisk, &in, nil, &cobra.Command{
		Use:         "detach",
		Short:       "Stop updating a standby disk, which keeps its current recovery point",
		Example:     "  weir disk detach /srv/standby/web.img",
		Annotations: cli.Properties{Target: cli.NodeFirst}.Annotations(),
	})
	c.Flags().BoolVar(&in.Force, "force", false, "detach the disk even if another program may have changed it")

	detach := c.RunE
	c.RunE = func(c *cobra.Command, args []string) error {
		var changed []api.Disk
		_ = r.Do(func(d *client.Client) (err error) { // the detach call below reports any error
			changed, err = workflow.DiskConflicts(c.Context(), d, args[0])
			return err
		})

		if err := detach(c, args); err != nil {
			return err
		}

		for _, x := range changed {
			fmt.Fprintf(c.ErrOrStderr(), "weir: disk %q was in conflict: its content differs from the volume's\n", x.Place)
		}

		return nil
	}

	return c
}

func verifyDisk(c *cobra.Command, r *cli.Remote, id string) error {
	b := output.NewBar(c.ErrOrStderr(), r.JSON)
	var rep api.DiskReport
	err := r.Do(func(d *client.Client) (err error) {
		defer b.Close()
		rep, err = d.VerifyDisk(c.Context(), id, b.Report)
		return err
	})
	if err != nil {
		return err
	}

	err = r.Print(c, rep, func(p *output.Printer) { showDiskReport(p, rep) })
	if !rep.Equal {
		err = errors.Join(err, fmt.Errorf("%w: disk %s differs from its recovery point", api.ErrDiffers, rep.Disk.Place))
	}
	return err
}

func showDiskReport(p *output.Printer, r api.DiskReport) {
	verdict := "equal"
	if !r.Equal {
		verdict = "DIFFERS"
	}
	p.Row("disk "+r.Disk.Place, "point", r.Point.End, verdict, output.Size(r.Checked)+" read", r.Got)
	if r.Got != r.Want {
		p.Line("  the commit has state hash %s", r.Want)
	}
	showRanges(p, r.Differ)
}

func showRanges(p *output.Printer, list []api.Range) {
	const shown = 20
	for i, d := range list {
		if i == shown {
			p.Line("  and %d more ranges", len(list)-shown)
			return
		}
		p.Line("  differs: %d bytes at %d", d.Len, d.Off)
	}
}

func showRepairs(p *output.Printer, list []api.DiskRepair) {
	for _, r := range list {
		showDiskReport(p, r.Found)

		switch {
		case r.After == nil:
			p.Line("  nothing to repair")
			continue
		case r.After.Equal:
			p.Line("  repaired: equal to point %d", r.After.Point.End)
		default:
			p.Line("  STILL DIFFERS after it was written")
			showRanges(p, r.After.Differ)
		}

		if r.Saved != "" {
			p.Line("  the disk's old content is saved in %s on node %s", r.Saved, r.Found.Disk.Node)
		}
	}
}

// conflictCommand returns weir disk conflict, for standby disks that another writer has changed.
func conflictCommand(r *cli.Remote) *cobra.Command {
	c := &cobra.Command{
		Use:   "conflict",
		Short: "Show and resolve changes that another program made to a standby disk",
		Long:  "Weir stops updating a standby disk that another program has changed, until you decide which content to keep.",
		Example: "  weir disk conflict show\n" +
			"  weir disk conflict resolve /srv/standby/web.img --keep ours",
	}

	var keep string
	resolve := &cobra.Command{
		Use:   "resolve DISK --keep ours|theirs",
		Short: "Choose which content a standby disk in conflict keeps",
		Args:  cobra.ExactArgs(1),
		Long: "With --keep ours, Weir reads the whole disk, saves the changed blocks beside its state file, rewrites them from the\n" +
			"recovery point, and resumes updating the disk. With --keep theirs, the disk stays as it is and is detached.",
		Example:     "  weir disk conflict resolve /srv/standby/web.img --keep ours",
		Annotations: cli.Properties{Target: cli.NodeFirst}.Annotations(),
		RunE:        func(c *cobra.Command, args []string) error { return resolveConflict(c, r, args[0], keep) },
	}

	resolve.Flags().StringVar(&keep, "keep", "", "ours: the recovery point; theirs: the disk's current content")

	c.AddCommand(
		acceptDiskPath(r, &cobra.Command{
			Use:         "show [DISK]",
			Short:       "List the standby disks in conflict, with the changed ranges",
			Args:        cobra.MaximumNArgs(1),
			Example:     "  weir disk conflict show",
			Annotations: cli.Properties{Target: cli.EachCluster}.Annotations(),
			RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) ([]api.Disk, error) {
				return workflow.DiskConflicts(c.Context(), d, strings.Join(args, ""))
			}, showConflicts),
		}),
		acceptDiskPath(r, resolve),
	)

	return c
}

func showConflicts(p *output.Printer, list []api.Disk) {
	if len(list) == 0 {
		p.Line("no disk is in conflict")
		return
	}
	render.Disks(p, list)
	for _, d := range list {
		p.Line("%s: %s", d.Place, d.WayOut())
	}
}

func resolveConflict(c *cobra.Command, r *cli.Remote, id, keep string) error {
	if keep != workflow.KeepOurs && keep != workflow.KeepTheirs {
		return fmt.Errorf("%w: --keep is %q, want ours or theirs", api.ErrInvalid, cmp.Or(keep, "missing"))
	}

	b := output.NewBar(c.ErrOrStderr(), r.JSON)
	var done workflow.Resolution
	err := r.Do(func(d *client.Client) (err error) {
		defer b.Close()
		done, err = workflow.ResolveConflict(c.Context(), d, id, keep, b.Report)
		return err
	})
	if err != nil {
		return err
	}
	return r.Print(c, done, func(p *output.Printer) { showResolved(p, done) })
}

func showResolved(p *output.Printer, x workflow.Resolution) {
	if x.Repair != nil {
		showRepairs(p, []api.DiskRepair{*x.Repair})
		return
	}
	p.Line("disk %s keeps its content, and is detached from volume %s", x.Disk.Place, x.Disk.Volume)
	p.Line("to use it as a standby disk again, saving the blocks that are replaced: %s", x.Disk.AddAgain())
}
