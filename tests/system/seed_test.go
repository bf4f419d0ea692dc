package system

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
)

// TestFailbackFromACarriedImage returns a VM to an empty host, which has an outdated export of its
// disk as a seed.
//
//weir:full-only
func TestFailbackFromACarriedImage(t *testing.T) {
	s := startFailbackSites(t, testContext(t, 10*time.Minute), nil)
	web, carried := s.addVM("web", "qcow2", 8<<20, textBlocks("web")), filepath.Join(t.TempDir(), "web.qcow2")
	s.awaitProtected(s.home, "web")
	s.setPlan("[[{group: gw1/web}]]")
	s.must(s.home.Kill())
	s.home.libvirt.Virsh(t, "destroy", "web")
	s.weir(s.node, "failover", "--plan", "shop", "--force")
	s.home = s.addHost("gw2", virttest.Start(t))
	s.awaitProtected(s.standby, "web")
	web.write(s.standby, web.model, 4<<20, textBlocks("carried"))
	s.weir(s.standby.Daemon, "snapshot", "create", "web-vda@carried")
	s.weir(s.node, "snapshot", "export", "web-vda@latest", carried)
	s.expectEqual(carried, web.model)
	web.write(s.standby, web.model, 4<<20+32<<10, textBlocks("later"))
	s.weir(s.home.Daemon, "seed", "add", carried)

	s.failback(s.node, api.StageWaiting, "--plan", "shop", "--to", "gw2")
	s.failback(s.home.Daemon, api.StageDone, "--plan", "shop", "--yes", "--libvirt", s.home.libvirt.URI, "--dir", s.home.libvirt.Dir)
	web.image = strings.Fields(s.home.libvirt.Virsh(t, "domblklist", "web"))[1]
	web.expectHome()

	seeds, err := client.Do(s.ctx, s.home.Client, calls.ListSeeds, calls.None{})
	if s.must(err); seeds.Items[0].UsedBytes < seeds.Items[0].DataBytes {
		t.Errorf("the failback has not used all of the seed: %+v", seeds.Items)
	}
}
