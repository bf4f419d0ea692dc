package system

import (
	"errors"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// Suspect points are shown at both sites, also while the rounds fail, and the printed command lists
// them.
//
//weir:extra
func TestBothSitesShowSuspectPoints(t *testing.T) {
	ctx := testContext(t, 4*time.Minute)
	s, m := startRoundSite(t, ctx), newSimulatedMachine("first", 2<<20)
	m.definition = &api.MachineDefinition{CPUs: 1, MemoryBytes: 1 << 30, Firmware: api.FirmwareBIOS}
	s.protect(m, false)
	s.awaitStandby()
	m.locked(func() { m.disks["a"].content[1<<20]++ })
	s.refused("differed from its copy", "verify", "--group", "web")

	const text = "machine web has suspect recovery points"
	check := func() {
		for _, d := range []*harness.Daemon{s.gw, s.node} {
			testenv.Until(t, "the list shows the suspect points", func() bool { return strings.Contains(weir(t, ctx, d, "machine", "list"), text) })
			shown, status := weir(t, ctx, d, "machine", "show", "web"), weir(t, ctx, d, "status")
			wants(t, shown, text)
			wants(t, status, text)
			if strings.Contains(shown+status, "not affected") {
				t.Errorf("the suspect points are denied:\n%s\n%s", shown, status)
			}
			advice := regexp.MustCompile(`snapshot list .*`).FindString(shown)
			wants(t, weir(t, ctx, d, strings.Fields(advice)...), "(suspect)")
		}
	}

	check()
	m.locked(func() {
		m.midRound = func(*protect.Round) func() error { return func() error { return errors.New("the hypervisor is down") } }
	})

	testenv.Until(t, "the rounds fail", func() bool { return strings.Contains(s.weir("status"), "gets no new recovery points") })
	check()
}

// The alert about a failover fires for another minute after the group's return, but the status must
// not repeat it.
func TestStatusDropsAnEndedFailover(t *testing.T) {
	ctx := testContext(t, 4*time.Minute)
	s := startRoundSite(t, ctx)
	s.protect(newSimulatedMachine("first", 2<<20), false)
	s.awaitStandby()

	awaitAlert := func(state string, clearing bool) {
		testenv.Until(t, state, func() bool {
			st, err := s.gw.Client.Status(ctx)
			return err == nil && slices.ContainsFunc(st.Alerts, func(a api.Alert) bool {
				return a.Rule == api.RuleReadOnly && strings.Contains(a.Text, "failed over") && a.Clearing == clearing
			})
		})
	}

	weir(t, ctx, s.node, "failover", "gw1/web", "--force")
	awaitAlert("the failover raises an alert", false)
	s.weir("group", "takeover", "web")
	awaitAlert("the cause of the alert has ended", true)

	if status := s.weir("status"); strings.Contains(status, "failed over") {
		t.Errorf("the status still reports the failover:\n%s", status)
	}
}
