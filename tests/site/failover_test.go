package site

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/digitalocean/go-libvirt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
)

const plan = "shop"

// absence is what the model keeps about the home of a VM that is at the standby site.
type absence struct {
	sent, stale machine               // the state that was failed over, and the state in which the VM was left at home
	spare       map[string]spareImage // at home
	overlays    []string              // in which the failbacks have saved unsent writes
	groupID     string
	unclear     bool // as in vm, for the VM at home
}

// roundTrip fails all VMs over and brings them home, and changes them at each step.
func (s *site) roundTrip() {
	s.changeVMs()
	s.failOver()
	s.changeVMs()
	s.failBack()
	s.awaitReady()
	s.checkNoRefusedDeletion()
	s.totals.roundTrips++
	s.log("passed round trip", fmt.Sprint(s.totals.roundTrips))
}

// checkNoRefusedDeletion checks that the minimum retention does not mistake ordinary work for an attack.
func (s *site) checkNoRefusedDeletion() {
	st, err := s.api(node).Status(s.t.Context())
	if s.must(err); slices.ContainsFunc(st.Alerts, func(a api.Alert) bool { return a.Rule == api.RuleDeletionRefused }) {
		s.t.Fatalf("FALSE ALERT: %+v", st.Alerts)
	}
}

func (s *site) anyVM() *vm { return s.vms[s.rand.IntN(len(s.vms))] }

func (s *site) changeVMs() {
	for range s.rand.IntN(3) {
		v := s.anyVM()
		v.change(changes)
		v.passTime()
	}
	if v := s.anyVM(); s.oneIn(6) && !v.onClone() {
		v.change(restores)
	}
}

// crash kills the node, or the gateway or libvirtd of a host, and starts it again. It spares a node that serves a VM's disks.
func (s *site) crash(h *host) {
	switch daemon := s.oneOf(node, h.gateway, "libvirtd"); {
	case daemon == "libvirtd":
		s.killLibvirt(h)
	case daemon != node || !slices.ContainsFunc(s.vms, (*vm).onClone):
		s.kill(daemon)
		s.boot(daemon)
	}
}

func (v *vm) onClone() bool { return v.away() && v.disks[0].opaque }

func (s *site) planFile() string {
	var machines []string
	for _, v := range s.vms {
		machines = append(machines, "{machine: "+v.machine+"}")
	}
	return s.file("yaml", fmt.Appendf(nil, "name: %s\nsteps: [[%s]]\n", plan, strings.Join(machines, ", ")))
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

// failOver either loses the source site, or fails over while it works. The guests write until then.
func (s *site) failOver() {
	command, lost, earlier := []string{"failover", "--plan", plan, "--force"}, !s.oneIn(4), s.oneIn(5) && len(s.vms) == 1
	sent, from := map[*vm]machine{}, map[*vm]int{}
	for _, v := range s.vms {
		if v.periodic > 0 {
			v.periodic = 0
			v.protect()
		}
		var snapshot string
		snapshot, sent[v] = v.bookmark()
		if from[v] = v.reached; earlier {
			command = append(command, "--at", snapshot)
			v.change(diskChanges)
			v.bookmark()
		}
	}
	s.repeat(node, "recovery", "set", s.planFile())
	s.awaitReady()

	candidates := map[*vm]history{}
	for _, v := range s.vms {
		v.race()
		if v.finishRace(); lost {
			s.kill(v.gateway())
		}
		if v.guest.suspend(); !earlier {
			candidates[v] = v.guest.states()[from[v]:]
		}
	}
	done := s.begin(node, command...)
	disturbed := s.oneIn(4) && !earlier
	if disturbed {
		time.Sleep(s.upTo(time.Second))
		s.crash(s.standby)
	}
	for _, v := range s.vms {
		v.leaveHome(sent[v], lost)
	}
	if r := <-done; r.err != nil && disturbed {
		s.repeat(node, command...)
	} else {
		s.must(r.err)
	}
	for _, v := range s.vms {
		v.arrive(candidates[v])
		s.boot(v.home.gateway)
	}
	for _, v := range s.vms {
		v.bookmark() // the standby site protects it
		s.await("the old VM does not run", v.checkOneCopy)
	}
}

// leaveHome makes the changes that never reach the standby site. It may leave the old VM running.
func (v *vm) leaveHome(sent machine, lost bool) {
	if lost && v.coin() {
		v.stop()
		v.change(diskChanges)
	}
	v.guest.suspend()
	v.absence = &absence{sent: sent, stale: v.remember(), spare: v.spare, unclear: v.unclear}
}

// arrive checks the copy at the standby site. It may have one of the states that have followed the snapshot.
func (v *vm) arrive(later history) {
	v.host, v.running, v.unclear, v.spare = v.standby, true, false, map[string]spareImage{}
	found := v.observe(v.host)
	for _, content := range later {
		newer := v.absence.sent
		newer.content = content
		if _, err := match(found, newer, machine{}); err == nil {
			v.absence.sent = newer
		}
	}
	v.expect(v.absence.sent, machine{})
	v.expectPower()
	v.resumeGuest()
}

func (v *vm) expectPower() {
	v.t.Helper()
	if state := v.power(v.host); state != map[bool]libvirt.DomainState{true: libvirt.DomainRunning, false: libvirt.DomainShutoff}[v.running] {
		v.t.Fatalf("WRONG MACHINE: %s has the state %d at %s; it should run: %t", v.machine, state, v.host.gateway, v.running)
	}
}

func (v *vm) checkOneCopy() error {
	if v.power(v.home) == libvirt.DomainRunning && v.power(v.standby) == libvirt.DomainRunning {
		return fmt.Errorf("TWO COPIES of %s are running", v.machine)
	}
	return nil
}
