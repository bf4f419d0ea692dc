package system

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/appliance/protect/vm/vmtest"
	"github.com/weirstor/weir/tests/testenv"
)

func (s *failbackSites) expectRunning(h *failbackHost, want ...string) {
	s.t.Helper()
	got := strings.Fields(h.libvirt.Virsh(s.t, "list", "--name", "--state-running"))
	if slices.Sort(got); !slices.Equal(got, want) {
		s.t.Fatalf("%s runs %q, want %q", h.name, got, want)
	}
}

// addStoppedVM returns when the node knows that the VM is off.
func (s *failbackSites) addStoppedVM(name string) *tinyVM {
	v := s.addVM(name, "raw", 4<<20, textBlocks(name))
	s.awaitProtected(s.home, name)
	s.home.libvirt.Virsh(s.t, "destroy", name)
	testenv.Until(s.t, name+" is known to be off", func() bool {
		return strings.Contains(s.weir(s.node, "machine", "list", "--json"), `"power": "off"`)
	})
	return v
}

// TestMoveOfTwoHosts moves a plan from the node, and fails it back one host at a time. One VM is
// off, and another cannot move at first.
//
//weir:extra
func TestMoveOfTwoHosts(t *testing.T) {
	s := startFailbackSites(t, testContext(t, 10*time.Minute), nil)
	gw1, gw2 := s.home, s.addHost("gw2", virttest.Start(t))
	db, wiki := s.addVM("db", "qcow2", 4<<20, textBlocks("db")), s.addVM("wiki", "raw", 4<<20, textBlocks("wiki"))
	s.home = gw2
	web, template := s.addVM("web", "raw", 4<<20, textBlocks("web")), s.addStoppedVM("template")
	s.awaitProtected(gw1, "db", "wiki")
	s.awaitProtected(gw2, "web")
	s.setPlan("[[gw1/db], [gw1/wiki, gw2/web, gw2/template]]")

	move := []string{"migrate", "cutover", "--plan", "shop"}
	if out := declined(t, s.ctx, gw1.Daemon, 1, move...); !strings.Contains(out, "--plan shop --host gw1") {
		t.Errorf("the refusal lacks the command for one host:\n%s", out)
	}

	hook := filepath.Join(gw1.Data, "hooks", "groups", "wiki", "quiesce")
	s.must(os.MkdirAll(filepath.Dir(hook), 0o700))
	s.must(os.WriteFile(hook, []byte("#!/bin/sh\nexit 1\n"), 0o700))
	db.write(gw1, db.model, 2<<20, textBlocks("last"))
	web.write(gw2, web.model, 2<<20, textBlocks("last"))
	t.Log(declined(t, s.ctx, s.node, 1, move...))
	s.expectRunning(s.standby, "db", "web")
	s.expectRunning(gw1, "wiki")
	s.expectRunning(gw2)

	s.awaitProtected(s.standby, "db", "web")
	s.must(os.Remove(hook))
	wiki.write(gw1, wiki.model, 2<<20, textBlocks("after the rollback"))
	s.weir(s.node, append(move, "--host", "gw1")...)
	t.Log(s.weir(s.node, move...))
	s.expectRunning(s.standby, "db", "web", "wiki")
	s.expectRunning(gw1)

	s.failback(s.node, api.StageWaiting, "--plan", "shop", "--machine", "web")
	s.failback(s.node, api.StageWaiting, "--plan", "shop", "--host", "gw2")
	if done := s.failback(gw2.Daemon, api.StageDone, "--plan", "shop", "--yes"); len(done.Machines) != 2 {
		t.Errorf("gw2 got %+v", done.Machines)
	}

	s.expectRunning(s.standby, "db", "wiki")
	s.expectRunning(gw2, "web")
	s.failback(s.node, api.StageWaiting, "--plan", "shop")
	s.failback(gw1.Daemon, api.StageDone, "--plan", "shop", "--yes")
	s.expectAsBefore(4)
	web.expectHome()
	s.expectEqual(template.image, template.model)
	s.home = gw1
	db.expectHome()
	wiki.expectHome()
}

