package vms

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"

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
	domains := []vm.Domain{{Name: in.Name}}
	if config.Libvirt != "" {
		if domains, err = vm.Domains(ctx, config.Libvirt); err != nil {
			return out, api.Advise(fmt.Errorf("%w: %w", api.ErrInvalid, err), "check that libvirt runs on the gateway's host, and that the gateway's user is in the group libvirt")
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.protectors == nil {
		return out, fmt.Errorf("%w: the gateway is starting or stopping", api.ErrUnavailable)
	}
	if in.All {
		return s.protectAll(ctx, in, config, domains), nil
	}
	i := slices.IndexFunc(domains, func(d vm.Domain) bool { return d.Name == in.Name })
	if i < 0 {
		return out, api.Advise(fmt.Errorf("%w: libvirt at %s has no VM %q", api.ErrNotFound, config.Libvirt, in.Name), "%s",
			api.Step("to list its VMs", "virsh --connect "+shell.Word(config.Libvirt)+" list --all"))
	}
	config.UUID = domains[i].UUID
	p, err := s.protect(ctx, cmp.Or(in.Machine, s.machineOf(config), machineName(in.Name)), in, config)
	return api.VMProtectResult{Items: []api.Protection{p}}, err
}

// protectAll leaves the VMs alone that are or were protected, so that it neither changes their settings nor undoes a
// stop or a cutover.
func (s *Service) protectAll(ctx context.Context, in api.VMProtect, config vm.Config, domains []vm.Domain) api.VMProtectResult {
	out := api.VMProtectResult{Items: []api.Protection{}}
	for _, d := range domains {
		in.Name, config.UUID = d.Name, d.UUID
		known := s.machineOf(config)
		machine := cmp.Or(known, machineName(d.Name))
		if p, err := s.protections.Protection(machine); err == nil && (known != "" || p.Ended()) {
			out.Skipped = append(out.Skipped, api.SkippedVM{Name: d.Name, Reason: fmt.Sprintf("machine %s exists already, in state %s", machine, p.State)})
		} else if p, err := s.protect(ctx, machine, in, config); err != nil {
			out.Skipped = append(out.Skipped, api.SkippedVM{Name: d.Name, Reason: err.Error(), Failed: true})
		} else {
			out.Items = append(out.Items, p)
		}
	}
	return out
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

// machineName converts the name of a VM to the characters that a group's name may have.
func machineName(name string) string {
	return strings.Trim(strings.Map(func(r rune) rune {
		if 'a' <= r && r <= 'z' || '0' <= r && r <= '9' || r == '.' || r == '_' {
			return r
		}
		return '-'
	}, strings.ToLower(name)), "-._")
}

// protect starts the protection of one VM, or changes its settings. The caller holds mu.
func (s *Service) protect(ctx context.Context, machine string, in api.VMProtect, config vm.Config) (api.Protection, error) {
	r, old := record{Config: config}, s.active(machine)
	switch known := s.machineOf(config); known {
	case "":
		var err error
		if r.Identity, err = vm.Check(ctx, config); err != nil {
			return api.Protection{}, fmt.Errorf("%w: VM %s cannot be protected: %w", api.ErrInvalid, in.Name, err)
		}
	case machine: // a round may be using the only connection to QEMU
		r.Identity = s.protectors[machine].Identity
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
	r.Owner = fmt.Sprintf("%08x", rand.Uint32())
	if old != nil {
		r.Owner = old.Owner
	}
	start := api.ProtectionStart{ProtectionSettings: api.ProtectionSettings{Kind: api.SourceVM, Every: in.Every, Source: "QEMU at " + config.QMP}, Reuse: in.Reuse}
	if config.Libvirt != "" {
		start.Source = fmt.Sprintf("VM %s at %s", in.Name, config.Libvirt)
	}
	if continues && old != nil && reflect.DeepEqual(old.record, r) { // its round is not interrupted
		return s.protections.StartProtection(ctx, machine, start)
	}
	if old != nil {
		old.cancel()
		<-old.done
	}
	p, err := s.protections.StartProtection(ctx, machine, start)
	if err == nil {
		err = s.store(machine, r)
	}
	if err == nil {
		s.run(machine, r)
	} else if old != nil && s.store(machine, old.record) == nil {
		s.run(machine, old.record)
	}
	return p, err
}
