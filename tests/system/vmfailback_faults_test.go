package system

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

var shopFailback = api.FailbackRequest{FailbackScope: api.FailbackScope{Plan: "shop"}}

// awaitOutput repeats a command until it prints a text, whatever its exit code.
func (s *failbackSites) awaitOutput(d *harness.Daemon, text string, args ...string) (out string) {
	s.t.Helper()
	testenv.Eventually(s.t, fmt.Sprintf("weir %s prints %q", args, text), func() error {
		if out, _ = harness.Run(s.ctx, append(append([]string{weirBinary}, args...), "--admin", d.Addresses.Admin)...); !strings.Contains(out, text) {
			return errors.New(out)
		}
		return nil
	})
	testenv.Progress(s.t, "%s", out)
	return out
}

// advised returns the arguments of the first command in out that starts with prefix, without the
// program.
func (s *failbackSites) advised(out, prefix string) []string {
	s.t.Helper()
	for line := range strings.Lines(out) {
		if strings.HasPrefix(strings.TrimSpace(line), prefix) {
			return strings.Fields(strings.ReplaceAll(line, "'", ""))[1:]
		}
	}
	s.t.Fatalf("no command starts with %q:\n%s", prefix, out)
	return nil
}

func (s *failbackSites) runAdvisedVirsh(out string) {
	s.t.Helper()
	run(s.t, s.ctx, append([]string{"virsh"}, s.advised(out, "virsh -c ")...)...)
}

// failOver fails the plan over while the home gateway is killed, and starts that gateway again.
func (s *failbackSites) failOver(vms ...*tinyVM) {
	s.weir(s.node, "failover", "--plan", "shop", "--force")
	s.home.Daemon = start(s.t, s.ctx, s.home.Spec)
	for _, v := range vms {
		s.awaitProtected(s.standby, v.name)
		v.write(s.standby, v.model, 1<<20, textBlocks("away"))
		s.weir(s.standby.Daemon, "snapshot", "create", v.name+"-vda@away")
	}
}

func (s *failbackSites) hold() {
	s.t.Helper()
	s.failback(s.node, api.StageWaiting, "--plan", "shop", "--hold")
	s.failback(s.home.Daemon, api.StageHeld, "--plan", "shop", "--yes")
}

func (v *tinyVM) expectRunning(h *failbackHost) {
	v.t.Helper()
	if state := h.libvirt.Virsh(v.t, "domstate", v.domainAt(h)); state != "running" {
		v.t.Fatalf("at %s, %s is %s", h.name, v.name, state)
	}
}

// awaitKnownToRun waits until the cluster knows that a restarted VM is running. A failover does not
// start one that was only seen shut off.
func (v *tinyVM) awaitKnownToRun() {
	v.t.Helper()
	v.awaitOutput(v.node, `"power": "`+api.PowerRunning+`"`, "machine", "show", v.name, "--json")
}

func (s *failbackSites) expectSavedBlocks(dir string, want bool) {
	s.t.Helper()
	if files, _ := filepath.Glob(filepath.Join(dir, "*.undo-*")); len(files) > 0 != want {
		s.t.Errorf("%s has the saved blocks %q", dir, files)
	}
}

