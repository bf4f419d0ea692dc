package site

import (
	"fmt"
	"slices"
	"time"

	"github.com/digitalocean/go-libvirt"
)

// absence is what the model keeps about the home of a VM that is at the standby site.
type absence struct {
	sent, stale machine               // the state that was failed over, and the state in which the VM was left at home
	spare       map[string]spareImage // at home
	overlays    []string              // in which the failbacks have saved unsent writes
	groupID     string
	unclear     bool // as in vm, for the VM at home
}

// crash kills the node, or the gateway or libvirtd of a host, and starts it again. It spares a node
// that serves a VM's disks.
func (s *site) crash(h *host) {
	switch daemon := s.oneOf(node, h.gateway, "libvirtd"); {
	case daemon == "libvirtd":
		s.killLibvirt(h)
	case daemon != node || !slices.ContainsFunc(s.vms, (*vm).onClone):
		s.restart(daemon)
	}
}

func (v *vm) onClone() bool { return v.away() && v.disks[0].opaque }

// failover describes a failover.
type failover struct {
	selection
	lost    bool // the gateways of the selected VMs are killed first
	advised bool // the operator waits for the node's advice, and runs that instead of forcing the failover
	earlier bool // to a snapshot of the only selected VM

	alsoLost string // a further gateway that is killed, and stays down
}

// failOver begins when the status is ok. The guests write until then. A VM that was shut down just
// before must start too.
func (s *site) failOver(f failover) {
	command := append([]string{"failover", "--plan", plan, "--force"}, f.flags...)
	snapshots, sent := s.prepareToLeave()
	if v := f.vms[0]; f.earlier {
		command = append(command, "--at", snapshots[v])
		v.change(diskChanges)
		v.bookmark()
	}

	s.awaitOK()

	var lost []*host
	candidates := map[*vm]history{}
	for _, v := range f.vms {
		v.race()
		if v.finishRace(); f.lost && !slices.Contains(lost, v.home) {
			lost = append(lost, v.home)
			s.kill(v.gateway())
		}
		if v.guest.suspend(); !f.earlier {
			candidates[v] = v.guest.states()[v.reached:]
		}
	}

	if f.alsoLost != "" {
		s.kill(f.alsoLost)
	}
	if f.advised {
		command = s.awaitAdvice(len(lost))
	}

	finish := s.beginDisturbed(command, s.oneIn(4) && !f.earlier, time.Second, s.standby)
	for _, v := range f.vms {
		v.leaveHome(sent[v], f.lost)
	}

	finish()
	for _, v := range f.vms {
		v.arrive(candidates[v], !v.template)
	}

	for _, h := range lost {
		s.boot(h.gateway)
	}

	s.expectProtection()
}

// move makes a planned move, which must keep every write and the power states.
func (s *site) move(chosen selection) {
	s.prepareToLeave()
	s.awaitOK()

	running := map[*vm]bool{}
	for _, v := range chosen.vms {
		v.guest.suspend()
		v.leaveHome(v.remember(), false)
		running[v], v.running, v.host = v.running, false, s.standby
	}

	command := append([]string{"migrate", "cutover", "--plan", plan}, chosen.flags...)
	s.beginDisturbed(command, s.oneIn(3), 5*time.Second, pick(s, []*host{s.standby, chosen.vms[0].home}))()
	for _, v := range chosen.vms {
		v.arrive(nil, running[v])
	}

	s.expectProtection()
}

// beginDisturbed starts a command at the node, and may cause a crash within some time. Only then
// may finish repeat the command.
func (s *site) beginDisturbed(command []string, disturbed bool, within time.Duration, h *host) (finish func()) {
	done := s.begin(node, command...)
	if disturbed {
		time.Sleep(s.upTo(within))
		s.crash(h)
	}

	return func() {
		if r := <-done; r.err != nil && disturbed {
			s.repeat(node, command...)
		} else {
			s.must(r.err)
		}
	}
}

// expectProtection checks that the standby site protects the VMs that have arrived, and that the
// others are still protected at home.
func (s *site) expectProtection() {
	for _, v := range s.vms {
		if v.bookmark(); v.away() {
			v.unclear = !v.running // it has never run here
			s.await("the old VM does not run", v.checkOneCopy)
		}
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

// arrive checks the copy at the standby site. It may have one of the states that have followed the
// snapshot.
func (v *vm) arrive(later history, running bool) {
	v.host, v.running, v.unclear, v.spare = v.standby, running, false, map[string]spareImage{}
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
