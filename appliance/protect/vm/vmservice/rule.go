package vmservice

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/appliance/setup/service"
)

// scanInterval is the longest time for which a new VM goes unnoticed.
const scanInterval = 15 * time.Second

// drillName matches the VMs that a drill creates and deletes again.
var drillName = regexp.MustCompile(`^drill-[0-9a-f]{8}-`)

// coverage describes the protection of one VM of libvirt.
type coverage struct {
	machine  string // its latest machine, if any
	copied   bool
	reason   string // why it is not copied
	exempt   bool   // a request for all VMs must leave it alone
	lost     bool   // its machine expects rounds, but has no protector
	retired  bool
	stopped  bool // an operator has stopped its protection
	optional bool // it is exempt, but an operator may select it
	away     bool // its machine has left this host, so the VM is outdated
}

// coverageOf looks a VM up by its UUID, because a rebuilt VM has the name of an earlier one. The
// caller holds mu.
func (s *Service) coverageOf(d vm.Domain, identities map[string]string) coverage {
	c := coverage{machine: s.machineOf(vm.Config{UUID: d.UUID})}
	running := c.machine != ""
	if !running {
		if s.isRetired(d.UUID) {
			return coverage{reason: "its machine was retired", exempt: true, retired: true}
		}
		c.machine = s.host.Machines[d.UUID]
	}

	for machine, identity := range identities { // release 0.3.0 has no host record
		if c.machine == "" && identity == d.UUID {
			c.machine = machine
		}
	}

	if s.outdated(d, c.machine) {
		c.reason, c.exempt, c.away = "it is outdated, because its machine has moved to the standby site", true, true
		return c
	}

	if g := s.claimed(d.UUID); g != nil && !running && s.protectors[s.localName(g)] == nil && !s.protects(g) {
		return coverage{reason: "it has the UUID of machine " + describe.GroupName(g) + "; to continue that machine here, protect the VM with --adopt", exempt: true}
	}

	switch {
	case c.machine == "" && drillName.MatchString(d.Name):
		return coverage{reason: "it belongs to a drill", exempt: true}
	case c.machine == "" && s.mayBeServerCopy(d):
		return coverage{reason: "it is the copy of a physical server, and is about to be adopted", exempt: true}
	case c.machine == "" && d.Copy:
		return coverage{reason: "it is a copy that a restore has created", exempt: true, optional: true}
	case c.machine == "" && d.Planned && slices.Contains(service.Configured(), service.SecondGateway): // the other gateway protects it
		return coverage{
			reason:   "a recovery plan has defined it for a machine of the other site",
			exempt:   true,
			optional: true,
		}
	case c.machine == "":
		return coverage{reason: "its protection was not requested"}
	}

	p, err := s.protections.Protection(c.machine)
	switch other := identities[c.machine]; {
	case errors.Is(err, api.ErrNotFound):
		c.reason = fmt.Sprintf("its group %s was deleted", c.machine)
	case err != nil:
		c.reason, c.exempt = err.Error(), true
	case running || p.Ended():
		c.reason, c.exempt, c.copied = fmt.Sprintf("machine %s exists already, in state %s", c.machine, p.State), true, !p.Ended()
		c.stopped = p.State == api.ProtectionStopped && (other == "" || other == d.UUID)
	case s.active(c.machine) != nil || other != "" && other != d.UUID:
		c.reason, c.exempt = fmt.Sprintf("its protection was ended, and the name %s now belongs to another machine", c.machine), true
	default:
		c.reason = api.Step("the settings of machine "+c.machine+" are lost; to protect it again, repeat its command", "weir protect vm NAME")
		c.lost = true
	}

	return c
}

// outdated reports whether a VM is the copy that a failover or a move has left behind. The caller
// holds mu.
func (s *Service) outdated(d vm.Domain, machine string) bool {
	if g := s.claimed(d.UUID); g != nil {
		m := g.GetMachine()
		return m.GetLive() != nil && m.GetHome().GetGateway() == s.proc.CertName && !s.protects(g) && !s.guards[machine].Replaced
	}
	guard, guarded := s.guards[machine] // while the cluster has not answered
	return guarded && guard.VM.UUID == d.UUID && !guard.Replaced
}

// protectAll leaves the VMs alone that are or were protected, so that it neither changes their
// settings nor undoes a stop or a cutover. The caller holds mu.
func (s *Service) protectAll(ctx context.Context, in api.VMProtect, domains []vm.Domain) api.VMProtectResult {
	out, identities := api.VMProtectResult{Items: []api.Protection{}}, s.protections.Identities()
	for _, d := range domains {
		c := s.coverageOf(d, identities)
		if c.exempt {
			out.Skipped = append(out.Skipped, api.SkippedVM{Name: d.Name, Reason: c.reason})
			continue
		}

		if !c.lost {
			c.machine = s.unusedName(d, identities)
		}

		if p, err := s.protect(ctx, c.machine, in, d); err != nil {
			out.Skipped = append(out.Skipped, api.SkippedVM{Name: d.Name, Reason: err.Error(), Failed: true})
		} else {
			out.Items = append(out.Items, p)
		}
	}

	return out
}