// TestFailbackOfAVMThatCannotStart loses an ISO file before the failover, before the shutdown, and
// in a way that only the start shows.
//
//weir:full-only
func TestFailbackOfAVMThatCannotStart(t *testing.T) {
	s := startFailbackSites(t, testContext(t, 20*time.Minute), nil)
	web, iso := s.addVM("web", "qcow2", 8<<20, textBlocks("web")), filepath.Join(s.dir, "cd.iso")
	s.awaitProtected(s.home, "web")
	s.setPlan("[[{group: gw1/web}]]")
	insert := func() { s.home.libvirt.Virsh(t, "change-media", "web", "hdc", iso, "--config") }
	s.home.libvirt.Virsh(t, "attach-disk", "web", iso, "hdc", "--type", "cdrom", "--sourcetype", "file", "--config")

	awaitNotReady := func() {
		s.must(s.home.Kill())
		s.home.Daemon = start(t, s.ctx, s.home.Spec)
		s.awaitOutput(s.node, "cannot fail back", "recovery", "check", "shop")
	}

	awaitNotReady()
	s.runAdvisedVirsh(s.awaitOutput(s.node, iso, "machine", "show", "web"))
	s.awaitOutput(s.node, "plan shop is ready", "recovery", "check", "shop")
	insert()
	awaitNotReady()
	s.must(s.home.Kill())
	s.failOver(web)

	s.failback(s.node, api.StageWaiting, "--plan", "shop", "--hold")
	s.runAdvisedVirsh(declined(t, s.ctx, s.home.Daemon, 5, "failback", "--plan", "shop", "--dry-run"))
	s.failback(s.home.Daemon, api.StageHeld, "--plan", "shop", "--yes")
	insert()
	s.request(s.node, shopFailback)
	s.awaitFailback("the check before the shutdown fails", func(r api.FailbackRun) bool { return strings.Contains(r.Machines[0].Error, iso) })
	web.expectRunning(s.standby)

	s.must(os.Mkdir(iso, 0o755))
	stalled := declined(t, s.ctx, s.node, 1, "failback", "--plan", "shop") // it begins with the advice for a start that is still retried
	back := s.advised(s.weir(s.node, "failback", "--plan", "shop", "--status"), "weir failback")
	wants(t, stalled, strings.Join(back, " "))
	s.failback(s.node, api.StageCanceled, back[1:]...)
	web.expectRunning(s.standby)
	web.write(s.standby, web.model, 5<<20, textBlocks("again"))

	s.home.libvirt.Virsh(t, "change-media", "web", "hdc", "--eject", "--config")
	s.failback(s.node, api.StageWaiting, "--plan", "shop")
	if done := s.failback(s.home.Daemon, api.StageDone, "--plan", "shop", "--yes"); len(done.Machines[0].Unsent.Files) > 0 {
		t.Errorf("the VM has written nothing at home: %+v", done.Machines)
	}

	s.expectAsBefore(1)
	web.expectHome()
	s.expectSavedBlocks(s.home.libvirt.Dir, false)
}

// TestFailbackLosesTheStandbySite releases one VM and undoes the other. Before that, a permit is
// damaged, and a directory is changed.
//
//weir:extra
func TestFailbackLosesTheStandbySite(t *testing.T) {
	s := startFailbackSites(t, testContext(t, 20*time.Minute), nil)
	db, web := s.addVM("db", "qcow2", 8<<20, textBlocks("db")), s.addVM("web", "raw", 8<<20, textBlocks("web"))
	s.awaitProtected(s.home, "db", "web")
	s.setPlan("[[{group: gw1/db}, {group: gw1/web}]]")
	s.must(s.home.Kill())
	stale, saved := filepath.Join(s.dir, "stale"), t.TempDir()
	run(t, s.ctx, "cp", db.model, stale)
	db.write(s.home, stale, 3<<20, textBlocks("unsent"))
	s.failOver(db, web)
	s.hold()
	declined(t, s.ctx, s.home.Daemon, 5, "failback", "db", "--undo", "--yes")
	s.damagePermitAndGiveUp()

	s.hold()
	declined(t, s.ctx, s.home.Daemon, 5, "failback", "--plan", "shop", "--yes", "--libvirt", s.standby.libvirt.URI)
	s.failback(s.home.Daemon, api.StageHeld, "--plan", "shop", "--yes", "--dir", saved)
	db.write(s.standby, db.model, 5<<20, textBlocks("held"))
	s.weir(s.standby.Daemon, "snapshot", "create", "db-vda@held")

	testenv.Eventually(t, "the image follows", func() error {
		_, err := harness.Run(s.ctx, "qemu-img", "compare", "-U", "-F", "raw", db.image, db.model)
		return err
	})

	s.expectSavedBlocks(saved, true)

	s.must(errors.Join(s.node.Kill(), s.standby.Kill()))
	s.awaitOutput(s.home.Daemon, "--release", "failback", "--plan", "shop", "--status")
	s.runAdvisedVirsh(s.weir(s.home.Daemon, "failback", "db", "--undo", "--yes"))
	s.must(s.home.Kill())
	s.home.Daemon = start(t, s.ctx, s.home.Spec)
	release := s.advised(s.awaitOutput(s.home.Daemon, "--release", "status"), "weir failback")
	declined(t, s.ctx, s.home.Daemon, 2, release...)
	s.runAdvisedVirsh(s.weir(s.home.Daemon, append(release, "--yes")...))
	declined(t, s.ctx, s.home.Daemon, 4, "failback", "--plan", "shop", "--undo", "--yes") // it takes long enough for a guard to pause a VM
	s.expectEqual(db.image, stale)
	s.expectEqual(web.image, web.model)
	db.expectRunning(s.home)
	web.expectRunning(s.home)
	s.expectSavedBlocks(saved, false)
	s.expectSavedBlocks(s.home.libvirt.Dir, false)

	if !testing.Short() {
		s.undoFailover(db)
		s.expectEqual(db.image, stale)
	}
}

