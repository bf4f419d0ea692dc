package resumable

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/testenv"
)

// cheap names the operations that the extra tier sweeps.
var cheap = []string{"Cutover", "Failover"}

//weir:extra
func TestFailoverAndCutoverWithADroppedCaller(t *testing.T) { sweep(t, true, dropAtEachStep) }

//weir:extra
func TestFailoverAndCutoverWithNoFreeByte(t *testing.T) { sweep(t, true, fillEachDaemon) }

//weir:full-only
func TestEveryOperationWithNoFreeByte(t *testing.T) { sweep(t, false, fillEachDaemon) }

//weir:full-only
func TestEveryOperationWithADroppedCaller(t *testing.T) { sweep(t, false, dropAtEachStep) }

// sweep runs either the cheap operations or all others.
func sweep(t *testing.T, onlyCheap bool, run func(*testing.T, operation)) {
	for _, op := range operations {
		if slices.Contains(cheap, op.name) == onlyCheap {
			t.Run(op.name, func(t *testing.T) {
				t.Parallel()
				run(t, op)
			})
		}
	}
}

// dropAtEachStep kills the caller at one more step in each round, until no step is left. A site is
// used again as long as it is unchanged.
func dropAtEachStep(t *testing.T, op operation) {
	covered := map[string]bool{}
	for more := true; more; {
		more = false
		t.Run("site", func(t *testing.T) {
			s := newSite(t, "")
			commands := op.prepare(s)
			for {
				step := s.runAndKill(commands, covered)
				s.awaitRequests()
				finished := s.settle(op)
				testenv.Progress(t, "killed at %q: finished %t", step, finished)

				if len(covered) == 0 {
					t.Fatal("the commands have no step")
				}
				if step == "" && !finished {
					t.Fatal("the commands have succeeded without finishing the operation")
				}

				if finished {
					more = step != ""
					return
				}
			}
		})
	}
}

// awaitRequests waits until the audit logs show no call that is still running.
func (s *site) awaitRequests() {
	for name, d := range s.daemons {
		testenv.Eventually(s.T, "the calls at "+name+" have ended", func() error {
			if !d.Alive() {
				return nil
			}
			entries, err := d.Client.Audit(s.Context(), nil, 10)
			if i := slices.IndexFunc(entries, func(e api.AuditEntry) bool { return e.Ended.IsZero() }); i >= 0 {
				return fmt.Errorf("%s is running", entries[i].Target)
			}
			return err
		})
	}
}

// statusDelay is longer than a change takes to appear in the status of another daemon.
const statusDelay = 3 * time.Second

// settle waits until the operation is finished, or the site has stayed unchanged for statusDelay.
// It reports which of the two is the case.
func (s *site) settle(op operation) (finished bool) {
	s.Helper()
	since := time.Now()
	testenv.Eventually(s.T, "the operation is finished, or has changed nothing", func() error {
		notFinished := s.verify(op.finished)
		if finished = notFinished == nil; finished {
			return nil
		}

		if changed := s.verify(op.unchanged); changed != nil {
			since = time.Now()
			return fmt.Errorf("\nit is not finished: %w\nand there is a change: %w", notFinished, changed)
		}

		if time.Since(since) < statusDelay {
			time.Sleep(statusDelay / 4)
			return notFinished
		}

		return nil
	})

	return finished
}

var namesTheCause = regexp.MustCompile(`(?i)\b(space|full|free)\b`)

// fillEachDaemon runs the operation with no free byte at one daemon at a time. An operation that is
// refused must succeed once there is space.
func fillEachDaemon(t *testing.T, op operation) {
	for _, name := range op.daemons {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, name)
			commands := op.prepare(s)
			s.fill(name)
			ended := make(chan error, 1)
			go func() { ended <- s.runAll(commands) }()

			testenv.Eventually(t, "the commands have ended, or say that they wait for space", func() error {
				if len(ended) > 0 {
					return nil
				}
				if op.waiting == nil {
					return errors.New("they are running")
				}
				return s.verify(op.waiting)
			})

			if len(ended) == 0 {
				testenv.Progress(t, "it waits for space")
				s.free(name)
			}

			if refusal := <-ended; refusal != nil {
				testenv.Progress(t, "it is refused: %v", refusal)
				if !slices.Contains(op.needs, name) || !namesTheCause.MatchString(refusal.Error()) {
					t.Fatal("the operation must either finish or name the lack of space")
				}
				testenv.Eventually(t, "nothing has changed", func() error { return s.verify(op.unchanged) })
				s.free(name)
				testenv.Eventually(t, "the operation is accepted", func() error { return s.runAll(commands) })
			}

			testenv.Eventually(t, "the operation is finished", func() error { return s.verify(op.finished) })
		})
	}
}

