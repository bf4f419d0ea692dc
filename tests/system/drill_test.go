package system

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/guest"
	"github.com/weirstor/weir/tests/testenv"
)

// TestDrill boots a Linux guest from a clone. It gets its address from the drill's switch, and
// passes a check of each kind.
//
//weir:extra
func TestDrill(t *testing.T) {
	testenv.Need(t, guest.DiskTools...)
	s := startDrillSites(t, testContext(t, 5*time.Minute))
	image := s.buildGuest(t, "db", guest.Disk{Script: `
		dd if=/dev/urandom of=/written bs=4k count=1 conv=fsync
		udhcpc -q -t 100 -T 1
		ip addr add 10.0.21.5/24 dev eth0
		nc -w 1 10.0.20.9 6379 || true
		httpd -p 5432`})

	s.addMachine(t, "db", image, drillHardware("db", api.FirmwareBIOS, "VLAN20"))
	s.snapshot(t, "db", "first")
	s.setPlan(t, "shop", "networks: {VLAN20: lo}", "objective: 1h", "steps:",
		`- - {group: gw/db, within: 150s, check: [agent, "port 10.0.20.5:5432", "port 10.0.21.5:5432 static", "run test -s /written", "hook true"]}`)

	db := s.execute(t, api.ResultPassed, "drill", "shop").Machines[0]
	if !slices.Equal(db.Outside, []string{"10.0.20.9:6379"}) {
		t.Errorf("the guest is said to have tried %q", db.Outside)
	}
	if text := strings.Join(db.Warnings, "\n"); !strings.Contains(text, "got 10.0.20.5 from the drill's DHCP") || strings.Contains(text, "10.0.21.5") {
		t.Errorf("the warnings do not name exactly the leased address:\n%s", text)
	}
	if db.BytesRead < 10<<20 || db.BytesRead > 48<<20 {
		t.Errorf("the guest has read %d bytes of its 96 MiB", db.BytesRead)
	}
	if page := weir(t, s.ctx, s.node, "recovery", "report", "shop", "--html"); !strings.Contains(page, `src="data:image/png;base64,iVBOR`) {
		t.Errorf("the report has no screenshot:\n%s", page)
	}

	s.expectDomains(t)
	sameAsVolume(t, s.gateway, "db", image)
}

// TestDrillOfFortyMachines measures how the time of a drill grows with the number of its machines.
//
//weir:full-only
func TestDrillOfFortyMachines(t *testing.T) {
	s := startDrillSites(t, testContext(t, 15*time.Minute))
	groups := s.addBlankMachines(t, 40)
	measure := func(count int) time.Duration {
		began := time.Now()
		s.setPlan(t, "many", "steps:", "- [{group: "+strings.Join(groups[:count], "}, {group: ")+"}]")
		planning := time.Since(began)
		r := s.execute(t, api.ResultStarted, "drill", "many")
		s.expectOneStart(t, r)
		s.expectDomains(t)
		t.Logf("%d machines: planned in %.2f s, started in %.2f s", count, planning.Seconds(), r.Duration().Seconds())
		return planning + r.Duration()
	}

	measure(1) // libvirt probes QEMU on first use
	two, forty := measure(2), measure(40)
	t.Logf("40 machines take %.1f times as long as 2", forty.Seconds()/two.Seconds())
}
