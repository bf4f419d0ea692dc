package vmservice

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/target/shell"
)

// ProtectVMs implements admin.VMProtector.
func (s *Service) ProtectVMs(ctx context.Context, in api.VMProtect) (out api.VMProtectResult, err error) {
	if !s.proc.HasGateway() {
		return out, fmt.Errorf("%w: a provider node cannot protect VMs; run a gateway on their host", api.ErrUnsupported)
	}

	config, err := s.configOf(in)
	if err != nil {
		return out, err
	}
	if in.Adopt {
		in.PlainCopy = false // the machine's disks continue without it, and the record of an adoption has no such field
		return s.adoptRequested(ctx, in, config)
	}

	domains := []vm.Domain{{Name: in.Name}}
	if config.Libvirt != "" {
		domains, err = vm.Domains(ctx, config.Libvirt)
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	if s.protectors == nil {
		return out, fmt.Errorf("%w: the gateway is starting or stopping", api.ErrUnavailable)
	}
	defer s.scheduleScan()

	if in.All && !in.Once {
		in = keepSettings(in, s.host.Rules[config.Libvirt])
	}

	if in.UUIDs != "" && err == nil {
		if err := s.checkSelection(in, domains); err != nil {
			return out, err
		}
	}

	if in.Once || in.All && err == nil { // the rule of a daemon that no longer exists can be removed
		if err := s.setRule(config.Libvirt, in); err != nil {
			return out, err
		}
	}

	if err != nil {
		return out, noLibvirt(err)
	}
	if err := s.rememberDaemon(config.Libvirt, in); err != nil {
		return out, err
	}
	if in.UUIDs != "" {
		return s.protectSelected(ctx, in, domains)
	}
	if in.All {
		return s.protectAll(ctx, in, domains), nil
	}

	i := slices.IndexFunc(domains, func(d vm.Domain) bool { return d.Name == in.Name })
	if i < 0 {
		return out, api.Advise(fmt.Errorf("%w: libvirt at %s has no VM %q", api.ErrNotFound, config.Libvirt, in.Name), "%s",
			api.Step("to list its VMs", "virsh --connect "+shell.Word(config.Libvirt)+" list --all"))
	}

	config.UUID = domains[i].UUID
	if g := s.claimed(config.UUID); g != nil && g.GetGatewayName() != s.proc.CertName && g.GetMachine().GetLive() == nil &&
		in.Machine == "" && !in.Reuse && s.machineOf(config) == "" {
		return out, api.Advise(fmt.Errorf("%w: VM %s has the UUID of machine %s, which gateway %s protects", api.ErrConflict, in.Name, g.GetName(), g.GetGatewayName()),
			"if the VM has moved here, add --adopt; if it is a clone, give it another name with --as")
	}

	if machine := s.machineOf(config); machine != "" {
		in = keepSettings(in, requestOf(s.protectors[machine].Config))
	}

	p, err := s.protect(ctx, cmp.Or(in.Machine, s.machineOf(config), s.requestedName(domains[i])), in, domains[i])
	return api.VMProtectResult{Items: []api.Protection{p}}, err
}

func noLibvirt(err error) error {
	return api.Advise(fmt.Errorf("%w: %w", api.ErrInvalid, err), "%s",
		api.Step("check that libvirt runs on the gateway's host; to give the packaged gateway access to it", "sudo weir setup source"))
}

// machineOf returns the name under which a VM has an active protector, or "".
func (s *Service) machineOf(c vm.Config) string {
	for machine, p := range s.protectors {
		if p.UUID == c.UUID && p.QMP == c.QMP && s.active(machine) != nil {
			return machine
		}
	}
	return ""
}

// protect starts the protection of one VM, or changes its settings. The caller holds mu.
func (s *Service) protect(ctx context.Context, machine string, in api.VMProtect, d vm.Domain) (api.Protection, error) {
	config, err := s.configOf(in)
	if err != nil {
		return api.Protection{}, err
	}

	in.Name, config.UUID = d.Name, d.UUID
	p, err := s.startProtector(ctx, machine, in, config)
	if err == nil {
		err = s.remember(d.UUID, machine)
	}
	if err == nil {
		err = s.endGuard(ctx, machine, s.guards[machine].VM.UUID == d.UUID)
	}
	if err == nil {
		err = s.endAdoption(machine)
	}
	if err == nil && in.Standby != nil {
		return s.protections.SetProtectionStandby(machine, *in.Standby)
	}
	return p, err
}

// newOwner returns a value for vm.Config.Owner.
func newOwner() string { return fmt.Sprintf("%08x", rand.Uint32()) }

// startProtector starts or replaces the protector of a machine. The caller holds mu.
func (s *Service) startProtector(ctx context.Context, machine string, in api.VMProtect, config vm.Config) (api.Protection, error) {
	r, old := record{Config: config}, s.active(machine)
	var found vm.Survey
	switch known := s.machineOf(config); {
	case s.adoptions[machine] != nil && s.adoptions[machine].ForRestore:
		r.Identity, r.AwaitsRestore = config.UUID, true
	case known == "":
		if g := groupOfVM(s.knownMachines(), config.UUID); g != nil && s.localName(g) == machine {
			if err := s.checkWhole(g); err != nil {
				return api.Protection{}, err
			}
		}
		var err error
		found, err = vm.Check(ctx, config, true)
		if err == nil && !in.PlainCopy && s.adoptions[machine] == nil { // the rounds of an adopted machine report a new disk
			err = s.checkPlainCopy(ctx, machine, found.Encrypted)
		}
		if err != nil {
			return api.Protection{}, fmt.Errorf("%w: VM %s cannot be protected: %w", api.ErrInvalid, in.Name, err)
		}
		r.Identity = found.Identity
	case known == machine: // a round may be using the only connection to QEMU
		r.Identity, r.AwaitsRestore = s.protectors[machine].Identity, s.protectors[machine].AwaitsRestore
	default:
		return api.Protection{}, fmt.Errorf("%w: VM %s is already protected as machine %s", api.ErrConflict, in.Name, known)
	}

	before, err := s.protections.Protection(machine)
	continues := err == nil && !before.Ended()
	if err != nil && !errors.Is(err, api.ErrNotFound) {
		return api.Protection{}, err
	}
	if old != nil && old.Identity != r.Identity || continues && before.Kind != api.SourceVM {
		return api.Protection{}, api.Advise(fmt.Errorf("%w: the name %s belongs to another protected machine", api.ErrConflict, machine), "choose another name with --as")
	}

	r.Names, err = s.serverDiskNames(ctx, machine, config)
	if err != nil {
		return api.Protection{}, err
	}

	r.Owner = newOwner()
	if old != nil {
		r.Owner = old.Owner
	}

	start := startOf(in)
	if before.LocalCopy != "" { // auto is the default only for a new protection
		start.LocalCopy = in.LocalCopy
	}

	start.Source = "QEMU at " + config.QMP
	if config.Libvirt != "" {
		start.Source = fmt.Sprintf("VM %s at %s", in.Name, config.Libvirt)
	}

	if !continues {
		if found.Identity == "" {
			found, _ = vm.Check(ctx, config, false) // the sizes are only estimates
		}
		start.Allocated, start.DiskBytes = found.Allocated, found.Size
	}

	if continues && old != nil && reflect.DeepEqual(old.record, r) { // its round is not interrupted
		if in.PlainCopy {
			if err := s.acceptPlainCopy(machine); err != nil {
				return api.Protection{}, err
			}
		}
		return s.protections.StartProtection(ctx, machine, start)
	}

	if old != nil {
		old.cancel()
		<-old.done
	}

	p, err := s.protections.StartProtection(ctx, machine, start)
	if err == nil && in.Reuse {
		err = s.protections.InheritSuspect(ctx, machine)
	}
	if err == nil && old == nil {
		err = s.inheritTracking(machine, &r)
	}
	if err == nil && in.PlainCopy {
		err = s.acceptPlainCopy(machine)
	}
	if err == nil {
		err = store(s, machine, recordName, r)
	}
	if a := s.adoptions[machine]; err == nil && (a != nil || old == nil && s.protectors[machine] != nil) {
		err = vm.ResetState(s.proc.Files, s.dir(machine), a != nil && a.Running)
	}
	if err == nil && found.Parked && !r.AwaitsRestore {
		err = vm.RequestRead(s.proc.Files, s.dir(machine))
	}

	if err == nil {
		s.run(machine, r)
	} else if old != nil && store(s, machine, recordName, old.record) == nil {
		s.run(machine, old.record)
	}

	return p, err
}