// runAll runs commands until one fails, and returns its output as the error.
func (s *site) runAll(commands []command) error {
	for _, c := range commands {
		out, err := s.try(s.Context(), c)
		if err == nil {
			continue
		}
		if strings.Contains(out, "weir recovery check site") { // a node does not tell a gateway why a plan is not ready
			reason, _ := s.try(s.Context(), command{node, "recovery check site"})
			out += reason
		}
		return fmt.Errorf("weir %s: %s", c.words, strings.ReplaceAll(out, s.dir, ""))
	}

	return nil
}

// A gateway serves reads after each kind of restart on a full disk. The last one is without the
// spare, as after an upgrade, and commands find the gateway once there is space.
//
//weir:extra
func TestGatewayStartsWithNoFreeByte(t *testing.T) {
	s := newSite(t, home)
	s.addVolume()

	for _, end := range []func() error{func() error { return s.daemons[home].Stop() }, func() error { return s.daemons[home].Kill() }} {
		s.must(end())
		s.fill(home)
		s.restart(home)
		s.must(s.volumeHas(home, s.model))
	}

	v, err := s.daemons[home].Client.Volume(t.Context(), "ds")
	s.must(err)
	s.must(s.daemons[home].Stop())
	s.must(os.RemoveAll(s.path(home + "/run")))
	s.fill(home)
	d, err := s.daemons[home].Spec.Launch()
	s.must(err)
	s.daemons[home] = d
	defer func() {
		s.must(d.Kill())
		t.Log(d.LogTail())
	}()

	testenv.Eventually(t, "a host reads the volume", func() error { return s.uriHas(v.Attach.ISCSI, s.model) })
	s.free(home)
	s.shows(home, "volume list", "ds")
}

// A node that was restarted on a full disk still fails over.
//
//weir:full-only
func TestRestartedNodeFailsOverWithNoFreeByte(t *testing.T) {
	s := newSite(t, node)
	s.must(s.daemons[node].Stop())
	s.must(s.resize(node, 256<<20)) // the node sizes its own spares at its start, so the file system must not shrink later
	s.restart(node)
	s.addVolume()
	s.loseHome()
	s.must(s.daemons[node].Kill())
	s.takeFreeSpace(node)
	s.restart(node)
	s.shows(node, "failover gw1 --force", s.standbyFile())
	s.must(s.verify([]check{standbyDisks(0), standbyIsCurrent}))
}

// blockStartHook makes a cutover wait in its last step until the returned function is called.
func (s *site) blockStartHook() (awaitHook, release func()) {
	s.must(os.MkdirAll(s.path(home+"/hooks"), 0o700))
	script := fmt.Sprintf("#!/bin/sh\ntouch %s\nwhile [ -e %[1]s ]; do sleep 0.1; done\n", s.path("blocked"))
	s.must(os.WriteFile(s.path(home+"/hooks/start"), []byte(script), 0o700))
	awaitHook = func() {
		testenv.Eventually(s.T, "the start hook is running", func() error {
			_, err := os.Stat(s.path("blocked"))
			return err
		})
	}
	return awaitHook, func() { s.must(os.Remove(s.path("blocked"))) }
}

// A cutover that is past its fence outlasts the cancellation of its job. A shutdown still ends it,
// and the repeated command finishes it.
//
//weir:extra
func TestCanceledJobFinishesItsCutover(t *testing.T) {
	s := newSite(t, "")
	s.addVolume()
	s.weir(home, "migrate start")

	awaitHook, release := s.blockStartHook()
	startAndCancel := func(job string) {
		s.weir(home, "job start cutover main")
		awaitHook()
		out, err := s.try(t.Context(), command{home, "job cancel " + job})
		if err != nil || !strings.Contains(out, "continues") {
			t.Fatalf("weir job cancel: %s%v", out, err)
		}
	}

	startAndCancel("1")
	s.must(s.daemons[home].Stop())
	release()
	s.restart(home)
	s.must(migrationIs("fenced")(s))

	startAndCancel("2")
	release()
	s.weir(home, "job wait 2")
	s.must(s.verify([]check{migrationIs("done"), standbyDisks(0), standbyIsCurrent}))
}
