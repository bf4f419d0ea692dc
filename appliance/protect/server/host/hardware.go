package host

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/machinedef"
)

// memoryStep is the size to which the memory is rounded up, because the kernel reports less than is installed.
const memoryStep = 256 << 20

// Hardware returns the definition of a virtual machine like this server, without disks. It leaves out the system UUID, by which the
// agent in a copy knows that it is not on the protected server.
func (h Host) Hardware() api.MachineDefinition {
	var kib int64
	_, _ = fmt.Sscanf(h.text("/proc/meminfo"), "MemTotal: %d", &kib) // if it fails, the minimum applies
	d := api.MachineDefinition{
		CPUs:        min(max(len(h.glob("/sys/devices/system/cpu/cpu[0-9]*")), 1), machinedef.CPUsMax),
		MemoryBytes: min((kib<<10/memoryStep+1)*memoryStep, machinedef.MemoryBytesMax),
		Firmware:    h.firmware(),
		OS:          api.GuestLinux,
	}
	for _, device := range h.glob("/sys/class/net/*/device") {
		dir := filepath.Dir(device)
		mac, err := net.ParseMAC(cmp.Or(h.text(dir, "bonding_slave/perm_hwaddr"), h.text(dir, "address")))
		if err != nil || len(mac) != 6 || mac[0]&1 == 1 || len(d.NICs) == machinedef.NICsMax ||
			slices.ContainsFunc(d.NICs, func(n api.MachineNIC) bool { return n.MAC == mac.String() }) {
			continue
		}
		d.NICs = append(d.NICs, api.MachineNIC{MAC: mac.String(), Model: api.NICVirtio, Network: filepath.Base(dir)})
	}
	return d
}

func (h Host) firmware() api.Firmware {
	if !h.has("/sys/firmware/efi") {
		return api.FirmwareBIOS
	}
	// A variable's file starts with four bytes of attributes.
	if b, _ := os.ReadFile(h.Path("/sys/firmware/efi/efivars/SecureBoot-8be4df61-93ca-11d2-aa0d-00e098032b8c")); len(b) == 5 && b[4] == 1 {
		return api.FirmwareUEFISecure
	}
	return api.FirmwareUEFI
}
