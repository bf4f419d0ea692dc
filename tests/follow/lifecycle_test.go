package follow

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/tests/testenv"
)

func (s *site) prints(want string, out string) {
	s.t.Helper()
	if !strings.Contains(out, want) {
		s.t.Fatalf("the output lacks %q:\n%s", want, out)
	}
}

// awaitStandbyFiles waits until the standby directory has exactly these disks.
func (s *site) awaitStandbyFiles(want ...string) {
	s.t.Helper()
	testenv.Eventually(s.t, fmt.Sprint("the standby files are ", want), func() error {
		got, err := fs.Glob(os.DirFS(s.path("standby")), "*.raw")
		if !slices.Equal(got, want) {
			return fmt.Errorf("they are %v", got)
		}
		return err
	})
}

// defineOther defines a VM with a new UUID, which stays off.
func (s *site) defineOther(h *host, name string) {
	h.Define(s.t, fmt.Sprintf(`<domain type='qemu'><name>%s</name><memory unit='MiB'>16</memory><os><type arch='x86_64' machine='pc'>hvm</type></os>
<devices>%s<driver type='raw'/><target dev='vda'/></disk></devices></domain>`, name, inFile(s.file(s.content[:1<<20]))))
}

// storePacks lists the node's store packs that have data.
func (s *site) storePacks() string {
	return s.run("find", s.path("p1"), "-ignore_readdir_race", "-name", "*.pack", "-size", "+64k")
}

func (s *site) awaitHealthy() {
	s.t.Helper()
	s.await(s.node, "the node has no problem", func(st api.Status) bool { return st.Health.State == api.HealthOK && len(st.Alerts) == 0 })
}

//weir:extra
func TestDefaultsAndTasksAtTheNode(t *testing.T) {
	s := newSite(t)
	s.refused(s.a.gateway, "on a provider node", "cluster", "defaults", "--keep-last", "1")
	s.refused(s.node, "has no directory", "cluster", "defaults", "--standby", s.path("missing"))
	s.weir(s.node, "cluster", "defaults", "--keep-daily", "1", "--dry-run")
	s.prints("9 daily", s.weir(s.node, "snapshot", "retention", "web"))
	s.weir(s.node, "cluster", "defaults", "--keep-daily", "7", "--keep-weekly", "4", "--yes", "--standby", s.path("standby"))
	s.defineOther(s.b, "web")
	s.weir(s.b.gateway, s.protect(s.b, "--all")...)
	s.awaitStandbyFiles("b-web-vda.raw", "web-vda.raw")
	s.weir(s.b.gateway, "wait", "web-vda")

	for _, h := range []*host{s.a, s.b} {
		s.prints("7 daily, 4 weekly", s.weir(h.gateway, "snapshot", "retention", "web"))
	}

	s.weir(s.node, "snapshot", "retention", "web", "--keep-daily", "30")
	s.prints("own retention  web\n", s.weir(s.node, "cluster", "defaults", "--keep-daily", "8"))
	s.prints("8 daily", s.weir(s.node, "snapshot", "retention", "web", "--default", "--yes"))
	s.weir(s.node, "cluster", "defaults", "--keep-daily", "9")
	s.prints("9 daily", s.weir(s.node, "snapshot", "retention", "web"))

	s.weir(s.node, "disk", "add", "a/web-vda", "raw", s.path("second.raw"))
	s.weir(s.a.gateway, "wait", "web-vda")
	if got, _ := os.ReadFile(s.path("second.raw")); !bytes.Equal(got, s.content) {
		t.Error("the disk that was added at the node differs from the VM's disk")
	}

	points, err := s.node.Client.Snapshots(t.Context(), "b-web")
	s.must(err)
	s.weir(s.node, "snapshot", "name", fmt.Sprint("b-web@", points[0].Point.End), "kept")
	s.prints("kept", s.weir(s.b.gateway, "snapshot", "list", "web"))
}

//weir:extra
func TestRenamedVMs(t *testing.T) {
	s := newSite(t)
	s.defineOther(s.a, "db")
	s.weir(s.a.gateway, s.protect(s.a, "db")...)
	s.a.Virsh(t, "destroy", "web")

	rename := func(machine, from, to string) {
		s.a.Virsh(t, "domrename", from, to)
		renamed := func(st api.Status) bool { g, _ := st.Group(machine); return g.VMName == to }
		s.await(s.node, "the node knows the name "+to, renamed)
		s.await(s.a.gateway, "the gateway knows the name "+to, renamed)
	}

	rename("web", "web", "Shop")
	s.prints("web (VM Shop)", s.weir(s.node, "machine", "show", "Shop"))
	s.prints("web (VM Shop)", s.weir(s.a.gateway, "protect", "show", "Shop"))
	s.prints("s0", s.weir(s.node, "snapshot", "list", "Shop"))
	s.weir(s.node, "failover", "Shop", "--dry-run", "--force")

	for _, command := range []string{"protect resume Shop", "group show Shop", "group lag Shop", "wait --group Shop", "restore Shop --at s0 --dry-run", "restore web --at s0 --dry-run"} {
		s.weir(s.a.gateway, strings.Fields(command)...)
	}

	rename("db", "db", "web")
	rename("web", "Shop", "db")
	s.prints("web (VM db)", s.weir(s.node, "machine", "show", "web"))
	s.refused(s.a.gateway, "ambiguous", "restore", "web", "--at", "latest", "--yes")
	s.refused(s.a.gateway, "ambiguous", "protect", "stop", "db")
	s.refused(s.node, "ambiguous", "machine", "retire", "web", "--yes")
	st, err := s.node.Client.Status(t.Context())
	s.must(err)
	g, err := st.Group("web")
	s.must(err)
	s.prints("VM db", s.weir(s.a.gateway, "restore", g.ID, "--at", "s0", "--dry-run"))
	s.weir(s.node, "machine", "retire", g.ID, "--yes")
	s.prints("db (VM web)", s.weir(s.node, "machine", "show", "web"))
}