// undoFailover follows the runbook when the lost standby site returns.
func (s *failbackSites) undoFailover(v *tinyVM) {
	s.standby.libvirt.Virsh(s.t, "destroy", v.domainAt(s.standby))
	s.node = start(s.t, s.ctx, s.node.Spec)
	s.failback(s.node, api.StageCanceled, s.advised(s.awaitOutput(s.node, "has ended its part", "failback"), "weir failback")[1:]...)
	testenv.Until(s.t, "the guard pauses the VM", func() bool { return s.home.libvirt.Virsh(s.t, "domstate", v.name) == "paused" })
	s.weir(s.home.Daemon, "group", "overwrite", v.name)
	s.home.libvirt.Virsh(s.t, "resume", v.name)
	s.protect(s.home, v.name, "--adopt")
	s.weir(s.home.Daemon, "snapshot", "create", v.name+"-vda@home")
	v.expectRunning(s.home)
}

// damagePermitAndGiveUp shows that both an intact and an unreadable permit block other operations,
// until a forced cancellation.
func (s *failbackSites) damagePermitAndGiveUp() {
	machines := s.failback(s.node, api.StageHeld, "--plan", "shop", "--status").Machines
	files, _ := filepath.Glob(filepath.Join(s.home.Data, "failbacks", machines[1].GroupID, "*.json*"))
	if len(files) == 0 {
		s.t.Fatal("there is no permit")
	}

	for _, file := range files {
		s.must(os.WriteFile(file, []byte("damaged"), 0o600))
	}

	logs, _ := filepath.Glob(filepath.Join(s.home.libvirt.Dir, machines[1].Name+".*.undo-*"))
	for _, file := range logs { // no record names them any more
		s.must(os.Remove(file))
	}

	const refusal = "is part of a failback"
	for _, m := range machines {
		if out := declined(s.t, s.ctx, s.home.Daemon, 5, "group", "delete", m.Name, "--yes"); !strings.Contains(out, refusal) {
			s.t.Errorf("deleting group %s:\n%s", m.Name, out)
		}
	}

	s.failback(s.node, api.StageCanceled, "--plan", "shop", "--cancel", "--force")
	testenv.Eventually(s.t, "the refusal is lifted", func() error {
		_, err := harness.Run(s.ctx, weirBinary, "group", "delete", machines[1].Name, "--yes", "--admin", s.home.Addresses.Admin)
		return err
	})
}

