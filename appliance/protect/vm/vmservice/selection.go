package vmservice

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/protect/vm"
)

// HostVMs implements admin.VMProtector.
func (s *Service) HostVMs(ctx context.Context, uri string) (api.HostVMs, error) {
	s.mu.Lock()
	uri = cmp.Or(uri, cmp.Or(slices.Sorted(maps.Keys(s.host.Daemons))...))
	known := s.host.Daemons[uri]
	s.mu.Unlock()

	config, err := s.configOf(api.VMProtect{All: true, Libvirt: uri, Scratch: known.Dir})
	out := api.HostVMs{Libvirt: config.Libvirt, Scratch: known.Dir, ScratchLimit: known.Limit}
	if err != nil {
		return out, err
	}

	domains, err := vm.Domains(ctx, config.Libvirt)
	if err != nil {
		return out, noLibvirt(err)
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	out.All = s.host.Rules[config.Libvirt].All

	identities := s.protections.Identities()
	for _, d := range domains {
		c := s.coverageOf(d, identities)
		item := api.HostVM{Name: d.Name, UUID: d.UUID, Protected: c.copied, Selectable: c.selectable()}
		if !c.copied && (c.exempt || c.machine != "") {
			item.Note = c.reason
		}
		out.Items = append(out.Items, item)
	}

	return out, nil
}

func (c coverage) selectable() bool { return !c.away && (!c.exempt || c.stopped || c.optional) }

// checkSelection refuses a selection that has a VM which cannot be protected, or that leaves out a
// VM which the rule for all would protect. The caller holds mu.
func (s *Service) checkSelection(in api.VMProtect, domains []vm.Domain) error {
	selected, identities := strings.Split(in.UUIDs, ","), s.protections.Identities()
	for _, uuid := range selected {
		if !slices.ContainsFunc(domains, func(d vm.Domain) bool { return d.UUID == uuid }) {
			return fmt.Errorf("%w: libvirt has no VM with the UUID %.40q", api.ErrNotFound, uuid)
		}
	}

	for _, d := range domains {
		switch c, chosen := s.coverageOf(d, identities), slices.Contains(selected, d.UUID); {
		case chosen && !c.copied && !c.selectable():
			return fmt.Errorf("%w: VM %s cannot be protected: %s", api.ErrConflict, d.Name, c.reason)
		case !chosen && in.All && c.machine == "" && !c.exempt:
			return api.At("all", api.Advise(fmt.Errorf("%w: protecting new VMs automatically would also protect %s, which is not selected", api.ErrInvalid, d.Name),
				"select that VM, or turn the automatic protection off"))
		}
	}

	return nil
}

// protectSelected continues after a VM has failed, and leaves protected VMs as they are, so the
// request can be repeated. The caller holds mu.
func (s *Service) protectSelected(ctx context.Context, in api.VMProtect, domains []vm.Domain) (out api.VMProtectResult, failed error) {
	selected, identities := strings.Split(in.UUIDs, ","), s.protections.Identities()
	out.Items = []api.Protection{}

	for _, d := range domains {
		c := s.coverageOf(d, identities)
		if c.copied || !slices.Contains(selected, d.UUID) {
			continue
		}

		if in.Reuse {
			c.machine = s.requestedName(d)
		} else if !c.lost && !c.stopped {
			c.machine = s.unusedName(d, identities)
		}

		if p, err := s.protect(ctx, c.machine, in, d); err != nil {
			failed = errors.Join(failed, fmt.Errorf("%s: %w", d.Name, err))
		} else {
			out.Items = append(out.Items, p)
		}
	}

	if failed != nil && len(out.Items) > 0 {
		failed = api.Advise(failed, "%s", strings.TrimSpace(api.Steps("the protection of the other selected VMs has started", api.ProblemOf(failed).Action)))
	}
	return out, failed
}
