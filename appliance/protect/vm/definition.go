package vm

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/machinedef"
)

// definition returns the hardware of the VM, with the volumes of a machine as its disks.
func definition(machine string, inv inventory) (*machinedef.Definition, error) {
	var def machinedef.Definition
	if inv.XML == "" {
		def = plainDefinition(machine, inv)
	} else {
		imported, err := machinedef.ParseLibvirt([]byte(inv.XML))
		if err != nil {
			return nil, err
		}
		def = imported.Definition
		def.Disks, def.Warnings = nil, imported.Warnings()
		for i, d := range imported.Definition.Disks {
			name := imported.Sources[i].Device
			if slices.ContainsFunc(inv.Disks, func(d disk) bool { return d.Name == name }) {
				d.Volume = api.MachineVolume(machine, name)
				def.Disks = append(def.Disks, d)
			}
		}
	}
	if inv.NVRAM != nil && def.Firmware != api.FirmwareBIOS {
		def.UEFIVariables = api.MachineVolume(machine, nvramName)
	}
	if err := machinedef.Validate(def); err != nil {
		return nil, err
	}
	return &def, nil
}

// plainDefinition returns the hardware as far as QMP reveals it. The machine gets one network interface with a new address.
func plainDefinition(machine string, inv inventory) machinedef.Definition {
	def := machinedef.Default(api.FirmwareBIOS)
	def.CPUs, def.MemoryBytes, def.Chipset = inv.CPUs, inv.Memory, api.ChipsetI440FX
	if strings.Contains(inv.Board, "q35") {
		def.Chipset = api.ChipsetQ35
	}
	if inv.NVRAM != nil {
		def.Firmware = api.FirmwareUEFI
	}
	if id, err := hex.DecodeString(inv.Identity); err == nil && len(id) == 16 {
		def.UUID = fmt.Sprintf("%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:])
	}
	for _, d := range inv.Disks {
		bus := api.BusSATA
		switch {
		case strings.HasPrefix(d.Device, "virtio-blk"):
			bus = api.BusVirtio
		case d.Device == "scsi-hd":
			bus = api.BusSCSI
		case d.Device == "ide-hd" && def.Chipset == api.ChipsetI440FX:
			bus = api.BusIDE
		}
		def.Disks = append(def.Disks, machinedef.Disk{Volume: api.MachineVolume(machine, d.Name), Bus: bus})
	}
	return def
}
