package planrun

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/hostconfig"
	"github.com/weirstor/weir/appliance/machine/hypervisor"
	"github.com/weirstor/weir/appliance/machine/machinedef"
	"github.com/weirstor/weir/appliance/machine/platform"
)

// defineAndCreate defines a machine that is off with its own firmware and TPM, and leaves it
// paused. If the hypervisor cannot use one of them, the machine starts without it, because a
// recovery key still unlocks its disks.
func (m *machine) defineAndCreate(ctx context.Context, hardware hostconfig.Machine) (err error) {
	def := &hardware.Definition
	if def.UEFICode.Volume != "" {
		if hardware.Loader, err = m.installCode(ctx, def.UEFICode.Volume); err != nil && ctx.Err() == nil {
			m.warn("Its own firmware could not be installed, so %s: %s.", machinedef.UseHostFirmware(def), printable(err.Error(), maxErrorText))
		}
	}

	hardware.KeepTPM = m.kind != api.RunDrill
	err = m.domain.Define(ctx, hardware)
	if err == nil && def.TPM.Model != "" {
		err = m.seedTPM(ctx, def.TPM)
	}
	if err == nil {
		err = m.createUnlessOff(ctx)
	}

	// libvirt has no error code for a missing swtpm, or for a state that it cannot load.
	if err == nil || ctx.Err() != nil || def.TPM.Model == "" || !strings.Contains(strings.ToLower(err.Error()), "tpm") {
		return err
	}

	// Only a domain that has a TPM takes its state with it.
	if def.TPM = (api.MachineTPM{}); m.kind == api.RunDrill {
		if err := m.domain.Remove(ctx); err != nil {
			return err
		}
	}

	if err := m.domain.Define(ctx, hardware); err != nil {
		return err
	}
	if err := m.createUnlessOff(ctx); err != nil {
		return err
	}

	m.warn("It has no TPM, so an encrypted disk may ask for its recovery key: %s.", printable(err.Error(), maxErrorText))
	return nil
}

func (m *machine) installCode(ctx context.Context, volume string) (path string, _ error) {
	code, err := m.prepared.Read(ctx, volume)
	if err != nil {
		return "", err
	}

	files, err := m.host.Files(ctx)
	if err != nil {
		return "", err
	}
	if err := files.InstallCode(code); err != nil {
		return "", err
	}
	return files.CodePath(code), nil
}

func (m *machine) seedTPM(ctx context.Context, want api.MachineTPM) error {
	var load func() ([]byte, error)
	if want.Volume != "" {
		load = func() ([]byte, error) { return m.prepared.Read(ctx, want.Volume) }
	}

	tpm, err := m.domain.TPM(ctx, want.Version)
	if err != nil {
		return err
	}
	if err := tpm.Seed(m.prepared.Origin, load); err != nil {
		return fmt.Errorf("writing the state of the TPM: %w", err)
	}
	return nil
}

// checkPlatform reports a machine that would start without its own firmware or TPM.
func (c *readinessCheck) checkPlatform(ctx context.Context, h *host, offer hypervisor.Host, group string, d api.MachineDefinition) {
	usable := func(what string, dir func(platform.Host) string) bool {
		files, err := h.Files(ctx)
		if err == nil {
			err = platform.CheckWritable(dir(files))
		}
		if err == nil {
			return true
		}

		list := &c.Warnings
		if d.TPM.Model != "" || d.UEFICode.Required { // it may not boot, or not unlock its disks
			list = &c.Problems
		}

		*list = append(*list, api.Step(fmt.Sprintf("%s would start without its own %s, because %v. Run on this host", group, what, err), "weir setup standby"))
		return false
	}

	if ownCode := d.UEFICode.Volume != "" && usable("firmware", platform.Host.CodeDir); !ownCode && d.Firmware != "" && !slices.Contains(offer.Firmware, d.Firmware) {
		c.AddProblem(fmt.Sprintf("%s needs the firmware %s, which hypervisor %s does not have", group, d.Firmware, h.name),
			"Install OVMF there.")
	}

	if d.TPM.Model != "" && usable("TPM", platform.Host.TPMDir) && !offer.TPM {
		c.AddProblem(fmt.Sprintf("%s would start without its TPM, which hypervisor %s cannot emulate", group, h.name),
			"Install swtpm and swtpm-tools there.")
	}
}
