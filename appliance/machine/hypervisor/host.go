package hypervisor

import (
	"context"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/digitalocean/go-libvirt"
	"golang.org/x/sys/unix"
	"libvirt.org/go/libvirtxml"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/platform"
	"github.com/weirstor/weir/appliance/machine/virt"
)

// Host is what a hypervisor offers to new machines.
type Host struct {
	KVM      bool
	TPM      bool // it can emulate one
	Firmware []api.Firmware
	// AvailableMemory is in bytes, and includes the page cache and that of ZFS.
	AvailableMemory int64
	// VariablesOnlyInFiles is set for libvirt before 8.5, which cannot read UEFI variables from a
	// device or over NBD.
	VariablesOnlyInFiles bool
}

func offers(enums []libvirtxml.DomainCapsEnum, name, value string) bool {
	return slices.ContainsFunc(enums, func(e libvirtxml.DomainCapsEnum) bool { return e.Name == name && slices.Contains(e.Values, value) })
}

// Host asks the hypervisor what it offers.
func (h *Hypervisor) Host(ctx context.Context) (host Host, err error) {
	err = h.do(ctx, func(l *libvirt.Libvirt) error {
		// Without a virtualization type, libvirt chooses KVM if it is available.
		text, err := l.ConnectGetDomainCapabilities(nil, libvirt.OptString{"x86_64"}, libvirt.OptString{"q35"}, nil, 0)
		if err != nil {
			return err
		}

		var c libvirtxml.DomainCaps
		if err := c.Unmarshal(text); err != nil {
			return fmt.Errorf("reading libvirt's domain capabilities: %w", err)
		}

		host.KVM, host.Firmware = c.Domain == "kvm", []api.Firmware{api.FirmwareBIOS}
		if c.OS != nil && offers(c.OS.Enums, "firmware", "efi") {
			host.Firmware = append(host.Firmware, api.FirmwareUEFI)
			if c.OS.Loader != nil && offers(c.OS.Loader.Enums, "secure", "yes") {
				host.Firmware = append(host.Firmware, api.FirmwareUEFISecure)
			}
		}

		host.TPM = platform.EmulatesTPM(l)
		version, err := l.ConnectGetLibVersion()
		if err != nil {
			return err
		}

		host.VariablesOnlyInFiles = version < 8_005_000
		host.AvailableMemory, err = availableMemory(l)
		return err
	})
	return host, err
}

func availableMemory(l *libvirt.Libvirt) (bytes int64, err error) {
	const allCells = -1
	_, count, err := l.NodeGetMemoryStats(0, allCells, 0)
	if err != nil {
		return 0, err
	}

	stats, _, err := l.NodeGetMemoryStats(count, allCells, 0)
	for _, s := range stats {
		if s.Field == "free" || s.Field == "buffers" || s.Field == "cached" {
			bytes += int64(s.Value) << 10
		}
	}

	arc, _ := os.ReadFile(arcStatsPath) // the daemon is local, and the file exists only with ZFS
	return bytes + reclaimableARC(string(arc)), err
}

const arcStatsPath = "/proc/spl/kstat/zfs/arcstats"

// reclaimableARC returns the bytes by which the cache of ZFS shrinks when memory is needed. Linux
// counts them as used. Each line of stats has a name, a type and a value.
func reclaimableARC(stats string) int64 {
	values := map[string]int64{}
	for line := range strings.Lines(stats) {
		if fields := strings.Fields(line); len(fields) == 3 {
			values[fields[0]], _ = strconv.ParseInt(fields[2], 10, 64)
		}
	}
	return max(values["size"]-values["c_min"], 0)
}

// Interface reports whether the hypervisor has a network interface with the name, and whether that
// is a Linux bridge.
func (h *Hypervisor) Interface(ctx context.Context, name string) (exists, isBridge bool) {
	if _, err := net.InterfaceByName(name); err == nil { // libvirt's interface driver is optional, and the daemon is local
		return true, driverOf(name) == "bridge"
	}

	var found libvirtxml.Interface
	err := h.do(ctx, func(l *libvirt.Libvirt) error {
		link, err := l.InterfaceLookupByName(name)
		if err != nil {
			return err
		}
		text, err := l.InterfaceGetXMLDesc(link, 0)
		if err != nil {
			return err
		}
		return found.Unmarshal(text)
	})
	return err == nil, err == nil && found.Bridge != nil
}

// Network reports whether a name stands for a network of libvirt, and whether that is active. A
// Linux bridge of the name takes precedence.
func (h *Hypervisor) Network(ctx context.Context, name string) (exists, active bool) {
	if _, isBridge := h.Interface(ctx, name); isBridge {
		return false, false
	}

	var state int32
	err := h.do(ctx, func(l *libvirt.Libvirt) error {
		network, err := l.NetworkLookupByName(name)
		if err == nil {
			state, err = l.NetworkIsActive(network)
		}
		return err
	})
	return err == nil, err == nil && state != 0
}

// driverOf returns the driver of a local interface, or "". It does not read sysfs, which may show
// another network namespace.
func driverOf(name string) string {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return ""
	}
	defer unix.Close(fd)
	info, err := unix.IoctlGetEthtoolDrvinfo(fd, name)
	if err != nil {
		return ""
	}
	return unix.ByteSliceToString(info.Driver[:])
}

// Conflict returns the name of a domain that has the name or the UUID, or "" if there is none. The
// UUID may be empty.
func (h *Hypervisor) Conflict(ctx context.Context, name, uuid string) (existing string, err error) {
	err = h.do(ctx, func(l *libvirt.Libvirt) error {
		found, err := l.DomainLookupByName(name)
		if id, invalid := virt.ParseUUID(strings.ReplaceAll(uuid, "-", "")); virt.HasCode(err, libvirt.ErrNoDomain) && invalid == nil {
			found, err = l.DomainLookupByUUID(id)
		}
		if virt.HasCode(err, libvirt.ErrNoDomain) {
			return nil
		}
		existing = found.Name
		return err
	})
	return existing, err
}
