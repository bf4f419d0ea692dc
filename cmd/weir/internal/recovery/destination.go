package recovery

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/workflow"
	"github.com/weirstor/weir/appliance/machine/hostconfig"
	"github.com/weirstor/weir/appliance/machine/machinedef"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
)

// destination is the disks of a migration, a failover or a clone, with the hardware that belongs to
// their content.
type destination struct {
	disks      map[string]hostconfig.Disk // by volume
	definition api.MachineDefinition
	notes      []string
}

// find returns the destination that the command line names.
func (o *domainOptions) find(c *cobra.Command, d *client.Client, args []string) (to destination, err error) {
	var m api.Migration
	var request api.MachineRequest
	switch {
	case o.failover != "":
		m, request, err = ofFailover(c.Context(), d, o.failover)
	case o.clone != "":
		m, request, err = ofClone(c.Context(), d, o.clone)
	default:
		if request.Group, err = lookup.Group(c, d, args); err == nil {
			m, err = d.Migration(c.Context(), request.Group)
		}
	}

	if err != nil {
		return to, err
	}
	if to.disks = hostconfig.DestinationDisks(m); len(to.disks) == 0 {
		return to, api.Advise(fmt.Errorf("%w: the migration has no disks yet", api.ErrConflict), "an instant cutover has them once it is served")
	}

	machine, err := readMachine(c.Context(), d, request)
	if err != nil {
		return to, err
	}

	var notes []string
	to.definition, notes = machinedef.Fit(machine.Definition, volumesOf(m, to.disks))
	to.notes = append(machine.Notes, notes...)

	if to.definition.UEFICode.Volume != "" {
		to.notes = append(to.notes, "only a recovery plan installs the machine's own firmware, so "+machinedef.UseHostFirmware(&to.definition))
	}

	if to.definition.TPM.Model != "" {
		to.definition.TPM = api.MachineTPM{}
		to.notes = append(to.notes, "only a recovery plan installs the machine's TPM, so an encrypted disk may ask for its recovery key")
	}

	for _, disk := range to.definition.Disks {
		if disk.BlockSize == 0 { // a guest that gets another size than its volume had finds no partitions
			to.notes = append(to.notes, fmt.Sprintf("the block size of volume %q is unknown, so its disk gets 512 bytes", disk.Volume))
		}
	}

	return to, nil
}

func machineAt(group string, p api.Point) api.MachineRequest {
	return api.MachineRequest{Group: group, Point: fmt.Sprint(p.End), Digest: p.Digest}
}

func ofFailover(ctx context.Context, d *client.Client, name string) (api.Migration, api.MachineRequest, error) {
	f, err := workflow.FinishedFailover(ctx, d, lookup.RecordedMachine(ctx, d, name))
	return f.Destination(), machineAt(f.ID, f.Point), err
}

func ofClone(ctx context.Context, d *client.Client, name string) (m api.Migration, request api.MachineRequest, err error) {
	if m, err = workflow.CloneDestination(ctx, d, name); err != nil {
		return m, request, err
	}
	list, err := d.Clones(ctx)
	for _, c := range list {
		if c.Name == name {
			request = machineAt(c.GroupID, c.Point)
		}
	}
	return m, request, err
}

// readMachine returns a valid machine. Disks can outlive their recovery point and their group. They
// must be usable even then, so it falls back to the group's newest definition, and then to defaults.
func readMachine(ctx context.Context, d *client.Client, request api.MachineRequest) (m api.Machine, err error) {
	if err = api.ErrNotFound; request.Group != "" {
		m, err = d.Machine(ctx, request)
	}

	if errors.Is(err, api.ErrNotFound) && request.Group != "" && request.Point != "" {
		m, err = d.Machine(ctx, api.MachineRequest{Group: request.Group})
		m.Notes = append(m.Notes, fmt.Sprintf("recovery point %s no longer exists, so this is the hardware that the group has now", request.Point))
	}

	if errors.Is(err, api.ErrNotFound) {
		return api.Machine{Definition: machinedef.Default(api.FirmwareBIOS), Notes: []string{"the daemon has no definition of this machine, so it gets BIOS and default hardware"}}, nil
	}
	if err != nil {
		return m, err
	}
	return m, machinedef.Validate(m.Definition)
}

// volumesOf lists the volumes that have a disk, those of standby disks first and in their order.
// The daemon has already checked the size of the UEFI variables, and Fit needs no other size.
func volumesOf(m api.Migration, disks map[string]hostconfig.Disk) (volumes []machinedef.Volume) {
	var names []string
	for _, d := range m.Disks {
		names = append(names, d.Volume)
	}
	for _, name := range slices.Concat(names, slices.Sorted(maps.Keys(disks))) { // Fit attaches a repeated volume once
		volumes = append(volumes, machinedef.Volume{Name: name, Size: machinedef.VariablesBytes})
	}
	return volumes
}
