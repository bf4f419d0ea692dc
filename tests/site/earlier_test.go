package site

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/digitalocean/go-libvirt"
)

func init() { scenarios["earlier-point"] = failOverAgain }

// failOverAgain finds the data of a failover bad, and repeats it with an earlier point. The standby
// host then restarts.
func failOverAgain(t *testing.T, l *lab) {
	s := newSite(t, l)
	s.populate(1)
	v, all := s.vms[0], selection{vms: s.vms}
	snapshot, good := v.bookmark()
	s.failOver(failover{selection: all, lost: true})

	v.stop()
	v.virsh("undefine", "--keep-nvram")
	s.weir(node, "failover", "--plan", plan, "--force", "--at", snapshot)
	v.absence.sent = good
	v.arrive(nil, true)
	s.expectProtection()

	_, _ = v.home.TryVirsh("destroy", v.machine) // the status would name the outdated copy first
	v.bootBeforeNode()
	v.killQEMU()

	s.await("the status reports the crashed VM", func() error {
		st, err := s.api(node).Status(t.Context())
		if err == nil && !strings.Contains(st.Health.Reason, "is down at the standby site") {
			err = fmt.Errorf("WRONG STATUS: %+v", st.Health)
		}
		return err
	})

	v.start()
	s.expectProtection()
	s.failBack(all)
	s.awaitReady()
}

// bootBeforeNode stands in for a restart of the standby host, in which libvirt's autostart precedes
// the node.
func (v *vm) bootBeforeNode() {
	v.stop()
	v.kill(node)
	if _, err := v.host.TryVirsh("start", v.domain.Name); err == nil {
		v.t.Fatal("the VM does not depend on the node")
	}

	v.boot(node)
	v.await("the VM starts with its host", func() error {
		if v.power(v.host) != libvirt.DomainRunning {
			return errors.New("WRONG MACHINE: it is off")
		}
		return nil
	})

	v.running = true
	v.resumeGuest()
	v.bookmark()
}
