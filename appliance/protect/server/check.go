package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/machinedef"
	"github.com/weirstor/weir/appliance/protect/server/host"
	"github.com/weirstor/weir/appliance/protect/server/tracker"
)

// Report is the result of a check of the server.
type Report struct {
	Kernel   string       `json:"kernel"`
	Tracking bool         `json:"tracking"`  // the kernel can track writes
	SelfTest []string     `json:"self_test"` // the file systems in which a test write was marked
	Firmware api.Firmware `json:"firmware"`
	Bus      api.DiskBus  `json:"bus,omitempty"` // for the disks of the copy
	Prepared bool         `json:"prepared,omitempty"`
	Disks    []DiskReport `json:"disks"`
	Warnings []string     `json:"warnings"`

	selection selection
}

// DiskReport describes one disk of the server.
type DiskReport struct {
	Device    string   `json:"device"`
	Size      int64    `json:"size"`
	Mounts    []string `json:"mounts"`
	Protected bool     `json:"protected"`
	Reason    string   `json:"reason,omitempty"` // why it is not
}

func requireRoot() error {
	if os.Geteuid() != 0 {
		return api.Advise(fmt.Errorf("%w: only root can track and read the disks", api.ErrForbidden), "run the command with sudo")
	}
	return nil
}

// Check reports whether the disks at the given paths, or else the default ones, can be protected.
// It tests the tracking, and leaves nothing behind. With an error, the report holds what was found
// until then.
func Check(ctx context.Context, paths []string) (Report, error) {
	if err := requireRoot(); err != nil {
		return Report{}, err
	}

	h := host.Host{}
	before, err := previous(h)
	if err != nil {
		return Report{}, err
	}

	inv, err := inspect(h)
	if err != nil {
		return Report{}, err
	}

	r, disks, err := inv.report(ctx, h, paths, before.selection)
	if err != nil {
		return r, err
	}

	t, tested, err := attach(h, disks, inv.mounts)
	if errors.Is(err, tracker.ErrUnsupported) {
		for i := range r.Disks {
			r.Disks[i].Protected = false
		}
		return r, api.Advise(fmt.Errorf("%w: %w", host.ErrUnsupported, err), "install a kernel as new as that of Debian 12, Ubuntu 22.04 or RHEL 9; or %s", alternative)
	} else if err != nil {
		return r, err
	}

	t.Close()
	r.Tracking, r.SelfTest = true, tested
	if len(tested) == 0 {
		r.Warnings = append(r.Warnings, "The tracking could not be tested, because no writable file system is mounted from these disks.")
	}
	return r, tracker.CheckPinDir(pinDir)
}

// report is the part of Check that only reads files.
func (inv inventory) report(ctx context.Context, h host.Host, paths []string, before selection) (Report, []host.Disk, error) {
	r := Report{Kernel: tracker.Release(), Firmware: h.Hardware().Firmware}
	var err error
	r.selection, err = inv.choose(h, paths, before)
	for _, d := range inv.disks {
		line := DiskReport{Device: d.Device, Size: d.Size}
		_, line.Protected = refOf(r.selection.Disks, d)

		switch {
		case d.Refusal != "":
			line.Reason = d.Refusal
		case line.Protected || err != nil && d.Caution == "":
		case r.selection.Named:
			line.Reason = "it is not named with --disk"
		default:
			line.Reason = d.Caution + "; name it with --disk to protect it"
		}

		for _, m := range inv.mounts {
			if slices.Contains(m.Disks, d.Device) {
				line.Mounts = append(line.Mounts, m.Path)
			}
		}

		r.Disks = append(r.Disks, line)
	}

	if err != nil {
		return r, nil, err
	}

	disks, err := inv.find(r.selection)
	if err == nil {
		err = inv.checkWhole(h, "NAME", disks)
	}
	if err != nil {
		return r, nil, err
	}

	r.Warnings = append(inv.uncopied(r.selection), inv.gaps(disks)...)
	if !tracker.NestingVerified(r.Kernel) {
		r.Warnings = append(r.Warnings, "This kernel is newer than those that Weir has verified. Whenever it may have skipped the tracking of a write, "+
			"the agent reads all disks again, which can delay the recovery points of a busy server.")
	}

	plan := inv.planCopy(ctx, h, disks, new(listings))
	r.Bus, r.Prepared, r.Warnings = cmp.Or(plan.bus, api.BusVirtio), plan.preparation.Installed, append(r.Warnings, plan.warnings...)
	if r.Firmware == api.FirmwareUEFISecure {
		r.Warnings = append(r.Warnings, machinedef.SecureBootWarning)
	}
	return r, disks, nil
}
