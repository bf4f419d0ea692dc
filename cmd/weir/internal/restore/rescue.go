package restore

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/transfer/export"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

// rescue writes the disks of a server to devices of this computer.
func (r *command) rescue(c *cobra.Command, d *client.Client, in calls.RestoreMachineIn, point api.Snapshot, plan api.MachineRestored) (api.MachineRestored, error) {
	ctx := c.Context()
	label := point.Point.ExactLabel()

	disks, err := r.openDisks(ctx, d, in.Body, &plan)
	for _, disk := range disks {
		defer disk.Close()
	}

	if err == nil {
		err = identifyDevices(ctx, d, point.GroupID, label, disks, &plan)
	}
	if err == nil {
		err = checkWhole(ctx, d, point.GroupID, label, &plan)
	}

	if err == nil && len(plan.Lost) > 0 && !r.request.Salvage {
		err = api.Advise(fmt.Errorf("%w: the point has no good copy of %s; nothing was changed", api.ErrDiffers, plan.Lost.Text()),
			"choose another point, or accept zeroes in these places with --salvage")
	}

	if err == nil {
		err = r.confirm(c, plan)
	}
	if err != nil || r.request.DryRun {
		return plan, err
	}
	if err := r.checkStillLatest(ctx, d, point, plan); err != nil {
		return plan, err
	}

	bar := output.NewBar(c.ErrOrStderr(), r.remote.JSON)
	defer bar.Close()

	out, err := client.Follow(ctx, d, calls.RestoreMachine, in, bar.Report)
	if err != nil {
		return out, err
	}

	out.Disks = plan.Disks
	out.Written, out.Lost, err = export.Overwrite(ctx, d, point.GroupID, label, disks, r.request.Salvage, bar.Report)
	if err != nil {
		return out, api.Advise(err, "the disks are half-written, and have no partition tables until a restore is complete. To finish it, repeat the command; "+
			"if the point has lost blocks, add --salvage")
	}

	return out, nil
}

// checkStillLatest refuses the return of a server if the last round of its copy has arrived after
// --at latest was resolved.
func (r *command) checkStillLatest(ctx context.Context, d *client.Client, point api.Snapshot, plan api.MachineRestored) error {
	if plan.AdoptedFrom == "" || r.at != api.LatestPoint {
		return nil
	}
	latest, err := lookup.SnapshotOrLatest(ctx, d, plan.Machine, r.at)
	if err == nil && latest.Point.Digest != point.Point.Digest {
		return api.Advise(fmt.Errorf("%w: a newer point of machine %s has just arrived; nothing was changed", api.ErrConflict, plan.Machine),
			"repeat the command")
	}
	return err
}

// openDisks opens the devices of the flag --disk, and limits the plan to them. It returns the open
// ones even with an error.
func (r *command) openDisks(ctx context.Context, d *client.Client, in api.MachineRestore, plan *api.MachineRestored) (disks []*export.Disk, _ error) {
	hardware, err := client.Do(ctx, d, calls.GetMachine, api.MachineRequest{
		Group:  plan.Machine,
		Point:  in.Point,
		Digest: in.Digest,
	})
	if err != nil {
		return nil, err
	}

	for _, title := range hardware.Incomplete {
		plan.Notes = append(plan.Notes, "the point has only a part of "+title+", which will be unusable; an earlier point may be complete")
	}

	var names []string
	for i, disk := range plan.Disks {
		names, plan.Disks[i].Action = append(names, disk.Name), api.RestoreKeep
	}

	for _, flag := range r.disks {
		name, path, _ := strings.Cut(flag, "=")
		i, volume, sector := slices.Index(names, name), api.MachineVolume(plan.Machine, name), 512
		if i < 0 || path == "" || plan.Disks[i].Image != "" {
			return disks, fmt.Errorf("%w: --disk %q: give NAME=DEVICE, at most once for each of the point's disks: %s", exit.ErrUsage, flag, strings.Join(names, ", "))
		}

		for _, x := range hardware.Definition.Disks {
			if x.Volume == volume {
				sector = x.BlockSize
			}
		}

		disk, err := export.OpenDisk(path, volume, plan.Disks[i].Size, sector)
		if err != nil {
			return disks, err
		}

		disks, plan.Disks[i].Image, plan.Disks[i].Action = append(disks, disk), path, api.RestoreOverwrite
		if disk.Size != plan.Disks[i].Size {
			plan.Notes = append(plan.Notes, fmt.Sprintf("%s has %s, and disk %s had only %s; check that it is the right device", path, output.Size(disk.Size), name, output.Size(plan.Disks[i].Size)))
		}
	}

	plan.Lost = slices.DeleteFunc(plan.Lost, func(x api.VolumeRange) bool {
		return !slices.ContainsFunc(disks, func(d *export.Disk) bool { return d.Volume == x.Volume })
	})

	return disks, nil
}
