package follow

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/protect/vm/vmtest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

//weir:extra
func TestProtectionFollowsMigration(t *testing.T) {
	s := newSite(t)
	s.weir(s.a.gateway, "snapshot", "schedule", "set", "nightly", "--group", "web", "--at", "02:00", "--expire", "14d")
	s.migrate(s.a, s.b, true)
	s.refused(s.b.gateway, "that this gateway may adopt", s.protect(s.b, "web", "--adopt")...)
	s.refused(s.b.gateway, "on a provider node", "cluster", "site", "home", "a", "b")
	s.join()
	s.checkAdopted(s.b)
	s.awaitDropped(s.a)
	s.refused(s.a.gateway, "still protects its machine", "group", "restore", "web", "--from", "b/web")

	s.weir(s.a.gateway, s.protect(s.a, "--all")...) // it must not make the VM a new machine
	s.awaitLocalCopy(s.b, api.LocalCopyFull)
	s.weir(s.b.gateway, s.protect(s.b, "web", "--every", "1h", "--local-copy", "none")...)
	s.migrate(s.b, s.a, false, "--undefinesource")
	s.checkAdopted(s.a)
	s.awaitLocalCopy(s.a, api.LocalCopyNone)
	s.awaitDropped(s.b)
	s.checkStandby(s.a)
	s.checkHistory(s.a)

	if out := s.weir(s.a.gateway, "snapshot", "schedule", "list", "--group", "web"); !strings.Contains(out, "nightly") {
		t.Errorf("the schedule has not followed the VM:\n%s", out)
	}
}

func (s *site) awaitLocalCopy(h *host, want string) {
	s.t.Helper()
	s.await(h.gateway, "the local copy is "+want, func(st api.Status) bool { return st.Protections()[0].LocalCopy == want })
}

// TestAdoptionSurvivesKills kills the new gateway as soon as a step has created its file, together
// with one of the other daemons.
//
//weir:full-only
func TestAdoptionSurvivesKills(t *testing.T) {
	s := newSite(t)
	s.join()

	from, to := s.a, s.b
	for i, file := range []string{"vms/web/adoption.json", "group-records/web.json", "groups/web.restoring", "groups/web", "groups/web/protection.json", "vms/web/vm.json"} {
		s.must(from.gateway.Kill())
		s.migrate(from, to, i%2 == 0)
		from.gateway = s.start(from.gateway.Spec)
		s.killAt(to, file)

		if i%2 == 0 {
			s.must(s.node.Kill())
			s.node = s.start(s.node.Spec)
		} else {
			s.must(from.gateway.Kill())
			from.gateway = s.start(from.gateway.Spec)
		}

		to.gateway = s.start(to.gateway.Spec)
		s.checkAdopted(to)
		s.awaitDropped(from)
		from, to = to, from
	}

	s.checkStandby(from)
	s.checkHistory(from)
}

// TestResumedAdoptionLeavesAFailoverAlone uses a gateway that was granted the group, because the
// cluster lets that one take it at any time.
//
//weir:full-only
func TestResumedAdoptionLeavesAFailoverAlone(t *testing.T) {
	s := newSite(t)
	s.join()
	s.weir(s.node, "group", "grant", "a/web", "--to", "b")
	s.migrate(s.a, s.b, false)
	s.killAt(s.b, "vms/web/adoption.json")
	s.weir(s.node, "failover", "web", "--force")
	s.b.gateway = s.start(s.b.gateway.Spec)
	s.awaitDomain(s.b, "paused", "disable")
	s.awaitReport(s.b, "runs at the standby site")
}

// killAt kills a gateway once a file exists, or the adoption is complete.
func (s *site) killAt(h *host, file string) {
	exists := func(file string) bool {
		_, err := os.Stat(filepath.Join(h.gateway.Data, file))
		return err == nil
	}

	testenv.Until(s.t, h.name+" has created "+file, func() bool {
		for range 5000 {
			if exists(file) || exists("vms/web/vm.json") {
				return true
			}
			time.Sleep(time.Millisecond)
		}
		return false
	})

	s.must(h.gateway.Kill())
	testenv.Progress(s.t, "killed %s at %s; the adoption was in progress: %t", h.name, file, exists("vms/web/adoption.json"))
}

