package restore

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/transfer/export"
	"github.com/weirstor/weir/target/shell"
)

// identifyDevices notes in the plan what each device holds. It refuses a device that holds a disk
// of the server which is not restored, because neither the restore nor its undo would bring that
// disk back.
func identifyDevices(ctx context.Context, d *client.Client, group, point string, devices []*export.Disk, plan *api.MachineRestored) error {
	var volumes, ids []string
	for _, disk := range plan.Disks {
		volume := api.MachineVolume(plan.Machine, disk.Name)
		id, err := export.IdentifyPoint(ctx, d, group, point, volume, disk.Size)
		if err != nil {
			plan.Notes = append(plan.Notes, fmt.Sprintf("disk %s cannot be recognized on a device, because its start cannot be read from the point: %v", disk.Name, err))
		}
		volumes, ids = append(volumes, volume), append(ids, id)
	}

	for _, device := range devices {
		own := slices.Index(volumes, device.Volume)
		disk := plan.Disks[own]
		id, summary, err := device.Identify()
		var holds string
		switch other := slices.Index(ids, id); {
		case err != nil:
			holds = fmt.Sprintf("data that cannot be read (%v)", err)
		case summary == "":
			holds = "no partition table or file system"
		case id == "" || other < 0:
			holds = fmt.Sprintf("data that is not in the point (%s); check that it is the right device", summary)
		case id == ids[own]:
			holds = fmt.Sprintf("this server's disk %s (%s)", disk.Name, summary)
		case plan.Disks[other].Image != "":
			holds = fmt.Sprintf("this server's disk %s (%s), and not %s; check that it is the right device", plan.Disks[other].Name, summary, disk.Name)
		default:
			return api.WithAdvice(fmt.Errorf("%w: %s holds this server's disk %s (%s), and not %s; nothing was changed", api.ErrConflict, disk.Image, plan.Disks[other].Name, summary, disk.Name),
				api.Step("Name another device. If its data is not needed, erase it, and try again", shell.Join("wipefs", "--all", "--force", disk.Image)))
		}

		plan.Notes = append(plan.Notes, disk.Image+" holds "+holds)
		if device.Size > disk.Size && strings.HasPrefix(ids[own], "gpt:") {
			plan.Notes = append(plan.Notes, api.Step("after the restore, move the backup partition table to the end of the larger device with",
				shell.Join("sfdisk", "--relocate", "gpt-bak-std", disk.Image)))
		}
	}

	return nil
}
