package machinedef

import (
	"slices"

	"github.com/weirstor/weir/admin/api"
)

// SecureBootWarning is the warning of WithoutSecureBoot.
const SecureBootWarning = "The copy lacks Secure Boot, because the server's keys are not copied. It starts with plain UEFI."

// WithoutSecureBoot returns the definition with which the copy of a physical server starts. The
// hypervisor's default keys may not accept the server's boot loader, so Secure Boot stays on only
// in a VM that has been protected with it.
func WithoutSecureBoot(d Definition) Definition {
	if d.Firmware == api.FirmwareUEFISecure && d.UEFIVariables == "" {
		d.Firmware = api.FirmwareUEFI
		d.Warnings = LimitWarnings(append(slices.Clone(d.Warnings), SecureBootWarning))
	}
	return d
}
