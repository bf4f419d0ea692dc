package system

import (
	"context"
	"os/exec"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/testenv"
)

// TestNodeKilledDuringRun kills the node once at each step of a run that it sees. Package planrun
// has the test that cannot miss a step.
//
//weir:full-only
func TestNodeKilledDuringRun(t *testing.T) {
	s := startDrillSites(t, testContext(t, 15*time.Minute))
	s.addBlankMachines(t, 2)
	s.setPlan(t, "shop", "steps:", `- - {group: gw/m0, check: ["hook true"]}`, `- - {group: gw/m1, check: ["hook true"]}`)

	drill := s.killAtEachStep(t, api.RunDrill, "drill", "shop", "--keep", "5s")
	s.expectOneStart(t, drill)
	s.expectDomains(t)

	if err := s.gateway.Kill(); err != nil {
		t.Fatal(err)
	}

	failover := s.killAtEachStep(t, api.RunFailover, "failover", "--plan", "shop", "--at", "first", "--force", "--dir", s.dir)
	s.expectOneStart(t, failover)
	s.expectDomains(t, "gw-m0", "gw-m1")
}

// killAtEachStep starts a command, and returns its run when that has passed. The node has to resume
// the run by itself.
func (s *drillSites) killAtEachStep(t *testing.T, kind string, args ...string) api.Run {
	t.Helper()
	ctx, cancel := context.WithCancel(s.ctx)
	cmd := exec.CommandContext(ctx, weirBinary, append(args, "--admin", s.node.Addresses.Admin)...)
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()

	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer cmd.Wait()
	defer cancel()

	for last, seen := "", map[string]bool{}; ; {
		var r api.Run
		testenv.Until(t, "the run has recorded a step after "+last, func() bool {
			var err error
			r, err = s.latestRun("shop")
			return err == nil && r.Kind == kind && !seen[stepOf(r)]
		})

		if r.State == api.RunDone {
			if r.Result != api.ResultPassed || last == "" {
				t.Fatalf("after the kill at %q: %+v", last, r)
			}
			return r
		}

		if err := s.node.Kill(); err != nil {
			t.Fatal(err)
		}

		last = stepOf(r)
		seen[last] = true
		testenv.Progress(t, "killed the node at: %s", last)
		s.node = start(t, s.ctx, s.node.Spec)
	}
}

func stepOf(r api.Run) string {
	step := r.Kind + " " + r.State
	for _, m := range r.Machines {
		step += ", " + m.Phase
	}
	return step
}
