package operator

import (
	"cmp"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/testenv"
)

const (
	ruleOneCopy = "two copies of a machine run without an alert"
	ruleLoss    = "the status is ok, but a failover would lose more than it states"
	ruleHeld    = "a command has removed a machine that a held failback needs"

	statusDelay = 4 * time.Second // from a gateway's report to the node's status
)

// check waits until both invariants hold, because the daemons learn of a change with a delay.
func (s *sites) check() error {
	return s.await(func() error {
		if mark := s.markOf("web.raw"); mark != s.atHome {
			s.replaced[s.atHome], s.atHome = time.Now(), mark
		}
		running := s.running()
		st, err := s.daemons[node].Client.Status(s.t.Context())
		alerted := slices.ContainsFunc(st.Alerts, func(a api.Alert) bool { return a.Rule == api.RuleTwoCopies })
		switch {
		case err != nil:
			return err
		case len(running) == 2 && !alerted && s.daemons["gw1"].Alive(): // only its gateway can see the copy at home
			return violated(ruleOneCopy, "%+v", st.Health)
		case st.Health.State == api.HealthOK && slices.Equal(running, []string{"home"}):
			return s.checkLoss(st)
		}
		return nil
	})
}

// checkLoss compares the newest recovery point with the image of the VM that runs at home.
func (s *sites) checkLoss(st api.Status) error {
	g, err := st.Group("web")
	if err != nil || g.Gateway.Name != "gw1" && !s.daemons["gw1"].Alive() {
		return err
	}
	s.must(os.RemoveAll(s.path("point.raw")))
	for _, step := range []string{"p1 failover web --dry-run", "p1 snapshot export web@latest DIR/point.raw"} {
		if out, err := s.do(step); err != nil {
			return violated(ruleLoss, "%s: %s", step, out)
		}
	}
	mark, loss := s.markOf("point.raw"), g.Recovery.Loss
	lost := time.Since(s.replaced[mark])
	if !loss.Known || mark != s.atHome && (lost < 2*statusDelay || loss.Seconds < (lost-statusDelay).Seconds()) {
		return violated(ruleLoss, "the point has mark %d, and the VM has had another for %v; the status says: %s", mark, lost, loss.Text())
	}
	return nil
}

// checkRefusals tries to remove the machine at both gateways while its failback is held.
func (s *sites) checkRefusals() error {
	st, err := s.daemons[node].Client.Status(s.t.Context())
	if err != nil || !slices.ContainsFunc(st.Failbacks, func(r api.FailbackRun) bool { return r.Stage == api.StageHeld }) {
		return err
	}
	for _, step := range []string{"dr volume delete web-vda --yes", "dr group delete web --yes", "gw1 volume delete web-vda --yes", "gw1 group delete web --yes"} {
		if out, err := s.do(step); err == nil {
			return violated(ruleHeld, "%s: %s", step, out)
		}
	}
	return nil
}

func (s *sites) markOf(image string) byte {
	content, err := os.ReadFile(s.path(image))
	s.must(err)
	return content[markAt]
}

// TestMachineHasOneLivePlace takes a VM through the accidents that could leave two copies, or a status that is wrongly ok.
//
//weir:full-only
func TestMachineHasOneLivePlace(t *testing.T) {
	startSites(t).tell(`kill dr
		write
		check
		gw1 machine list = web protected gateway gw1
		gw1 protect stop web
		gw1 group restore web --from gw1/web
		write
		gw1 status ~ nothing copies machine web
		p1 recovery check shop ~ Nothing copies
		check
		gw1 protect vm web --reuse AT-HOME
		p1 status ~ (provider): ok
		check
		kill gw1
		home destroy web
		p1 failover --plan shop --at first --force
		standby list --autostart --name = web
		p1 machine show web ~ domain web, clone failover-
		standby desc web --config edited
		standby destroy web
		p1 failover --plan shop
		standby domstate web = running
		standby destroy web
		kill p1
		p1 provider recover --force --certs DIR/certs/p1
		boot p1
		p1 failover ~ done
		p1 failover --plan shop
		standby domstate web = running
		standby desc web = edited
		home start web
		boot gw1
		check
		p1 machine list ~ web two-copies node p1
		home destroy web
		gw1 machine show web ~ weir failback web
		gw1 group takeover web ! is running at node p1
		gw1 group takeover web --force
		p1 status ~ another copy is running at node p1
		standby list --no-autostart --name ~ web
		standby destroy web
		p1 machine show web ~ state unprotected`)
}

