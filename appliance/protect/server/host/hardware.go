package host

import (
	"fmt"
	"os"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/machinedef"
)

// memoryStep is the size to which the memory is rounded up, because the kernel reports less than is
// installed.
const memoryStep = 256 << 20

// Hardware returns the definition of a virtual machine like this server, without disks. It leaves
// out the system UUID, by which the agent in a copy knows that it is not on the protected server.
func (h Host) Hardware() api.MachineDefinition {
	var kib int64
	_, _ = fmt.Sscanf(h.text("/proc/meminfo"), "MemTotal: %d", &kib) // if it fails, the minimum applies

	d := api.MachineDefinition{
		CPUs:        min(max(len(h.glob("/sys/devices/system/cpu/cpu[0-9]*")), 1), machinedef.CPUsMax),
		MemoryBytes: min((kib<<10/memoryStep+1)*memoryStep, machinedef.MemoryBytesMax),
		Firmware:    h.firmware(),
		OS:          api.GuestLinux,
	}

	for _, c := range h.Cards() {
		d.NICs = append(d.NICs, api.MachineNIC{MAC: c.MAC, Model: api.NICVirtio, Network: c.Name})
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
