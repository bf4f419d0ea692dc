package standby

import (
	"errors"
	"fmt"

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

func DiskCommand() *cobra.Command {
	r := &cli.Remote{}
	c := &cobra.Command{Use: "disk", Short: "Disks that follow volumes: add, list, verify, detach, conflict"}
	r.AddFlags(c)
	var in api.DiskAdd
	add := &cobra.Command{
		Use: "add VOLUME KIND PLACE", Short: "Let a disk follow a volume; kinds raw, block, nbd", Args: cobra.ExactArgs(3),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.Disk, error) {
			volume, err := lookup.VolumeID(c.Context(), d, args[0])
			if err != nil {
				return api.Disk{}, err
			}
			in.Volume, in.Kind, in.Place = volume, args[1], args[2]
			return d.AddDisk(c.Context(), in)
		}, func(p *output.Printer, d api.Disk) { render.Disks(p, []api.Disk{d}) }),
	}
	add.Flags().StringVar(&in.Node, "node", "", "provider `NODE` that writes the disk (default: the one that answers)")
	add.Flags().StringVar(&in.Policy, "policy", "", "for a disk that does not have what it should: `refuse|resync|overwrite` (default: refuse)")
	c.AddCommand(add,
		&cobra.Command{Use: "list", Short: "List disks", Args: cobra.NoArgs,
			RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, _ []string) ([]api.Disk, error) {
				return d.Disks(c.Context())
			}, render.Disks)},
		&cobra.Command{Use: "verify DISK", Short: "Read a whole disk and compare it with the point that it shows", Args: cobra.ExactArgs(1),
			RunE: func(c *cobra.Command, args []string) error { return verifyDisk(c, r, args[0]) }},
		cli.FromCall(r, calls.RepairDisk, nil, func(p *output.Printer, x api.DiskRepair) { showRepairs(p, []api.DiskRepair{x}) }, &cobra.Command{Use: "repair", Short: "Write what differs from the point that a disk shows; what it had there is saved"}),
		detachDiskCommand(r),
		conflictCommand(r),
	)
	return c
}

func detachDiskCommand(r *cli.Remote) *cobra.Command {
	var in calls.DetachDiskIn
	c := cli.FromCall(r, calls.DetachDisk, &in, nil, &cobra.Command{Use: "detach", Short: "Stop following; the disk keeps the point that it shows"})
	c.Flags().BoolVar(&in.Force, "force", false, "even though others may have changed what the disk has")
	detach := c.RunE
	c.RunE = func(c *cobra.Command, args []string) error {
		var changed []api.Disk
		_ = r.Do(func(d *client.Client) (err error) { // what keeps this from being known, the detach tells
			changed, err = workflow.DiskConflicts(c.Context(), d, args[0])
			return err
		})
		if err := detach(c, args); err != nil {
			return err
		}
		for _, x := range changed {
			fmt.Fprintf(c.ErrOrStderr(), "weir: disk %q was in conflict: it does not hold what the volume had\n", x.Place)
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
		err = errors.Join(err, fmt.Errorf("%w: disk %s does not have its point", api.ErrDiffers, rep.Disk.Place))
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