// The choices of the operator. Semicolons separate the steps of one choice.
var (
	always = []string{"write", "home start web", "kill gw1; write", "kill gw1; boot gw1", "kill p1; boot p1", "kill dr; boot dr",
		"p1 failover --plan shop", "p1 recovery set DIR/shop.yaml", "gw1 protect vm web --reuse AT-HOME"}
	whileAtHome = []string{"write", "gw1 protect pause web; write", "gw1 protect resume web", "gw1 protect stop web; write",
		"gw1 protect stop web; gw1 group restore web --from gw1/web; write", "p1 drill shop",
		"home destroy web; gw1 restore web --at first --yes; home start web", "standby start web", "standby destroy web; standby undefine web",
		"kill gw1; home destroy web; p1 failover --plan shop --force", "p1 failover --plan shop --force", "p1 failover web@first --force"}
	whileAway = []string{"home destroy web", "home resume web", "standby destroy web", "p1 failover web --force", "p1 failover --plan shop --force",
		"gw1 group takeover web", "gw1 group takeover web --force; home start web; home resume web",
		"home destroy web; gw1 restore web --at first --yes; home start web", "p1 failback --plan shop", "p1 failback --plan shop --cancel",
		"p1 failback --plan shop --hold; gw1 failback --plan shop --yes", bringHome, bringHome}
)

// bringHome powers the VM off, because it has no guest that could shut down.
const bringHome = "boot gw1; standby destroy web; p1 failback --plan shop; gw1 failback --plan shop --yes; home start web"

// TestRandomOperatorOfMachines first takes the VM through a restore and a failback, which random choices rarely complete. It then
// checks the invariants of machines after each random choice. Any step may be refused.
//
//weir:full-only
func TestRandomOperatorOfMachines(t *testing.T) {
	s, rng := startSites(t), rand.New(rand.NewPCG(testenv.Seed(t), 0))
	s.tell(`dr protect vm --all --once --libvirt STANDBY --scratch SCRATCH
		p1 cluster site standby dr --node p1
		write
		home destroy web
		gw1 restore web --at first --yes
		home start web
		check
		gw1 protect stop web
		p1 failover --plan shop --force
		check
		dr protect list ~ vm protected
		p1 failover web = web-vda.raw
		write
		standby destroy web
		p1 failback --plan shop --hold
		gw1 failback --plan shop --yes
		kill dr
		boot dr
		dr protect stop web ! part of a failback
		dr volume delete web-vda --yes ~ weir failback --plan shop --cancel
		gw1 group delete web --yes ! part of a failback
		p1 failover --plan shop ! part of a failback
		check`)
	s.must(s.checkRefusals())
	s.tell(`p1 failback --plan shop
		home start web
		p1 machine list ~ web protected gateway gw1
		p1 status ~ (provider): ok
		p1 recovery check shop
		check`)
	for i := range cmp.Or(*totalSteps, 20) {
		choices := whileAtHome
		if out, _ := s.do("p1 machine show web"); strings.Contains(out, "live place node") {
			choices = whileAway
		}
		if rng.IntN(3) == 0 {
			choices = always
		}
		if !s.daemons["gw1"].Alive() && rng.IntN(2) == 0 {
			choices = []string{"boot gw1", "home start web; boot gw1"}
		}
		for step := range strings.SplitSeq(choices[rng.IntN(len(choices))], "; ") {
			out, err := s.do(step)
			testenv.Progress(t, "%3d %s: %v: %.300s", i+1, step, err, out)
		}
		s.must(s.check())
		s.must(s.checkRefusals())
	}
}
