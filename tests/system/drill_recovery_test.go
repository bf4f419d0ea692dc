package system

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/testenv"
)

// TestRecoveryOfAnApplication protects a VM with BIOS and one with UEFI that depends on it. It
// drills them while they run, damages them, loses the source site, and fails over to the time
// before the damage.
//
//weir:heavy
func TestRecoveryOfAnApplication(t *testing.T) {
	if !inShopNetwork(t) {
		return
	}

	const untouched = 256 << 20
	a := startShopApplication(t, testContext(t, 30*time.Minute), 100<<30, untouched)
	beforeDamage := time.Now().Add(time.Second).Truncate(time.Second)
	testenv.Until(t, "the next second has begun", func() bool { return time.Now().After(beforeDamage) })

	t.Run("drill", func(t *testing.T) {
		before := a.nodeReadBytes(t)
		r := a.execute(t, api.ResultPassed, "drill", "shop", "--keep", "1h")
		node, guests := a.nodeReadBytes(t)-before, r.Machines[0].BytesRead+r.Machines[1].BytesRead
		t.Logf("the node read %d MiB, and the guests %d MiB", node>>20, guests>>20)

		if node >= untouched {
			t.Errorf("the node seems to have read the %d MiB that no guest has touched", untouched>>20)
		}
		if outside := r.Machines[1].Outside; outside != nil {
			t.Errorf("web is said to have tried %q", outside)
		}

		// The source and its replication are not affected.
		a.change(t, "db", "echo 43 >/srv/orders", "during-drill")
		a.expectOrders(t, "10.0.20.5:5432", "43")
		weir(t, a.ctx, a.node, "recovery", "stop", "shop")
		a.expectDomains(t)
	})

	// The source's db answers at the address all the time.
	t.Run("missing dependency", func(t *testing.T) {
		var m api.RunMachine
		// A check's limit is a time, and must be raised if this machine has become busier since the
		// plain boot.
		for within := a.webBoot + 5*time.Second; !strings.Contains(m.Explanation, "exit status") || m.Outside == nil; within *= 2 {
			if within > 2*shopWithin {
				t.Fatalf("web has not got as far as its dependency: %s", m.Explanation)
			}
			a.setPlan(t, "shop", shopNetworks, "steps:", "- - "+fmt.Sprintf(shopWeb, within.Round(time.Second)))
			m = a.execute(t, api.ResultFailed, "drill", "shop").Machines[0]
		}
		expectExplanation(t, m, `The check "port 10.0.30.11:80" did not pass`, "It tried to reach 10.0.20.5:5432, which no machine in the plan provides.")
	})

	t.Run("destroyed boot loaders", func(t *testing.T) {
		// db gets halt instructions in place of GRUB's second stage, and web loses its EFI system
		// partition.
		a.change(t, "db", `echo encrypted >/srv/orders; head -c 65536 /dev/zero | tr '\0' '\364' | dd of=/dev/vda bs=512 seek=1 conv=fsync`, "damaged")
		a.change(t, "web", "dd if=/dev/zero of=/dev/vda bs=1M seek=1 count=4 conv=fsync", "damaged")
		within := a.dbBoot.Round(time.Second)
		a.setPlan(t, "shop", shopNetworks, "steps:", "- - "+fmt.Sprintf(shopDB, within), "  - "+fmt.Sprintf(shopWeb, within))
		for _, m := range a.execute(t, api.ResultFailed, "drill", "shop").Machines {
			expectExplanation(t, m, "It did not boot")
		}
		a.expectDomains(t)
	})

	t.Run("failover", func(t *testing.T) {
		a.setWholePlan(t)
		a.loseSource(t)
		r := a.execute(t, api.ResultPassed, "failover", "--plan", "shop", "--at", beforeDamage.Format(time.RFC3339), "--force", "--dir", a.dir)
		a.expectOrders(t, "10.0.20.5:5432", "42")
		a.expectOrders(t, "10.0.30.11:80", "42")
		a.expectOneStart(t, r)
		a.expectDomains(t, "gw-db", "gw-web")
	})
}

func expectExplanation(t *testing.T, m api.RunMachine, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(m.Explanation, part) {
			t.Errorf("the explanation for %s lacks %q: %s", m.Group, part, m.Explanation)
		}
	}
	if !m.Screenshot {
		t.Errorf("there is no screenshot of %s: %q", m.Group, m.Warnings)
	}
}
