package machinedef

import (
	"fmt"

	"github.com/weirstor/weir/admin/api"
)

// platform checks the firmware's code and the TPM.
func (c *checker) platform(d Definition) {
	c.require(d.UEFICode == api.MachineUEFICode{} || d.UEFICode.Volume != "" && d.UEFIVariables != "", "uefi_code", "it needs a volume, and uefi_variables")
	c.require(!d.UEFICode.SMM || Chipset(d) == api.ChipsetQ35, "chipset", "firmware with SMM needs the chipset q35")
	c.label("uefi_code.volume", d.UEFICode.Volume)
	if d.TPM != (api.MachineTPM{}) {
		oneOf(c, "tpm.model", d.TPM.Model, []string{"tpm-tis", "tpm-crb"})
		oneOf(c, "tpm.version", d.TPM.Version, []string{"1.2", "2.0"})
		c.label("tpm.volume", d.TPM.Volume)
	}
}

// fitPlatform removes the parts of the firmware and the TPM from d that have no usable volume.
func fitPlatform(d *Definition, volumes map[string]Volume) (notes []string) {
	if name := d.UEFICode.Volume; name != "" && volumes[name].Size == 0 {
		notes = append(notes, fmt.Sprintf("the machine's volume %q is missing, so %s", name, UseHostFirmware(d)))
	}

	if name := d.UEFIVariables; name != "" && volumes[name].Size != VariablesBytes && (d.UEFICode.Volume == "" || volumes[name].Size == 0) {
		d.UEFIVariables, d.UEFICode = "", api.MachineUEFICode{}
		notes = append(notes, fmt.Sprintf("volume %q is missing or is not a UEFI variable store of 528 KiB, so the machine starts with default variables", name))
	}

	if name := d.TPM.Volume; name != "" && volumes[name].Size == 0 {
		d.TPM = api.MachineTPM{}
		notes = append(notes, fmt.Sprintf("volume %q is missing, so the machine has no TPM", name))
	}

	return notes
}

// UseHostFirmware changes d so that the hypervisor chooses the firmware. It returns the
// consequence, as a clause.
func UseHostFirmware(d *Definition) string {
	required := d.UEFICode.Required
	if d.UEFICode = (api.MachineUEFICode{}); required {
		d.UEFIVariables = ""
		return "it gets the hypervisor's firmware with default UEFI variables"
	}
	return "it gets the hypervisor's firmware"
}

// KeepTPM adds the TPM to the definition, for a caller that copies its state.
func (im *Imported) KeepTPM(tpm api.MachineTPM) {
	im.Definition.TPM = tpm
	parts := im.parts
	im.parts, im.Dropped = nil, nil
	for _, part := range parts {
		if !part.tpm {
			im.addDropped(part)
		}
	}
}