//weir:full-only
func TestColdMoveAndClone(t *testing.T) {
	s := newSite(t)
	s.join()
	s.boot(s.b, inFile(s.file(make([]byte, diskBytes))))
	s.awaitReport(s.b, "it is a clone")
	s.refused(s.b.gateway, "still protects", s.protect(s.b, "web", "--adopt")...)
	s.refused(s.b.gateway, "if it is a clone", s.protect(s.b, "web")...)
	s.checkProtected(s.a)
	s.b.Virsh(t, "destroy", "web")
	s.b.Virsh(t, "undefine", "web")
	s.await(s.b.gateway, "the clone is forgotten", func(st api.Status) bool { return len(st.UnprotectedVMs) == 0 })
	s.checkProtected(s.a)

	// The VM runs on copied images, and is off again before it can be adopted.
	s.a.Virsh(t, "destroy", "web")
	s.must(s.a.gateway.Kill())
	s.image = s.file(s.content)
	s.boot(s.b, inFile(s.image))
	s.write(s.b)
	s.awaitReport(s.b, "has not handed")
	s.b.Virsh(t, "destroy", "web")
	s.awaitReport(s.b, "does not run here")
	s.a.gateway = s.start(s.a.gateway.Spec)
	s.weir(s.a.gateway, "migrate", "start", "web", "--wait")
	s.refused(s.a.gateway, "has run at gateway b", "migrate", "cutover", "web")
	s.b.Virsh(t, "start", "web")
	s.checkAdopted(s.b)
	s.awaitDropped(s.a)

	// The host fails, and still has its outdated copy when the VM returns.
	s.must(s.b.gateway.Stop())
	s.b.Virsh(t, "destroy", "web")
	s.boot(s.a, inFile(s.image))
	s.weir(s.a.gateway, s.protect(s.a, "web", "--adopt")...)
	s.checkAdopted(s.a)
	s.migrate(s.a, s.b, false)
	s.b.gateway = s.start(s.b.gateway.Spec)
	s.awaitDropped(s.a)
	s.checkAdopted(s.b)
	s.checkStandby(s.b)
	s.checkHistory(s.b)
}

func (s *site) awaitDomain(h *host, state, autostart string) {
	s.t.Helper()
	want := regexp.MustCompile(`(?s)State: +` + state + `.*Autostart: +` + autostart)
	s.await(h.gateway, "the VM is "+state, func(api.Status) bool { return want.MatchString(h.Virsh(s.t, "dominfo", "web")) })
}

func (s *site) awaitAlert(d *harness.Daemon, firing bool) {
	s.t.Helper()
	s.await(d, fmt.Sprint("the alert fires: ", firing), func(st api.Status) bool {
		return firing == slices.ContainsFunc(st.Alerts, func(a api.Alert) bool { return a.Rule == api.RuleTwoCopies })
	})
}

//weir:full-only
func TestFailedOverSourceIsPaused(t *testing.T) {
	s := newSite(t)
	s.a.Virsh(t, "autostart", "web")
	s.checkStandby(s.a)
	s.must(s.a.gateway.Kill())
	s.weir(s.node, "failover", "a/web", "--force")
	s.a.gateway = s.start(s.a.gateway.Spec)
	s.awaitDomain(s.a, "paused", "disable")
	s.refused(s.a.gateway, "has moved to the standby site", s.protect(s.a, "web", "--adopt")...)
	s.awaitAlert(s.node, true)
	s.awaitAlert(s.a.gateway, true)
	s.a.Virsh(t, "destroy", "web")
	s.awaitAlert(s.node, false)

	s.must(errors.Join(s.a.gateway.Kill(), s.node.Kill()))
	s.a.Virsh(t, "start", "web")
	s.a.gateway = s.start(s.a.gateway.Spec)
	s.awaitDomain(s.a, "paused", "disable")

	s.node = s.start(s.node.Spec)
	s.weir(s.a.gateway, "group", "takeover", "web")
	s.awaitDomain(s.a, "paused", "enable")
	s.a.Virsh(t, "resume", "web")
	s.weir(s.a.gateway, s.protect(s.a, "web", "--adopt")...)
	s.checkProtected(s.a)
	s.awaitDomain(s.a, "running", "enable")
}

// TestMovedSourceIsPaused restarts the old host after a cutover, and then abandons the copy.
//
//weir:extra
func TestMovedSourceIsPaused(t *testing.T) {
	s := newSite(t)
	s.a.Virsh(t, "autostart", "web")
	s.checkStandby(s.a)
	s.weir(s.a.gateway, "migrate", "start", "web", "--wait")
	s.weir(s.a.gateway, "migrate", "cutover", "web")
	s.awaitDomain(s.a, "paused", "disable")

	s.must(s.a.gateway.Kill())
	s.a.Virsh(t, "destroy", "web")
	s.a.Virsh(t, "start", "web")
	s.a.gateway = s.start(s.a.gateway.Spec)
	s.awaitDomain(s.a, "paused", "disable")

	s.weir(s.a.gateway, "group", "takeover", "web")
	s.awaitDomain(s.a, "paused", "enable")
}

