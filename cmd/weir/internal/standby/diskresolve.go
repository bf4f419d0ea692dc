package standby

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/workflow"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
)

// conflictCommand is the operator's way out when somebody else has changed a disk.
func conflictCommand(r *cli.Remote) *cobra.Command {
	c := &cobra.Command{
		Use: "conflict", Short: "Disks that somebody else has changed: what was changed, and the way out",
		Long: "A disk that somebody else has changed is left alone until an operator decides whose content stays.",
	}
	var keep string
	resolve := &cobra.Command{
		Use: "resolve DISK --keep ours|theirs", Short: "Decide whose content of a disk in conflict stays", Args: cobra.ExactArgs(1),
		Long: "--keep ours reads the whole disk, saves what differs from the point that it shows beside its sidecar, writes the point\n" +
			"there again, and the disk follows on. --keep theirs leaves the disk as it is; it follows no more.",
		RunE: func(c *cobra.Command, args []string) error { return resolveConflict(c, r, args[0], keep) },
	}
	resolve.Flags().StringVar(&keep, "keep", "", "ours: the point that the disk should show; theirs: what the disk has now")
	c.AddCommand(
		&cobra.Command{Use: "show [DISK]", Short: "List disks in conflict, with the ranges that were changed", Args: cobra.MaximumNArgs(1),
			RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) ([]api.Disk, error) {
				return workflow.DiskConflicts(c.Context(), d, strings.Join(args, ""))
			}, showConflicts)},
		resolve,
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
	p.Line("disk %s stays as it is and follows volume %s no more", x.Disk.Place, x.Disk.Volume)
	p.Line("to let it follow again, saving what is replaced: %s", x.Disk.AddAgain())
}