//weir:extra
func TestRetireAndCancel(t *testing.T) {
	s := newSite(t)
	s.weir(s.node, "cluster", "defaults", "--standby", s.path("standby"))
	s.awaitHealthy()
	s.refused(s.a.gateway, "on a provider node", "machine", "retire", "web", "--yes")
	s.refused(s.node, "locked for 7 days", "machine", "retire", "web", "--keep", "1", "--yes")
	s.refused(s.node, "add --yes", "machine", "retire", "web")

	retire := func() {
		s.awaitStandbyFiles("web-vda.raw")
		t.Log(s.weir(s.node, "machine", "retire", "web", "--keep", "30", "--yes"))
		s.awaitStandbyFiles()
		s.awaitDropped(s.a)
		s.awaitHealthy()
	}

	retire()
	if blocks := s.a.Virsh(t, "qemu-monitor-command", "web", `{"execute":"query-named-block-nodes"}`); strings.Contains(blocks, `"name":"weir-`) {
		t.Errorf("the VM still has a bitmap: %s", blocks)
	}

	s.weir(s.a.gateway, s.protect(s.a, "--all")...)
	s.awaitReport(s.a, "was retired")
	s.refused(s.a.gateway, "was retired", "group", "purge", "web", "--yes")
	s.refused(s.a.gateway, "was retired", s.protect(s.a, "web", "--adopt")...)
	s.refused(s.node, "was retired", "failover", "web", "--force")

	if !bytes.Equal(s.export("s0"), s.content) {
		t.Error("the snapshot of the retired machine has changed")
	}

	s.prints("weir protect vm web --adopt", s.weir(s.node, "machine", "retire", "web", "--cancel"))
	s.weir(s.a.gateway, s.protect(s.a, "web", "--adopt")...)
	s.checkProtected(s.a)
	s.checkHistory(s.a)
	s.awaitStandbyFiles("web-vda.raw")
	s.checkStandby(s.a)

	s.a.Virsh(t, "destroy", "web")
	s.a.Virsh(t, "undefine", "web")
	retire()
	s.prints("weir restore web --at latest", s.weir(s.node, "machine", "retire", "web", "--cancel"))
	s.weir(s.a.gateway, "restore", "web", "--at", "latest", "--dir", s.dir, "--start", "--yes")
	s.checkProtected(s.a)

	retire()
	s.weir(s.a.gateway, s.protect(s.a, "web", "--every", "1h")...) // a new machine with the name of the retired one
	s.awaitStandbyFiles("web-vda.raw")
	s.checkProtected(s.a)
	s.awaitHealthy()
	s.prints("retired", s.weir(s.node, "machine", "list"))
}

// TestRetireWithoutTheHost also kills the node after the request. The host returns when the cluster
// has deleted the machine.
//
//weir:extra
func TestRetireWithoutTheHost(t *testing.T) {
	s := newSite(t)
	s.weir(s.a.gateway, s.protect(s.a, "--all")...)
	s.checkStandby(s.a)
	s.awaitHealthy()
	s.must(s.a.gateway.Kill())
	s.weir(s.node, "machine", "retire", "web", "--yes")
	s.must(s.node.Kill())
	s.node = s.start(s.node.Spec)
	s.awaitStandbyFiles()
	s.awaitHealthy()
	s.prints(".pack", s.storePacks())
	s.weir(s.node, "cluster", "retention", "none", "--shorten") // or the points stay for a week
	s.weir(s.node, "machine", "retire", "web", "--keep", "none", "--yes")
	s.await(s.node, "the group is deleted", func(st api.Status) bool { return len(st.Matching("web")) == 0 })
	testenv.Until(t, "the store packs are deleted", func() bool { return s.storePacks() == "" })
	s.a.gateway = s.start(s.a.gateway.Spec)
	s.awaitDropped(s.a)
	s.awaitReport(s.a, "was retired")
	s.awaitHealthy()
}

//weir:extra
func TestRetireKeepsTheDisksOfAFailover(t *testing.T) {
	s := newSite(t)
	s.checkStandby(s.a)
	s.a.Virsh(t, "destroy", "web")
	s.weir(s.node, "failover", "web", "--force")

	awaitPower := func(want string) {
		s.await(s.node, "the copy's power state is "+want, func(api.Status) bool {
			m, _ := client.Do(t.Context(), s.node.Client, calls.GetMachineStatus, calls.OfMachine{Machine: "web"})
			return m.Live.Power == want
		})
	}

	s.boot(s.b, inFile(s.path("standby/web-vda.raw")))
	awaitPower("running")
	s.refused(s.node, "is running", "machine", "retire", "web", "--yes")
	s.b.Virsh(t, "destroy", "web")
	awaitPower("")
	s.prints("the disk p1:"+s.path("standby/web-vda.raw"), s.weir(s.node, "machine", "retire", "web", "--yes"))
	s.awaitDropped(s.a)
	s.awaitHealthy()
	s.weir(s.node, "cluster", "retention", "none", "--shorten") // or the points stay for a week
	s.weir(s.node, "machine", "retire", "web", "--keep", "none", "--yes")
	s.await(s.node, "the group is deleted", func(st api.Status) bool { return len(st.Matching("web")) == 0 })
	s.awaitStandbyFiles("web-vda.raw")
}
