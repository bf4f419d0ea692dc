package site

import (
	"testing"

	"github.com/weirstor/weir/admin/api"
)

func init() { scenarios["template"] = templateWithClone }

// templateWithClone takes a template and its linked clone to the standby site and back. Then the
// template goes alone, and is updated there.
func templateWithClone(t *testing.T, l *lab) {
	s := newSite(t, l)
	s.populate(1)
	clone := s.vms[0]
	clone.stop()
	image, content := clone.top(), clone.now()[system.name]
	clone.overlay(s.path("qcow2"), "--disk-only")
	clone.start()

	s.kill(clone.gateway()) // it must not copy the image with which a VM is created
	base := s.newVM("base", clone.home)
	base.template = true
	base.disks[0].image = image
	base.guest.record(state{system.name: content})
	base.define()
	s.boot(clone.gateway())
	base.protectAll()
	base.bookmark()
	s.awaitReady()

	s.move(selection{vms: s.vms})
	s.failBack(selection{vms: s.vms})
	s.awaitReady()

	s.move(ofMachines(base))
	base.start()
	base.edit(system.name, "raw", base.top())
	want := base.remember()
	f := &failback{site: s, returning: []*vm{base}, commands: map[string]chan result{}}
	s.repeat(node, "failback", "--plan", plan)
	f.reach(api.StageDone)

	// The old image must stay as it is, so the model treats it as that of a removed disk.
	stale := &base.absence.stale.disks[0]
	stale.id = s.number()
	base.absence.spare[image] = spareImage{*stale, content}
	base.comeHome(want)
	clone.bookmark()
	s.awaitReady()
}
