package system

import (
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/appliance/protect/vm/vmtest"
)

// TestUncopiedDiskPreventsCutover makes a disk of a protected VM shareable, so that it cannot be
// copied. The other disk still gets recovery points, and the cutover works once the shareable disk
// is excluded.
//
//weir:extra
func TestUncopiedDiskPreventsCutover(t *testing.T) {
	const refusal = "disk hdb is not protected"
	ctx, libvirt := testContext(t, 5*time.Minute), virttest.Start(t)
	p := newProtectedVM(t, ctx, vmtest.Options{Libvirt: libvirt, Size: 1 << 20})
	p.protect("web", "--every", "1h", "--standby", t.TempDir())
	p.await("the standby disks are ready", func(s api.Protection) bool { return s.StandbyState == "ready" })
	p.weir("migrate", "start", "web", "--wait")

	p.Stop()
	source := "<source file='" + p.Images[1] + "'/>"
	libvirt.Define(t, strings.Replace(libvirt.Virsh(t, "dumpxml", "web"), source, source+"<shareable/>", 1))

	p.weir("snapshot", "create", "web-hda@partial")
	p.await("the disk is reported", func(s api.Protection) bool { return len(s.Uncopied) == 1 })
	wants(t, p.weir("protect", "list"), "at risk")
	wants(t, p.weir("machine", "show", "web"), string(api.MachineAtRisk), refusal)
	wants(t, declined(t, ctx, p.gateway, 5, "migrate", "cutover", "web"), "the destination would lack a disk", refusal)

	p.protect("web", "--exclude", "hdb")
	p.weir("snapshot", "create", "web-hda@excluded")
	p.await("the disk is excluded", func(s api.Protection) bool { return len(s.Uncopied) == 0 })
	p.weir("migrate", "cutover", "web")
}

// The gateway refuses only the cutover of that machine, so the node must not begin with the others.
//
//weir:full-only
func TestUncopiedDiskKeepsTheSiteAtHome(t *testing.T) {
	s := startFailbackSites(t, testContext(t, 10*time.Minute), nil)
	s.addVM("web", "raw", 4<<20, textBlocks("web"))
	s.addStoppedVM("db")
	s.awaitProtected(s.home, "web")

	shared := "<disk type='file'><driver type='raw'/><source file='" + s.file("shared.raw", make([]byte, 1<<20)) +
		"'/><target dev='vdb'/><shareable/></disk></devices>"
	s.home.libvirt.Define(t, strings.Replace(s.home.libvirt.Virsh(t, "dumpxml", "db"), "</devices>", shared, 1))
	s.home.libvirt.Virsh(t, "start", "db")
	s.awaitOutput(s.node, "neither copied nor excluded", "machine", "show", "db")

	wants(t, declined(t, s.ctx, s.node, 5, "migrate", "cutover", "gw1", "--yes"), "nothing was changed", "a disk of machine gw1/db")
	s.expectRunning(s.standby)
}
