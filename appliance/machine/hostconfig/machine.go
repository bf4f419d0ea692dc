package hostconfig

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/machinedef"
	"github.com/weirstor/weir/target/shell"
)

// Machine places a machine definition on a hypervisor. Everything that names a file, a device or a
// network there is outside Definition, and must come from the standby site.
type Machine struct {
	Name string
	// Definition is the hardware, as machinedef.Fit returns it. Clear its UUID for a copy that may
	// run beside the original, because libvirt refuses two domains with one UUID.
	Definition machinedef.Definition
	// Disks locates each volume of the definition, including that of the UEFI variables, by name.
	Disks map[string]Disk
	// Networks has one entry for each NIC of the definition.
	Networks []Network
	// Emulated selects emulation instead of KVM.
	Emulated bool
	// Reconnect makes the guest wait for an NBD server that restarts. libvirt before 9.2 ignores
	// it, and its schema rejects it.
	Reconnect bool
	// RawFirmware keeps libvirt from choosing firmware in qcow2, which cannot use the raw
	// variables. The schema before 9.2 rejects it.
	RawFirmware bool
	// Loader is the path of a file with the definition's UEFICode. If it is empty, the hypervisor
	// chooses the firmware.
	Loader string
	// KeepTPM makes the state of the TPM outlive the domain, as the disks do.
	KeepTPM bool
	// RunID, if set, is stored in the domain's metadata as the attribute id of an element run in
	// MetadataNamespace.
	RunID string
	// OverlayDir is an absolute directory for qcow2 files that receive the machine's writes and
	// leave the disks unchanged. If it is empty, the machine writes to the disks.
	OverlayDir string
}

// DiskKind is the way in which a hypervisor reaches a disk. The values are the kinds of standby
// disks.
type DiskKind string

// The kinds of disks.
const (
	File  DiskKind = "raw"
	Block DiskKind = "block"
	NBD   DiskKind = "nbd"
)

// Disk is the location of a volume's raw content.
type Disk struct {
	Kind  DiskKind
	Place string // an absolute path or an NBD URI
}

func (d Disk) usesTLS() bool { return d.Kind == NBD && strings.HasPrefix(d.Place, "nbds") }

// directAlignment is the largest alignment that storage requires for direct I/O.
const directAlignment = 4096

// NeedsPageCache reports whether d is a file of this host whose size is not a multiple of every
// sector size. QEMU may refuse to open such a file for direct I/O. It passes the guest's flushes on
// in either mode.
func (d Disk) NeedsPageCache() bool {
	if d.Kind != File {
		return false
	}
	info, err := os.Stat(d.Place)
	return err == nil && info.Size()%directAlignment != 0
}

// Network is what a NIC is connected to. Exactly one of Bridge, Libvirt and Tunnel is set.
type Network struct {
	Bridge  string // a bridge of the hypervisor
	Libvirt string // a network that libvirt manages
	Tunnel  Tunnel
	// Unplugged starts the machine with the link down.
	Unplugged bool
}

// Tunnel carries each Ethernet frame of a NIC in one UDP datagram.
type Tunnel struct {
	Local  netip.AddrPort // where QEMU receives
	Remote netip.AddrPort // where QEMU sends
}

func (n Network) valid() bool {
	set := 0
	for _, is := range []bool{n.Bridge != "", n.Libvirt != "", n.Tunnel.Local.IsValid() && n.Tunnel.Remote.IsValid()} {
		if is {
			set++
		}
	}
	return set == 1
}

// ErrRelativePath reports that Machine.OverlayDir is not an absolute path.
var ErrRelativePath = errors.New("not an absolute path")

func (m *Machine) check() error {
	if err := machinedef.Validate(m.Definition); err != nil {
		return err
	}

	switch {
	case len(m.Definition.Disks) == 0:
		return fmt.Errorf("%w: machine %q has no disks", api.ErrConflict, m.Name)
	case m.OverlayDir != "" && !filepath.IsAbs(m.OverlayDir):
		return fmt.Errorf("%q is %w", m.OverlayDir, ErrRelativePath)
	case len(m.Networks) != len(m.Definition.NICs):
		return fmt.Errorf("%w: machine %q has %d network interfaces, but %d networks are given", api.ErrInvalid, m.Name, len(m.Definition.NICs), len(m.Networks))
	}

	for i, n := range m.Networks {
		if !n.valid() {
			return fmt.Errorf("%w: interface %d of machine %q needs exactly one bridge, network or tunnel", api.ErrInvalid, i+1, m.Name)
		}
	}

	for _, volume := range m.volumes() {
		d := m.Disks[volume]
		if isPath := (d.Kind == File || d.Kind == Block) && filepath.IsAbs(d.Place); !isPath && !(d.Kind == NBD && isNBDURI(d.Place)) {
			return fmt.Errorf("%w: volume %q needs an absolute path or an NBD URI, and has %q", api.ErrInvalid, volume, d.Place)
		}
	}

	return nil
}

// volumes returns the names of the volumes that the machine uses.
func (m *Machine) volumes() (names []string) {
	for _, d := range m.Definition.Disks {
		names = append(names, d.Volume)
	}
	if m.Definition.UEFIVariables != "" {
		names = append(names, m.Definition.UEFIVariables)
	}
	return names
}

// variables returns the UEFI variable store that the machine writes to, if it has one.
func (m *Machine) variables() (Disk, bool) {
	if m.OverlayDir != "" {
		return Disk{File, m.overlayFile("vars.fd")}, m.Definition.UEFIVariables != ""
	}
	return m.Disks[m.Definition.UEFIVariables], m.Definition.UEFIVariables != ""
}

// overlayPath returns the path of the qcow2 overlay for the disk with the given index.
func (m *Machine) overlayPath(index int) string { return m.overlayFile(fmt.Sprintf("%d.qcow2", index)) }

func (m *Machine) overlayFile(suffix string) string {
	return filepath.Join(m.OverlayDir, strings.ReplaceAll(m.Name, "/", "_")+"-"+suffix)
}

// OverlayCommands returns the shell commands that create the qcow2 overlays and a copy of the UEFI
// variables, or nil if the machine has no overlays.
func (m *Machine) OverlayCommands() (out []string) {
	if m.OverlayDir == "" {
		return nil
	}
	for i, d := range m.Definition.Disks {
		out = append(out, fmt.Sprintf("qemu-img create -q -f qcow2 -F raw -b %s %s", shell.Quote(m.Disks[d.Volume].Place), shell.Quote(m.overlayPath(i))))
	}
	if store, ok := m.variables(); ok {
		out = append(out, fmt.Sprintf("qemu-img convert -f raw -O raw %s %s", shell.Quote(m.Disks[m.Definition.UEFIVariables].Place), shell.Quote(store.Place)))
	}
	return out
}

// sectorSizes returns the logical and physical sector sizes of a disk in bytes.
func sectorSizes(d machinedef.Disk) (logical, physical int) {
	logical = max(d.BlockSize, 512)
	return logical, max(d.PhysicalBlockSize, logical)
}

// memoryMiB returns the size of the memory, rounded up.
func (m *Machine) memoryMiB() int64 { return (m.Definition.MemoryBytes + 1<<20 - 1) >> 20 }
