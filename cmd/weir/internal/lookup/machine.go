package lookup

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
)

// machineGroup returns the group of the protected machine with the given name, unless a volume has
// that name.
func machineGroup(st api.Status, name string) (api.Group, bool) {
	g, err := st.Group(name)
	isVolume := slices.ContainsFunc(st.Volumes, func(v api.Volume) bool { return v.Name == name })
	return g, err == nil && !isVolume && (g.RoundSeconds > 0 || g.Protection != nil) && len(g.Volumes) > 0
}

// Machine returns the name under which a gateway protects a machine, which may be given by the name
// of its VM. It returns any other name unchanged.
func Machine(ctx context.Context, d *client.Client, name string) string {
	st, _ := d.Status(ctx) // the caller's next request reports a failure
	return protectedName(st, name)
}

// RecordedMachine is like Machine, but returns the machine's name in the cluster.
func RecordedMachine(ctx context.Context, d *client.Client, name string) string {
	st, _ := d.Status(ctx) // as in Machine
	if g, err := st.Group(name); err == nil && !g.Called(name) {
		return g.Machine
	}
	return name
}

func protectedName(st api.Status, name string) string {
	if g, err := st.Group(name); err == nil {
		return g.Name
	}
	return name
}

// MachineToChange is like Machine, but refuses the name of a machine whose VM has passed that name
// to another VM.
func MachineToChange(ctx context.Context, d *client.Client, name string) (string, error) {
	st, _ := d.Status(ctx) // as in Machine
	g, _ := st.Group(name)
	for _, other := range st.Groups {
		if g.VMName != "" && g.VMName != name && other.VMName == name && other.FreeAt.IsZero() {
			return "", api.Advise(fmt.Errorf("%w: %q is ambiguous, because VMs were renamed", api.ErrConflict, name),
				"write %s for the VM that is called %s today, or %s for the VM that is called %s today", other.ID, name, g.ID, g.VMName)
		}
	}
	return protectedName(st, name), nil
}

// BootDisk replaces the machine in MACHINE or MACHINE@POINT by its boot disk, as GROUP/VOLUME. It
// also returns the machine's other volumes. Any other text is returned unchanged.
func BootDisk(ctx context.Context, d *client.Client, s string) (_ string, others []string) {
	name, _, _ := strings.Cut(s, "@")
	st, _ := d.Status(ctx) // the caller's next request reports a failure
	g, ok := machineGroup(st, name)
	if !ok {
		return s, nil
	}

	boot, position := slices.Min(g.Volumes), math.MaxInt
	if len(g.Volumes) > 1 {
		m, _ := d.Machine(ctx, api.MachineRequest{Group: g.ID}) // without a definition, the first name is the best guess
		for i, disk := range m.Definition.Disks {
			if disk.Boot > 0 && disk.Boot < position {
				boot, position = disk.Volume, disk.Boot
			} else if i == 0 {
				boot = disk.Volume
			}
		}
	}

	return st.NameOf(g) + "/" + boot + s[len(name):], slices.DeleteFunc(g.Volumes, func(v string) bool { return v == boot })
}
