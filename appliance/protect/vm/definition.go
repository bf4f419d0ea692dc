package vm

import (
	"encoding/hex"
	"slices"
	"strings"
	"uuid"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/machinedef"
	"github.com/weirstor/weir/appliance/machine/platform"
)

// definitionBytesMax leaves space for the list of suspect points, which is stored with a
// definition.
const definitionBytesMax = machinedef.EncodedBytesMax - 4<<10

// definition returns the hardware of the VM, with the volumes of a machine as its disks.
func (s *Source) definition(inv inventory) (*machinedef.Definition, error) {
	machine := s.machine
	var def machinedef.Definition
	if inv.XML == "" {
		def = plainDefinition(machine, inv)
	} else {
		imported, err := machinedef.ParseLibvirt([]byte(inv.XML))
		if err != nil {
			return nil, err
		}
		if s.parts.tpm.Model != "" {
			imported.KeepTPM(s.parts.tpm)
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
		if s.parts.code != nil {
			def.UEFICode = api.MachineUEFICode{
				Volume:   api.MachineVolume(machine, platform.CodeName),
				SMM:      s.parts.loader.SMM,
				Required: inv.NVRAM.Size != machinedef.VariablesBytes,
			}
		}
	}

	if s.parts.tpmVolume != nil {
		def.TPM.Volume = api.MachineVolume(machine, platform.TPMName)
	}

	if rest, _ := machinedef.Encode(def); len(rest)+len(s.described.domain) <= definitionBytesMax {
		def.Domain = s.described.domain
	} else {
		s.warnings = append(s.warnings, "the VM's complete definition is too large for its recovery points; keep a copy of the output of virsh dumpxml")
	}

	if err := machinedef.Validate(def); err != nil {
		return nil, err
	}
	return &def, nil
}

// plainDefinition returns the hardware as far as QMP reveals it. The machine gets one network
// interface with a new address.
func plainDefinition(machine string, inv inventory) machinedef.Definition {
	def := machinedef.Default(api.FirmwareBIOS)
	def.CPUs, def.MemoryBytes, def.Chipset = inv.CPUs, inv.Memory, api.ChipsetI440FX
	def.Warnings = []string{"Its hardware is partly guessed, because libvirt does not manage it. The copy gets one new network interface, and no TPM."}

	if strings.Contains(inv.Board, "q35") {
		def.Chipset = api.ChipsetQ35
	}
	if inv.NVRAM != nil {
		def.Firmware = api.FirmwareUEFI
	}
	if id, err := hex.DecodeString(inv.Identity); err == nil && len(id) == 16 {
		def.UUID = uuid.UUID(id).String()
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
		def.Disks = append(def.Disks, machinedef.Disk{
			Volume:    api.MachineVolume(machine, d.Name),
			Bus:       bus,
			Encrypted: d.Encrypted,
		})
	}

	return def
}