// TestMoveOfAWholeSite moves a running VM, a VM that is off and a volume without a plan, and finishes
// the move.
//
//weir:extra
func TestMoveOfAWholeSite(t *testing.T) {
	s := startFailbackSites(t, testContext(t, 10*time.Minute), nil)
	web := s.addVM("web", "qcow2", 4<<20, textBlocks("web"))
	s.addStoppedVM("template")
	s.home.libvirt.Virsh(t, "autostart", "web")
	s.weir(s.home.Daemon, "volume", "create", "files", "4M")
	s.weir(s.home.Daemon, "disk", "add", "files", "raw", filepath.Join(s.disks, "files.img"))
	s.weir(s.home.Daemon, "wait", "files")
	s.awaitProtected(s.home, "web")
	web.write(s.home, web.model, 2<<20, textBlocks("last"))

	wants(t, declined(t, s.ctx, s.node, 5, "migrate", "cutover", "gw1"), "gw1/web: its machine is shut down", "weir migrate cutover gw1 --yes")
	s.expectRunning(s.home, "web")
	wants(t, s.weir(s.node, "migrate", "cutover", "gw1", "--yes"), "template, web", "weir volume attach files", "weir migrate finish gw1")
	s.expectRunning(s.standby, "web")
	s.expectRunning(s.home)
	if plans := s.weir(s.node, "recovery", "list"); strings.Contains(plans, "move.gw1") {
		t.Errorf("the temporary plan is left:\n%s", plans)
	}

	disk := filepath.Join(s.disks, "web-vda.raw")
	web.note(web.model, vmtest.ShutdownCounter, []byte{1})
	s.expectEqual(disk, web.model)

	// Nothing locks the disk of a VM that is off.
	off := filepath.Join(s.disks, "template-vda.raw")
	s.awaitProtected(s.standby, "web")
	s.awaitOutput(s.standby.Daemon, "template-vda", "volume", "list")
	failsWith(t, s.ctx, s.standby.Daemon, "disk add template-vda raw "+off, "is volume template-vda itself")

	s.awaitOutput(s.node, "weir migrate finish gw1", "status")
	wants(t, declined(t, s.ctx, s.node, 2, "migrate", "finish", "gw1"), "gw1/web, as ", "gw1/template, as ", "gw1/main, as ")
	wants(t, s.weir(s.node, "migrate", "finish", "gw1", "--yes"), "gateway gw1 is revoked", web.image)
	s.awaitOutput(s.home.Daemon, "is retired", "status")
	testenv.Until(t, "the old VM is off", func() bool { return s.home.libvirt.Virsh(t, "domstate", "web") == "shut off" })
	if started := s.home.libvirt.Virsh(t, "list", "--all", "--autostart", "--name"); started != "" {
		t.Errorf("the old host would start %s", started)
	}

	// The machines are at home and protected, and their disks cannot become standby disks.
	web.write(s.standby, web.model, 3<<20, textBlocks("at the new home"))
	s.weir(s.standby.Daemon, "snapshot", "create", "web-vda@home")
	s.expectRunning(s.standby, "web")
	if list := s.weir(s.node, "machine", "list"); strings.Contains(list, "two-copies") || strings.Contains(list, "moved") {
		t.Errorf("after the finish, the node lists:\n%s", list)
	}
	failsWith(t, s.ctx, s.node, "disk add template-vda raw "+off, "is volume template-vda itself")
}

// TestFailoverAfterAPartialMove fails a whole plan over, which must not disturb the machine that
// has already been moved.
//
//weir:full-only
func TestFailoverAfterAPartialMove(t *testing.T) {
	s := startFailbackSites(t, testContext(t, 10*time.Minute), nil)
	db := s.addVM("db", "raw", 4<<20, textBlocks("db"))
	s.addVM("web", "raw", 4<<20, textBlocks("web"))
	s.awaitProtected(s.home, "db", "web")
	s.setPlan("[[gw1/db], [gw1/web]]")
	s.weir(s.node, "migrate", "cutover", "--plan", "shop", "--machine", "db")
	s.awaitProtected(s.standby, "db")
	db.write(s.standby, db.model, 2<<20, textBlocks("after the move"))
	process := s.standby.libvirt.Virsh(t, "domid", "db")

	s.weir(s.node, "failover", "--plan", "shop", "--force")
	s.expectRunning(s.standby, "db", "gw1-web")
	if now := s.standby.libvirt.Virsh(t, "domid", "db"); now != process {
		t.Errorf("the failover has restarted the moved machine: its domain had the ID %s, and has %s", process, now)
	}

	s.awaitProtected(s.standby, "db", "web")
	s.failback(s.node, api.StageWaiting, "--plan", "shop")
	s.failback(s.home.Daemon, api.StageDone, "--plan", "shop", "--yes")
	s.expectRunning(s.home, "db", "web")
	db.expectHome()
}

// TestFailbackOfAStoppedVMOnAClone returns a VM that a failover to an earlier point has defined,
// and has never started. The idle gateway at home usually learns of the failover only while it
// authorizes the failback.
//
//weir:extra
func TestFailbackOfAStoppedVMOnAClone(t *testing.T) {
	s := startFailbackSites(t, testContext(t, 10*time.Minute), nil)
	template := s.addStoppedVM("template")
	s.setPlan("[{group: gw1/template, start: never}]")
	s.weir(s.home.Daemon, "snapshot", "create", "template-vda@old")
	s.weir(s.node, "failover", "--plan", "shop", "--force", "--at", "old")

	s.expectRunning(s.standby)
	s.failback(s.node, api.StageWaiting, "--plan", "shop")
	s.failback(s.home.Daemon, api.StageDone, "--plan", "shop", "--yes")
	s.expectAsBefore(1)
	s.expectRunning(s.home)
	s.expectEqual(template.image, template.model)
}
