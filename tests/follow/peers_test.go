package follow

import (
	"strings"
	"testing"

	"github.com/weirstor/weir/tests/testenv"
)

//weir:full-only
func TestEveryHostPausesAFailedOverVM(t *testing.T) {
	s := newSite(t)
	s.join()
	s.checkStandby(s.a)
	s.a.Virsh(t, "destroy", "web")
	s.weir(s.node, "failover", "web", "--force")
	s.boot(s.b, inFile(s.image))
	s.awaitReport(s.b, "power it off")
	paused := func() bool { return strings.Contains(s.b.Virsh(t, "domstate", "web"), "paused") }
	testenv.Until(t, "the VM is paused", paused)

	s.must(s.node.Kill())
	s.must(s.b.gateway.Kill())
	s.b.Virsh(t, "resume", "web")
	s.b.gateway = s.start(s.b.gateway.Spec)
	testenv.Until(t, "the VM is paused without the cluster", paused)
}

//weir:full-only
func TestRestoreOnTheHostThatTheVMHasLeft(t *testing.T) {
	s := newSite(t)
	s.join()
	s.migrate(s.a, s.b, false)
	s.checkAdopted(s.b)
	s.awaitDropped(s.a)
	s.write(s.b) // only the undo snapshot can have it
	s.must(s.b.gateway.Stop())
	s.b.Virsh(t, "destroy", "web")
	out := s.weir(s.a.gateway, "restore", "web", "--at", s.snapshots[0], "--yes")
	undo := strings.Fields(out[strings.LastIndex(out, "weir restore"):])[1:]
	s.weir(s.a.gateway, append(undo, "--start", "--yes")...)
	s.checkProtected(s.a)
	s.checkHistory(s.a)
}
