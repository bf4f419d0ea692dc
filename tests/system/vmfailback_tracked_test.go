package system

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/tests/testenv"
)

//weir:full-only
func TestFirstPointAfterAFailbackReadsOnlyChanges(t *testing.T) {
	s := startFailbackSites(t, testContext(t, 10*time.Minute), nil)
	v := s.addVM("web", "qcow2", 32<<20, bytes.Repeat(textBlocks("old"), 128))
	s.protect(s.home, v.name, "--local-copy", "none")
	s.awaitProtected(s.home, v.name)
	s.setPlan("[[{group: gw1/web}]]")
	s.weir(s.node, "failover", "--plan", "shop", "--force")
	s.awaitProtected(s.standby, v.name)
	v.write(s.standby, v.model, 2<<20, textBlocks("away"))
	s.failback(s.node, api.StageWaiting, "web")
	s.failback(s.home.Daemon, api.StageDone, "web", "--yes")
	v.expectHome()

	testenv.Until(t, "the disk is compared", func() bool {
		p, err := client.Do(s.ctx, s.home.Client, calls.GetProtection, calls.OfMachine{Machine: v.name})
		return err == nil && !p.Compared.IsZero()
	})

	v.write(s.home, v.model, 3<<20, textBlocks("home"))
	s.weir(s.home.Daemon, "snapshot", "create", "web-vda@home")

	// Only the comparison that follows an incremental first round ends with this event.
	if events, _ := os.ReadFile(s.home.Spec.Log); !bytes.Contains(events, []byte("and they are equal")) {
		t.Errorf("the first round has read the whole disk:\n%s", events)
	}

	s.weir(s.home.Daemon, "wait", "web-vda")
	v.expectEqual(filepath.Join(s.disks, "web-vda.raw"), v.model)
}
