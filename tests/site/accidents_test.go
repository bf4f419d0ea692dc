package site

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/testenv"
)

// statusDelay is the time from a gateway's report to the node's status.
const statusDelay = 4 * time.Second

var errLoss = errors.New("the status is ok, but a failover would lose more than it states")

// check waits until both invariants hold, because the daemons learn of a change with a delay.
func (s *story) check() {
	s.await("the invariants hold", func() error {
		if mark := s.contentOf(s.web.disks[0].storage)[0]; mark != s.atHome {
			s.replaced[s.atHome], s.atHome = time.Now(), mark
		}

		running := s.running()
		st, err := s.daemons[node].Client.Status(s.t.Context())
		alerted := slices.ContainsFunc(st.Alerts, func(a api.Alert) bool { return a.Rule == api.RuleTwoCopies })
		switch {
		case err != nil:
			return err
		case len(running) == 2 && !alerted && s.daemons["gw1"].Alive(): // only its gateway can see the copy at home
			return fmt.Errorf("TWO COPIES run without an alert: %+v", st.Health)
		case st.Health.State == api.HealthOK && slices.Equal(running, []string{"home"}):
			return s.checkLoss(st)
		}

		return nil
	})
}

// checkLoss compares the newest recovery point with the image of the VM that runs at home.
func (s *story) checkLoss(st api.Status) error {
	g, err := st.Group("web")
	if err != nil || g.Gateway.Name != "gw1" && !s.daemons["gw1"].Alive() {
		return err
	}

	s.must(os.RemoveAll(s.named("point.raw")))
	for _, step := range []string{"p1 failover web --dry-run", "p1 snapshot export web@latest DIR/point.raw"} {
		if out, err := s.do(step); err != nil {
			return fmt.Errorf("%w: %s: %s", errLoss, step, out)
		}
	}

	mark, loss := s.read(s.named("point.raw"))[0], g.Recovery.Loss
	lost := time.Since(s.replaced[mark])
	if !loss.Known || mark != s.atHome && (lost < 2*statusDelay || loss.Seconds < (lost-statusDelay).Seconds()) {
		return fmt.Errorf("%w: the point has mark %d, and the VM has had another for %v; the status says: %s", errLoss, mark, lost, loss.Text())
	}
	return nil
}

// checkHeld checks the refusals if a failback is held.
func (s *story) checkHeld() error {
	st, err := s.daemons[node].Client.Status(s.t.Context())
	if err != nil || !slices.ContainsFunc(st.Failbacks, func(r api.FailbackRun) bool { return r.Stage == api.StageHeld }) {
		return err
	}
	return s.checkRefusals(s.web)
}

// TestMachineHasOneLivePlace takes a VM through the accidents that could leave two copies, or a
// status that is wrongly ok.
//
//weir:full-only
func TestMachineHasOneLivePlace(t *testing.T) {
	newStory(t, newLab(t)).tell(`kill dr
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
		"p1 failover --plan shop", "p1 recovery set PLAN", "gw1 protect vm web --reuse AT-HOME"}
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

// haveAccidents first takes the VM through a restore and a failback, which random choices rarely
// complete. It then checks the invariants of machines after each random choice. Any step may be
// refused.
func (s *story) haveAccidents(count int) {
	s.tell(`write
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

	s.must(s.checkHeld())
	s.tell(`p1 failback --plan shop
		home start web
		p1 machine list ~ web protected gateway gw1
		p1 status ~ (provider): ok
		p1 recovery check shop
		check`)

	for i := range count {
		choices := whileAtHome
		if out, _ := s.do("p1 machine show web"); strings.Contains(out, "live place node") {
			choices = whileAway
		}
		if s.rand.IntN(3) == 0 {
			choices = always
		}
		if !s.daemons["gw1"].Alive() && s.rand.IntN(2) == 0 {
			choices = []string{"boot gw1", "home start web; boot gw1"}
		}

		for step := range strings.SplitSeq(choices[s.rand.IntN(len(choices))], "; ") {
			out, err := s.do(step)
			testenv.Progress(s.t, "%3d %s: %v: %.300s", i+1, step, err, out)
		}

		s.check()
		s.must(s.checkHeld())
	}
}
