package site

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
)

// This file waits for what the node reports.

// awaitListed waits until the node shows the VM's present name, host and power state, which it
// learns within seconds.
func (v *vm) awaitListed() (found api.MachineStatus) {
	v.t.Helper()
	power := map[bool]string{true: api.PowerRunning, false: api.PowerOff}[v.running]
	v.await("the node lists "+v.domain.Name+" as "+power+" at "+v.home.gateway, func() error {
		list, err := client.Do(v.t.Context(), v.api(node), calls.ListMachines, calls.None{})
		for _, found = range list.Items {
			if found.Name == v.machine && found.FreeAt.IsZero() && found.Home.Gateway == v.home.gateway && found.Home.Domain == v.domain.Name && found.Power == power {
				return nil
			}
		}
		return cmp.Or(err, fmt.Errorf("WRONG STATUS: %+v", list.Items))
	})

	if v.running {
		v.seenRunning = time.Now()
	}
	return found
}

// awaitOK returns as soon as the status is ok. It asks for no check of the plan.
func (s *site) awaitOK() {
	s.t.Helper()
	s.await("the status is ok", func() error {
		st, err := s.api(node).Status(s.t.Context())
		if err == nil && st.Health.State != api.HealthOK {
			err = fmt.Errorf("NOT OK: %+v", st.Health)
		}
		return err
	})
	s.log("the status is ok")
}

// awaitAdvice returns the first command that weir status prints once the node misses that many
// hosts.
func (s *site) awaitAdvice(lost int) []string {
	s.await("the node misses the lost hosts", func() error {
		if found := s.awaitStage(node, api.SiteHostLost); len(found.Hosts) != lost {
			return fmt.Errorf("WRONG STATUS: %+v", found)
		}
		return nil
	})

	out := s.weir(node, "status")
	_, advice, _ := strings.Cut(out, "\n") // the heading begins with weir too
	for line := range strings.Lines(advice) {
		if args, found := strings.CutPrefix(strings.TrimSpace(line), "weir "); found {
			return strings.Fields(args)
		}
	}

	s.t.Fatalf("NO ADVICE:\n%s", out)
	return nil
}

func (s *site) awaitReady() {
	s.await("the plan is ready", func() error {
		p, err := client.Do(s.t.Context(), s.api(node), calls.CheckPlan, calls.OfPlan{Plan: plan})
		if err == nil && !p.Readiness.Ready() {
			err = fmt.Errorf("NOT READY: %q", p.Readiness.Problems)
		}
		return err
	})
}

// checkNoRefusedDeletion checks that the minimum retention does not mistake ordinary work for an
// attack.
func (s *site) checkNoRefusedDeletion() {
	st, err := s.api(node).Status(s.t.Context())
	if s.must(err); slices.ContainsFunc(st.Alerts, func(a api.Alert) bool { return a.Rule == api.RuleDeletionRefused }) {
		s.t.Fatalf("FALSE ALERT: %+v", st.Alerts)
	}
}
