package machinedef

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/weirstor/weir/admin/api"
)

// The types of a definition are those of the REST API.
type (
	Definition = api.MachineDefinition
	Disk       = api.MachineDisk
	NIC        = api.MachineNIC
)

// Default returns the hardware of a machine about which only the firmware is known. It has no
// disks; Fit adds them.
func Default(firmware api.Firmware) Definition {
	return Definition{CPUs: 2, MemoryBytes: 2 << 30, Firmware: firmware, NICs: []NIC{{Model: api.NICVirtio}}}
}

// Chipset returns the chipset that d states, or else the one that suits its firmware and disks.
func Chipset(d Definition) api.Chipset {
	switch {
	case d.Chipset != "":
		return d.Chipset
	case d.Firmware == api.FirmwareUEFISecure:
		return api.ChipsetQ35
	case d.Firmware == api.FirmwareBIOS || slices.ContainsFunc(d.Disks, func(x Disk) bool { return x.Bus == api.BusIDE }):
		return api.ChipsetI440FX
	}
	return api.ChipsetQ35
}

// Clock returns the clock that d states, or else the one that its operating system expects.
func Clock(d Definition) api.Clock {
	if d.OS == api.GuestWindows {
		return cmp.Or(d.Clock, api.ClockLocal)
	}
	return cmp.Or(d.Clock, api.ClockUTC)
}

// Topology divides the processors of d. A plan or a flag can change their number, and one that does
// not fit gets a single socket.
func Topology(d Definition) (sockets, cores, threads int) {
	sockets, threads = max(d.Sockets, 1), max(d.Threads, 1)
	if d.CPUs%(sockets*threads) != 0 {
		return 1, d.CPUs, 1
	}
	return sockets, d.CPUs / (sockets * threads), threads
}

// NetworkName returns the most specific name under which the network of an interface can be mapped.
func NetworkName(nic NIC) string {
	if nic.PortGroup == "" {
		return nic.Network
	}
	return nic.Network + "/" + nic.PortGroup
}

// BootOrder returns the position of each disk of d in the boot order, or 0 for a disk that does not
// boot.
func BootOrder(d Definition) []int {
	order := make([]int, len(d.Disks))
	for i, disk := range d.Disks {
		order[i] = disk.Boot
	}
	if len(order) > 0 && slices.Max(order) == 0 {
		order[0] = 1
	}
	return order
}

// EncodedBytesMax limits an encoded definition.
const EncodedBytesMax = 32 << 10

// Encode validates d and returns its stored form. Equal definitions have equal encodings.
func Encode(d Definition) ([]byte, error) {
	if err := Validate(d); err != nil {
		return nil, err
	}
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	err := e.Encode(d)
	encoded := bytes.TrimSpace(b.Bytes())
	return encoded, cmp.Or(err, checkEncodedSize(encoded))
}

func checkEncodedSize(b []byte) error {
	if len(b) > EncodedBytesMax {
		return fmt.Errorf("%w: the machine definition has %d bytes, and the limit is %d", api.ErrInvalid, len(b), EncodedBytesMax)
	}
	return nil
}

// Decode reads and validates the stored form of a definition. It ignores fields that a later
// version has added.
func Decode(b []byte) (Definition, error) {
	var d Definition
	if err := checkEncodedSize(b); err != nil {
		return d, err
	}
	if err := json.Unmarshal(b, &d); err != nil {
		return Definition{}, fmt.Errorf("%w: machine definition: %v", api.ErrInvalid, err)
	}
	if err := Validate(d); err != nil {
		return Definition{}, err
	}
	return d, nil
}
