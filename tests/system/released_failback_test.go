package system

import (
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/tests/harness/releasetest"
	"github.com/weirstor/weir/tests/testenv"
)

// heldFailback describes two sites that lost power while the failback of the plan shop, with the VM
// web, was held.
type heldFailback struct {
	ID                          string
	Sites, Disks                string // directories
	HomeLibvirt, StandbyLibvirt string // directories
	Address                     string // of the node
	Image                       string // at home
	Model                       string // a raw file with the writes that the VM must have
	Stale                       string // a raw file with the content of the home image before the failback
}

// TestReleasedFailback completes a failback that a release has authorized and held.
//
//weir:extra
func TestReleasedFailback(t *testing.T) {
	fixture := releasetest.Fixture[heldFailback]{Name: "failback", Since: "0.4.0"}
	fixture.Record(t, recordHeldFailback)

	fixture.Open(t, func(t *testing.T, m heldFailback) {
		s := m.open(t)
		web := &tinyVM{failbackSites: s, name: "web", image: m.Image, model: m.Model}
		s.awaitFailback("the failback is still held", func(r api.FailbackRun) bool { return r.ID == m.ID && r.Stage == api.StageHeld })

		if _, err := s.home.libvirt.TryVirsh("start", "web"); err == nil {
			t.Fatal("the VM has started at home during its failback")
		}

		web.write(s.standby, web.model, 6<<20, textBlocks("after the upgrade"))

		done := s.failback(s.node, api.StageDone, "--plan", "shop")
		s.awaitProtected(s.home, "web")
		waitDisks(t, s.ctx, s.home.Daemon, "web-vda")
		web.expectHome()

		if domains := s.standby.libvirt.Virsh(t, "list", "--all", "--name"); domains != "" {
			t.Errorf("the standby host still has %s", domains)
		}

		unsent := done.Machines[0].Unsent
		if done.ID != m.ID || len(unsent.Files) != 1 {
			t.Fatalf("want failback %s with one file of unsent writes, got %+v", m.ID, done)
		}

		s.weir(s.home.Daemon, "snapshot", "export", "web-vda@"+unsent.Snapshot, unsent.Files[0]+".base")
		s.expectEqual(unsent.Files[0], m.Stale)
	})
}

func recordHeldFailback(t *testing.T) heldFailback {
	s := startFailbackSites(t, testContext(t, 10*time.Minute), nil)
	web, stale := s.addVM("web", "qcow2", 8<<20, textBlocks("web")), filepath.Join(s.dir, "stale")
	s.awaitProtected(s.home, "web")
	s.setPlan("[[{group: gw1/web}]]")
	s.must(s.home.Kill())
	run(t, s.ctx, "cp", web.model, stale)
	web.write(s.home, stale, 3<<20, textBlocks("unsent"))
	s.weir(s.node, "failover", "--plan", "shop", "--force")
	s.awaitProtected(s.standby, "web")
	web.write(s.standby, web.model, 4<<20, textBlocks("away"))
	s.weir(s.standby.Daemon, "snapshot", "create", "web-vda@away")
	s.home.Daemon = start(t, s.ctx, s.home.Spec)
	s.failback(s.node, api.StageWaiting, "--plan", "shop", "--hold")
	held := s.failback(s.home.Daemon, api.StageHeld, "--plan", "shop", "--yes")

	s.must(errors.Join(s.node.Kill(), s.home.Kill(), s.standby.Kill()))
	web.write(s.standby, web.model, 5<<20, textBlocks("in no round"))
	s.standby.libvirt.Virsh(t, "destroy", web.domainAt(s.standby))

	return heldFailback{
		ID:             held.ID,
		Sites:          s.dir,
		Disks:          s.disks,
		HomeLibvirt:    s.home.libvirt.Dir,
		StandbyLibvirt: s.standby.libvirt.Dir,
		Address:        s.address,
		Image:          web.image,
		Model:          web.model,
		Stale:          stale,
	}
}

// open starts both sites. The VM starts with the standby host.
func (m heldFailback) open(t *testing.T) *failbackSites {
	testenv.Need(t, "qemu-img", "qemu-nbd")

	s := &failbackSites{
		t:       t,
		ctx:     testContext(t, 10*time.Minute),
		dir:     m.Sites,
		disks:   m.Disks,
		address: m.Address,
		standby: &failbackHost{name: "dr", libvirt: virttest.StartIn(t, m.StandbyLibvirt)},
		home:    &failbackHost{name: "gw1", libvirt: virttest.StartIn(t, m.HomeLibvirt)},
	}

	testenv.Until(t, "the VM runs at the standby site", func() bool { return s.standby.libvirt.Virsh(t, "list", "--state-running", "--name") != "" })
	releasetest.Renew(t, filepath.Join(s.dir, "certs"), "ca", "p1", "gw1", "dr")
	s.node = s.start("p1", "provider", "--config", filepath.Join(s.dir, "p1.yaml"), "--listen", s.address, "--serve-nbd", "127.0.0.1:0")

	for _, h := range []*failbackHost{s.standby, s.home} {
		h.Daemon = s.start(h.name, "gateway", "--providers", s.address, "--nbd", "127.0.0.1:0", "--iscsi", "off")
	}

	return s
}
