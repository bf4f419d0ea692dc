package restore

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// peer is the second host of the site.
type peer struct {
	*virttest.Daemon
	gateway *harness.Daemon
}

func (s *site) startPeer() peer {
	p := peer{virttest.Start(s.t), s.startGateway("gw2")}
	s.at(s.node, "cluster", "site", "home", "gw", "gw2")
	s.at(p.gateway, "protect", "vm", "--all", "--once", "--libvirt", p.URI, "--scratch", s.Scratch+":64M")
	s.awaitMachine(s.Images[0])
	return p
}

func (s *site) at(d *harness.Daemon, args ...string) string {
	s.t.Helper()
	out, err := s.try(d, args...)
	s.must(err)
	return out
}

// awaitMachine waits until the node's description of the machine has the text.
func (s *site) awaitMachine(text string) {
	s.t.Helper()
	testenv.Until(s.t, "the node reports "+text, func() bool {
		out, _ := s.try(s.node, "machine", "show", "web", "--json")
		return strings.Contains(out, text)
	})
}

// moveTo makes the other methods use the peer, once the cluster has noticed the loss of the first
// host.
func (s *site) moveTo(p peer) {
	s.gateway, s.Libvirt = p.gateway, p.Daemon
	var err error
	testenv.Until(s.t, "the first gateway is known to be down", func() bool {
		_, err = s.try(s.gateway, "restore", "web", "--at", "good", "--dry-run")
		return err == nil || !strings.Contains(err.Error(), "still protects")
	})
	s.must(err)
	if list := s.weir("group", "list"); strings.Contains(list, "web") {
		s.t.Fatalf("the dry run has taken the machine over:\n%s", list)
	}
}

// checkContinued checks that the running VM is protected with its settings and its history.
func (s *seesaw) checkContinued(snapshot string) {
	s.t.Helper()
	s.want("web", s.snapshots[snapshot])
	s.await("the machine is protected", func(p api.Protection) bool {
		return p.State == api.ProtectionActive && p.Every == 3600 && p.Point != nil
	})

	s.awaitMachine(`"state": "protected"`)
	all, named := s.states()
	for i, state := range all {
		if state != named[snapshot] && (i == 0 || state != named["good"] && state != named["later"]) {
			s.t.Fatalf("point %d from the newest has the wrong content", i)
		}
	}

	s.awaitPins(0)
}

//weir:extra
func TestRestoreOnAnotherHost(t *testing.T) {
	s := startSeesaw(t)
	p := s.startPeer()
	s.refused(p.gateway, "gateway gw still protects", "web", "--at", "good", "--yes")
	s.must(s.gateway.Stop())
	s.must(os.Remove(s.Images[0]))
	s.must(os.Remove(s.Images[1]))
	s.moveTo(p)
	s.weir("restore", "web", "--at", "good", "--dir", virttest.Dir(t), "--start", "--yes")
	s.checkContinued("good")

	// That host is installed again, and keeps its VM with one of the disks.
	p.Virsh(t, "destroy", "web")
	s.must(os.Remove(strings.Fields(p.Virsh(t, "domblklist", "web"))[1]))
	s.must(s.gateway.Stop())
	s.must(os.RemoveAll(s.gateway.Data))
	s.gateway = s.start(s.gateway.Spec)
	restored := s.weir("restore", "web", "--at", "later", "--libvirt", p.URI, "--yes")
	s.want("web", s.snapshots["later"])
	s.undo(restored)
	s.want("web", s.snapshots["good"])
	s.awaitEnd()
	s.weir("verify", "web-hda")
}

//weir:extra
func TestOtherHostsGuardAHalfRestoredVM(t *testing.T) {
	s := startSeesaw(t)
	p := s.startPeer()
	p.Define(t, s.Libvirt.Virsh(t, "dumpxml", "web"))
	p.Virsh(t, "autostart", "web")
	autostarts := func() bool { return strings.Contains(p.Virsh(t, "list", "--all", "--autostart"), "web") }
	s.interrupt("half-written", s.killGateway)
	testenv.Until(t, "the autostart flag is cleared", func() bool { return !autostarts() })

	testenv.Eventually(t, "the images are unlocked", func() error {
		_, err := p.TryVirsh("start", "web")
		return err
	})

	testenv.Until(t, "the VM is paused", func() bool { return strings.Contains(p.Virsh(t, "domstate", "web"), "paused") })
	if _, err := s.try(p.gateway, "protect", "vm", "web", "--adopt", "--libvirt", p.URI); err == nil || !strings.Contains(err.Error(), "has not finished writing") {
		t.Fatalf("adopting the half-written VM: %v", err)
	}

	p.Virsh(t, "destroy", "web")

	lost := s.gateway.Spec
	s.moveTo(p)
	advice := regexp.MustCompile(`weir restore .*`).FindString(s.at(s.node, "machine", "show", "web"))
	s.follow(advice + " --start --yes")
	s.checkContinued("good")
	testenv.Until(t, "the autostart flag is back", autostarts)

	s.gateway = s.start(lost)
	s.awaitEnd() // its record must not outlive the takeover
}