// setRule makes a request for all VMs the rule of its daemon, or removes that rule if the request
// is for once. The caller holds mu.
func (s *Service) setRule(uri string, in api.VMProtect) error {
	if err := s.setHostPlainCopy(in); err != nil {
		return err
	}

	in.UUIDs, in.PlainCopy = "", false
	in.Reuse, in.Adopt = false, false // a later VM must not overwrite a group that happens to have its name
	return s.changeHost(func(h hostRecord) {
		if in.Once {
			delete(h.Rules, uri)
		} else {
			h.Rules[uri] = in
		}
	})
}

// Unprotected returns the VMs that were not copied at the latest scan. It does not block.
func (s *Service) Unprotected() []api.UnprotectedVM {
	if list := s.unprotected.Load(); list != nil {
		return slices.Clone(*list)
	}
	return nil
}

// scheduleScan asks for a scan. It does not block.
func (s *Service) scheduleScan() {
	select {
	case s.changed <- struct{}{}:
	default:
	}
}

// watch scans the VMs until ctx is done. It reports each failure once.
func (s *Service) watch(ctx context.Context) {
	for {
		before, list := s.Unprotected(), s.scan(ctx)
		if ctx.Err() != nil {
			return
		}

		for _, u := range list {
			reported := slices.ContainsFunc(before, func(b api.UnprotectedVM) bool { return b.Failed && b.Name == u.Name && b.Libvirt == u.Libvirt })
			if u.Failed && !reported {
				s.proc.Event("warning", "vm.unprotected", u.Text())
			}
		}

		s.unprotected.Store(&list)
		select {
		case <-ctx.Done():
			return
		case <-s.changed:
		case <-time.After(scanInterval):
		}
	}
}

// scan applies the rules, and returns the unprotected VMs of every daemon that has a rule or a
// protected VM.
func (s *Service) scan(ctx context.Context) (list []api.UnprotectedVM) {
	s.mu.Lock()
	rules := s.host.Rules
	uris := slices.Collect(maps.Keys(rules))
	for machine, p := range s.protectors {
		if p.Libvirt != "" && s.active(machine) != nil {
			uris = append(uris, p.Libvirt)
		}
	}

	if s.hostDamage != nil {
		reason := api.Steps(api.Step(fmt.Sprintf("%v; repeat the command", s.hostDamage), "weir protect vm --all"),
			"or else delete both files and restart the gateway")
		list = append(list, api.UnprotectedVM{Failed: true, Reason: reason})
	}

	problems := s.problems
	s.mu.Unlock()
	defer func() { list = withProblems(list, problems) }()

	slices.Sort(uris)
	for _, uri := range slices.Compact(uris) {
		if domains, err := vm.Domains(ctx, uri); err != nil {
			list = append(list, api.UnprotectedVM{Libvirt: uri, Reason: err.Error(), Failed: rules[uri].All})
		} else {
			list = append(list, s.applyRule(ctx, uri, domains)...)
		}
	}

	return list
}

// protectByRule is like protect, but locks no disk, because a new VM is often started next. The
// caller holds mu.
func (s *Service) protectByRule(ctx context.Context, machine string, rule api.VMProtect, d vm.Domain) error {
	c, err := s.configOf(rule)
	if err != nil {
		return err
	}
	c.UUID = d.UUID
	if _, err := vm.Check(ctx, c, false); errors.Is(err, protect.ErrParked) {
		return fmt.Errorf("%w; %s", err, api.Step("start the VM, or repeat the command", "weir protect vm --all"))
	}
	_, err = s.protect(ctx, machine, rule, d)
	return err
}

// applyRule protects the new VMs of a daemon if it has a rule, and returns those that remain
// unprotected.
func (s *Service) applyRule(ctx context.Context, uri string, domains []vm.Domain) (list []api.UnprotectedVM) {
	s.mu.Lock()
	defer s.mu.Unlock()

	rule, identities := s.host.Rules[uri], s.protections.Identities()
	for _, d := range domains {
		c := s.coverageOf(d, identities)
		if c.machine != "" {
			_ = s.remember(d.UUID, c.machine) // the next scan tries again
		} else if c.retired {
			_ = s.rememberRetired(d.UUID)
		}

		if rule.All && c.machine == "" && !c.exempt {
			if s.knownMachines() == nil {
				list = append(list, api.UnprotectedVM{
					Name:    d.Name,
					Libvirt: uri,
					Reason:  "the cluster has not yet answered whether it has come from another host",
				})
				continue
			}
			if err := s.protectByRule(ctx, s.unusedName(d, identities), rule, d); err != nil {
				list = append(list, api.UnprotectedVM{Name: d.Name, Libvirt: uri, Reason: err.Error(), Failed: true})
			}
		} else if !c.copied && !c.away {
			list = append(list, api.UnprotectedVM{Name: d.Name, Libvirt: uri, Reason: c.reason, Failed: c.lost})
		}
	}

	return list
}