// TestFailbackAfterDisksChanged gives new disks at the standby site the names of an excluded, an
// unsent and a removed disk.
//
//weir:full-only
func TestFailbackAfterDisksChanged(t *testing.T) {
	s := startFailbackSites(t, testContext(t, 20*time.Minute), nil)
	web := s.addVM("web", "qcow2", 8<<20, textBlocks("web"))
	attach := func(h *failbackHost, name, content string) string {
		path := filepath.Join(h.libvirt.Dir, content+".raw")
		s.must(os.WriteFile(path, textBlocks(content), 0o600))
		h.libvirt.Virsh(t, "attach-disk", web.domainAt(h), path, name, "--config")
		h.libvirt.Virsh(t, "destroy", web.domainAt(h))
		h.libvirt.Virsh(t, "start", web.domainAt(h))
		return path
	}

	s.awaitProtected(s.home, "web")
	kept := map[string]string{"removed": attach(s.home, "vdb", "removed"), "excluded": attach(s.home, "vdc", "excluded")}
	s.home.libvirt.Virsh(t, "blockresize", "web", "vdb", "128K") // its successor is smaller, and so gets a new volume
	s.protect(s.home, "web", "--exclude", "vdc", "--standby", s.disks)
	s.weir(s.home.Daemon, "snapshot", "create", "web-vda@sent")
	s.awaitProtected(s.home, "web")
	web.awaitKnownToRun()
	s.setPlan("[[{group: gw1/web}]]")
	s.must(s.home.Kill())
	kept["unsent"] = attach(s.home, "vdd", "unsent")
	s.failOver(web)
	s.standby.libvirt.Virsh(t, "detach-disk", web.domainAt(s.standby), "vdb", "--config")
	attach(s.standby, "vdb", "new1")
	attach(s.standby, "vdc", "new2")
	s.weir(s.standby.Daemon, "snapshot", "create", "web-vda@changed")

	s.failback(s.node, api.StageWaiting, "--plan", "shop", "--hold")
	if effect := s.failback(s.home.Daemon, api.StageWaiting, "--plan", "shop", "--dry-run").Effects[0]; !strings.Contains(effect, "overwritten: "+web.image+". ") {
		t.Errorf("only the first image is overwritten: %s", effect)
	}

	s.failback(s.home.Daemon, api.StageHeld, "--plan", "shop", "--yes")
	attach(s.standby, "vdd", "new3")
	done := s.failback(s.node, api.StageDone, "--plan", "shop")

	for content, path := range kept {
		s.expectEqual(path, s.file("want", textBlocks(content)))
	}

	s.expectEqual(filepath.Join(s.disks, "web-vdb.raw.kept-"+done.ID), kept["removed"])

	list := s.home.libvirt.Virsh(t, "domblklist", "web")
	for _, content := range []string{"excluded", "new1", "new2", "new3"} {
		found := false
		for line := range strings.Lines(list) {
			_, err := harness.Run(s.ctx, "qemu-img", "compare", "-U", "-F", "raw", strings.Fields(line)[1], s.file("want", textBlocks(content)))
			found = found || err == nil
		}
		if !found {
			t.Errorf("no disk has the content %s:\n%s", content, list)
		}
	}

	s.awaitProtected(s.home, "web")
	s.awaitOutput(s.node, "plan shop is ready", "recovery", "check", "shop")
	web.expectHome()
}

// TestFailbackToASharedDevice has two hosts reach one file through a loop device each, so that
// neither sees the other's writes.
//
//weir:full-only
func TestFailbackToASharedDevice(t *testing.T) {
	testenv.NeedRoot(t, "for loop devices")
	s := startFailbackSites(t, testContext(t, 20*time.Minute), nil)
	web, peer := s.addVM("web", "raw", 8<<20, textBlocks("web")), s.addHost("gw2", virttest.Start(t))
	s.weir(s.node, "cluster", "site", "main", "gw1", "gw2")
	s.awaitProtected(s.home, "web")

	definition := s.home.libvirt.Virsh(t, "dumpxml", "--inactive", "web")
	for _, h := range []*failbackHost{s.home, peer} {
		path := strings.TrimSpace(run(t, s.ctx, "losetup", "--find", "--show", web.image))
		device, err := os.Open(path)
		s.must(err)
		t.Cleanup(func() { device.Close() })
		run(t, s.ctx, "losetup", "--detach", path) // it ends with its last user
		h.libvirt.Define(t, strings.NewReplacer("<disk type='file'", "<disk type='block'", "<source file='"+web.image, "<source dev='"+path, "<driver ", "<driver cache='none' ").Replace(definition))
	}

	s.home.libvirt.Virsh(t, "destroy web; start web")
	s.weir(s.home.Daemon, "snapshot", "create", "web-vda@sent")
	web.awaitKnownToRun()
	s.setPlan("[[{group: gw1/web}]]")
	s.must(s.home.Kill())
	s.failOver(web)
	s.hold()

	peer.libvirt.Virsh(t, "start", "web")
	stop := s.advised(s.awaitOutput(s.node, "at gateway gw2", "failback", "--plan", "shop", "--status"), "virsh ")
	web.note(web.image, 1<<20, textBlocks("seen"))
	peer.libvirt.Virsh(t, stop...)

	testenv.Eventually(t, "the device is repaired", func() error {
		_, err := harness.Run(s.ctx, "cmp", web.image, web.model)
		return err
	})

	s.awaitFailback("the copy has ended", func(r api.FailbackRun) bool { return r.Machines[0].Error == "" })
	web.note(web.image, 2<<20, textBlocks("unseen"))
	s.failback(s.node, api.StageDone, "--plan", "shop")
	web.expectHome()
	s.expectSavedBlocks(filepath.Join(s.home.Data, "saved-blocks"), false)
}
