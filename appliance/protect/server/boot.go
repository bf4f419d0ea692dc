package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/machinedef"
	"github.com/weirstor/weir/appliance/protect/server/host"
	"github.com/weirstor/weir/appliance/protect/server/prepare"
)

// listings keeps the content of the server's initramfs images until they change.
type listings struct {
	stamp  string
	images []host.Listing
	err    error
	retry  time.Time // after an error
}

func (l *listings) read(ctx context.Context, h host.Host) ([]host.Listing, error) {
	images, stamp := h.Images(), ""
	if len(images) == 0 {
		return nil, errors.New("it is not in /boot")
	}

	for _, image := range images {
		if info, err := os.Stat(h.Path(image.Path)); err == nil {
			stamp += fmt.Sprintln(image.Path, info.Size(), info.ModTime())
		}
	}

	if stamp == l.stamp && (l.err == nil || time.Now().Before(l.retry)) {
		return l.images, l.err
	}

	*l = listings{stamp: stamp, retry: time.Now().Add(10 * time.Minute)}

	for _, image := range images {
		listing, err := h.List(ctx, image)
		if err != nil {
			l.images, l.err = nil, err
			break
		}
		l.images = append(l.images, listing)
	}

	return l.images, l.err
}

// copyPlan says how a copy of the server boots.
type copyPlan struct {
	bus         api.DiskBus // empty if none is known to work
	preparation prepare.State
	warnings    []string // the most serious first, because the report of a drill shortens them
	unbootable  bool     // for the reason in the first warning
}

const prepareAdvice = "To let the copy boot and keep its addresses, run this on the server:\n  weir protect server --prepare"

// planCopy chooses the bus for the copies of disks, and finds what may keep the copy from booting
// or from reaching its network.
func (inv inventory) planCopy(ctx context.Context, h host.Host, disks []host.Disk, cache *listings) copyPlan {
	p, boot := copyPlan{preparation: prepare.Inspect(h, inv.disks)}, host.BootDisk(inv.mounts)
	switch {
	case !slices.Contains(copyOrder(disks), boot):
		p.warnings = []string{"The boot disk is not among the protected disks, so the copy cannot boot."}
		p.unbootable = true
		return p
	case runtime.GOARCH != "amd64":
		p.warnings = []string{"Weir defines virtual machines only for x86-64. To boot the copy, you must define its machine yourself."}
		p.unbootable = true
		return p
	}

	images, err := cache.read(ctx, h)
	for _, bus := range []api.DiskBus{api.BusVirtio, api.BusSCSI, api.BusSATA} {
		if err != nil && h.KnownToSupport(bus, boot) || err == nil && !slices.ContainsFunc(images, func(l host.Listing) bool { return !l.Supports(bus) }) {
			p.bus = bus
			break
		}
	}

	var curable, others []string // by --prepare, and otherwise
	switch {
	case p.bus == "" && err != nil:
		others = append(others, fmt.Sprintf("The copy boots only if the initramfs has the drivers virtio_pci and virtio_blk, but %v.", err))
	case p.bus == "":
		curable = append(curable, "The initramfs has no driver for virtio or SATA disks, so the copy cannot find its root file system.")
		p.unbootable = true
	case p.preparation.Installed && slices.ContainsFunc(images, func(l host.Listing) bool { return !prepare.Suffices(h, l) }):
		curable = append(curable, "The initramfs lacks the drivers or the rules with which the copy keeps the names of its disks.")
	}

	if names := p.nameWarnings(h, disks); p.preparation.Installed {
		others = append(others, names...)
	} else {
		curable = append(curable, names...)
	}

	if len(curable) > 0 {
		curable[len(curable)-1] += " " + prepareAdvice
	}

	p.warnings = slices.Concat(curable, others, diskLimitWarnings(disks), h.BootWarnings())
	return p
}

// diskLimitWarnings names the disks that are copied, but that do not fit into the machine's
// definition.
func diskLimitWarnings(disks []host.Disk) []string {
	if len(disks) <= machinedef.DisksMax {
		return nil
	}
	var devices []string
	for _, d := range disks[machinedef.DisksMax:] {
		devices = append(devices, d.Device)
	}
	return []string{fmt.Sprintf("A drill or a failover attaches only %d of the %d protected disks. You must attach the copies of these disks yourself: %s.",
		machinedef.DisksMax, len(disks), strings.Join(devices, ", "))}
}

// nameWarnings describes the first name of a disk, and the first of an interface, that the server
// uses and the copy may lack.
func (p copyPlan) nameWarnings(h host.Host, disks []host.Disk) (warnings []string) {
	warn := func(m host.Mention, kind, remedy string) {
		text := fmt.Sprintf("%s names %s%s, which may have another name in the copy.", strings.Replace(m.File, "/proc/cmdline", "The kernel command line", 1), kind, m.Name)
		if p.preparation.Installed {
			text += " " + remedy
		}
		warnings = append(warnings, text)
	}

	order, cards := copyOrder(disks), h.Cards()
	for _, m := range h.DiskMentions() {
		at := host.Position(filepath.Base(m.Name))
		inPlace := at >= 0 && at < len(order) && host.Position(order[at]) == at && p.bus == api.BusVirtio
		if !inPlace && !p.preparation.Links(m.Name, order) {
			warn(m, "", "Check that this disk is protected, and use UUID= instead; blkid lists the UUIDs.")
			break
		}
	}

	for _, m := range h.CardMentions() {
		at := host.Position(m.Name)
		inPlace := at >= 0 && at < len(cards) && cards[at].Name == m.Name
		if (!inPlace || !h.KeepsKernelNames()) && !p.preparation.Names(m.Name) {
			warn(m, "the interface ", "Match the interface by its MAC address, which the copy keeps.")
			break
		}
	}

	if h.HasLVMDevicesFile() && !p.preparation.Installed {
		warnings = append(warnings, host.LVMDevicesFile+" binds LVM to the server's disks, so the copy may find no volume group.")
	}
	return warnings
}

// copyOrder returns the kernel's names of the disks that a copy has, in the copy's order.
func copyOrder(disks []host.Disk) []string {
	var devices []string
	for _, d := range disks[:min(len(disks), machinedef.DisksMax)] {
		devices = append(devices, d.Device)
	}
	return host.Arrange(devices)
}

// definition returns the server as a virtual machine.
func (inv inventory) definition(h host.Host, in installation, disks []host.Disk, plan copyPlan) api.MachineDefinition {
	def := h.Hardware()
	def.Warnings = machinedef.LimitWarnings(plan.warnings)
	def.Unbootable = plan.unbootable

	for _, device := range copyOrder(disks) {
		i := slices.IndexFunc(disks, func(d host.Disk) bool { return d.Device == device })
		disk := api.MachineDisk{
			Volume:    api.MachineVolume(in.Machine, in.Disks[i].Name),
			Bus:       cmp.Or(plan.bus, in.Bus),
			BlockSize: disks[i].BlockSize,
			Serial:    plan.preparation.Serial(device),
		}

		if disk.BlockSize != 512 && disk.Bus == api.BusSATA {
			disk.Bus = api.BusSCSI
		}
		if device == host.BootDisk(inv.mounts) {
			disk.Boot = 1
		}

		def.Disks = append(def.Disks, disk)
	}

	return machinedef.WithoutSecureBoot(def)
}