// TestAdoptionAtTheStandbySite fails over to an earlier point, on whose clone the VM then runs.
//
//weir:full-only
func TestAdoptionAtTheStandbySite(t *testing.T) {
	s := newSite(t)
	earlier := slices.Clone(s.content)
	s.checkProtected(s.a)
	s.must(s.a.gateway.Kill())
	s.weir(s.node, "group", "grant", "a/web", "--to", "b")
	out := s.weir(s.node, "failover", "a/web", "--force", "--at", s.snapshots[0], "--disk", "web-vda="+s.path("standby/earlier.raw"))
	clone := regexp.MustCompile(`failover-[0-9a-f]+`).FindString(out)
	address, port, _ := strings.Cut(s.clones, ":")
	s.content = earlier
	s.boot(s.b, fmt.Sprintf(`<disk type='network'><source protocol='nbd' name='web-vda@%s'><host name='%s' port='%s'/></source>`, clone, address, port))
	s.checkAdopted(s.b)
	s.checkHistory(s.b)
	s.a.gateway = s.start(s.a.gateway.Spec)
	s.awaitDomain(s.a, "paused", "disable")
	s.awaitDomain(s.b, "running", "disable")
}

//weir:full-only
func TestLostGateway(t *testing.T) {
	s := newSite(t)
	s.join()
	s.migrate(s.a, s.b, false)
	s.checkAdopted(s.b)

	lose := func(backup string) {
		s.must(errors.Join(s.b.gateway.Stop(), os.RemoveAll(s.b.gateway.Data)))
		s.write(s.b)
		if backup != "" {
			s.run(s.binary, "backup", "restore", backup, "--data", s.b.gateway.Data)
		}
		s.b.gateway = s.start(s.b.gateway.Spec)
	}

	backup := s.path("backup.tar")
	s.run(s.binary, "backup", "config", backup, "--data", s.b.gateway.Data)
	lose(backup)
	s.awaitReport(s.b, "no current copy")
	s.weir(s.b.gateway, "group", "restore", "web", "--from", "b/web")
	s.checkProtected(s.b)

	lose("")
	s.weir(s.b.gateway, "group", "restore", "web", "--from", "b/web")
	s.await(s.b.gateway, "the machine is waiting", func(st api.Status) bool {
		return len(st.Protections()) == 1 && st.Protections()[0].State == api.ProtectionWaiting
	})

	lose("")
	s.weir(s.b.gateway, s.protect(s.b, "--all", "--adopt")...)
	s.checkAdopted(s.b)
	s.checkStandby(s.b)
	s.checkHistory(s.b)
}

//weir:full-only
func TestNoCutoverOfVanishedQEMU(t *testing.T) {
	s := newSite(t)
	plain := vmtest.New(t, vmtest.Options{Name: "db", Formats: []string{"raw"}, Size: diskBytes})
	plain.Start()
	s.weir(s.b.gateway, "protect", "vm", "db", "--qmp", plain.QMP, "--scratch", plain.Scratch+":64M", "--every", "1h", "--standby", s.path("standby"))
	s.await(s.b.gateway, "the standby disk is ready", func(st api.Status) bool { return st.Protections()[0].StandbyState == api.StandbyDisksReady })
	plain.Stop()
	s.weir(s.b.gateway, "migrate", "start", "db", "--wait")
	s.refused(s.b.gateway, "was shut down or has migrated", "migrate", "cutover", "db")
	plain.Start()
	s.weir(s.b.gateway, "migrate", "cutover", "db")
}

//weir:full-only
func TestSuspectPointsStayMarked(t *testing.T) {
	s := newSite(t)
	s.join()
	image, err := os.OpenFile(s.image, os.O_WRONLY, 0)
	s.must(err)
	s.content[0]++
	_, err = image.Write(s.content[:1]) // QEMU does not track this write
	s.must(errors.Join(err, image.Close()))
	s.refused(s.a.gateway, "differ", "verify", "--group", "web")
	s.checkProtected(s.a)
	s.migrate(s.a, s.b, false)
	s.checkAdopted(s.b)

	if out := s.weir(s.node, "snapshot", "list", "web-vda"); !strings.Contains(out, "suspect") {
		t.Errorf("no point is marked after the adoption:\n%s", out)
	}
}
