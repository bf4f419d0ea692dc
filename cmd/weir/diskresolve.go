package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
)

// What --keep of weir disk conflict resolve takes.
const (
	keepOurs   = "ours"
	keepTheirs = "theirs"
)

// conflictCommand is the operator's way out when somebody else has changed a disk.
func conflictCommand(r *remote) *cobra.Command {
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
			RunE: calling(r, func(c *cobra.Command, d *client.Client, args []string) ([]api.Disk, error) {
				return conflicts(c.Context(), d, strings.Join(args, ""))
			}, showConflicts)},
		resolve,
	)
	return c
}

// conflicts lists the disks in conflict; with an ID that one, and api.ErrConflict if it is in none.
func conflicts(ctx context.Context, d *client.Client, id string) ([]api.Disk, error) {
	all, err := d.Disks(ctx)
	if err != nil {
		return nil, err
	}
	var out []api.Disk
	for _, x := range all {
		switch {
		case id != "" && x.ID != id:
		case x.State == api.DiskConflict:
			out = append(out, x)
		case id != "":
			return nil, fmt.Errorf("%w: disk %s is not in conflict, it is %s", api.ErrConflict, x.Place, x.State)
		}
	}
	if id != "" && len(out) == 0 {
		return nil, fmt.Errorf("%w: disk %q", api.ErrNotFound, id)
	}
	return out, nil
}

func showConflicts(p *printer, list []api.Disk) {
	if len(list) == 0 {
		p.line("no disk is in conflict")
		return
	}
	showDisks(p, list)
	for _, d := range list {
		p.line("%s: %s", d.Place, d.WayOut())
	}
}

// resolved is what weir disk conflict resolve has done.
type resolved struct {
	Disk   api.Disk        `json:"disk"`
	Keep   string          `json:"keep"`
	Repair *api.DiskRepair `json:"repair,omitempty"`
}

func resolveConflict(c *cobra.Command, r *remote, id, keep string) error {
	if keep != keepOurs && keep != keepTheirs {
		return fmt.Errorf("%w: --keep is %q, want ours or theirs", api.ErrInvalid, cmp.Or(keep, "missing"))
	}
	b := newBar(c.ErrOrStderr(), r.json)
	done := resolved{Keep: keep}
	err := r.do(func(d *client.Client) error {
		defer b.close()
		list, err := conflicts(c.Context(), d, id)
		if err != nil {
			return err
		}
		done.Disk = list[0]
		if keep == keepTheirs {
			return d.ForceDetachDisk(c.Context(), id)
		}
		if done.Disk.Point == (api.Point{}) {
			return api.Advise(fmt.Errorf("%w: disk %s shows no point that could be written to it again", api.ErrConflict, done.Disk.Place),
				"%s", done.Disk.WayOut())
		}
		rep, err := d.RepairDisk(c.Context(), id, b.report)
		done.Repair = &rep
		return err
	})
	if err != nil {
		return err
	}
	return r.print(c, done, func(p *printer) { showResolved(p, done) })
}

func showResolved(p *printer, x resolved) {
	if x.Repair != nil {
		showRepairs(p, []api.DiskRepair{*x.Repair})
		return
	}
	p.line("disk %s stays as it is and follows volume %s no more", x.Disk.Place, x.Disk.Volume)
	p.line("to let it follow again, saving what is replaced: %s", x.Disk.AddAgain())
}
