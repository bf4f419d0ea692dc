package system

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// TestFailbackOfAPlan loses the home site twice. The first failover uses the standby disks, and the
// second one clones.
//
//weir:full-only
func TestFailbackOfAPlan(t *testing.T) {
	s := startFailbackSites(t, testContext(t, 20*time.Minute), nil)
	db, web := s.addVM("db", "qcow2", 8<<20, textBlocks("db")), s.addVM("web", "raw", 8<<20, textBlocks("web"))
	s.home.libvirt.Virsh(t, "autostart", "db")

	definitions := func() string {
		return s.home.libvirt.Virsh(t, "dumpxml --inactive db; dumpxml --inactive web; list --all --autostart --name")
	}

	s.awaitProtected(s.home, "db", "web")
	original := definitions() // the first rounds have added the identities of the disks
	s.setPlan("[[{group: gw1/db}], [{group: gw1/web}]]")
	declined(t, s.ctx, s.node, 5, "failback", "--plan", "shop")

	for life, failover := range [][]string{nil, {"--at", "life-1"}} {
		for _, v := range []*tinyVM{db, web} {
			v.write(s.home, v.model, 2<<20, textBlocks("sent", life))
			s.weir(s.home.Daemon, "snapshot", "create", fmt.Sprintf("%s-vda@life-%d", v.name, life))
		}

		s.must(s.home.Kill())
		stale := filepath.Join(s.dir, "stale")
		run(t, s.ctx, "cp", db.model, stale)
		db.write(s.home, stale, 3<<20, textBlocks("unsent", life))
		s.weir(s.node, append([]string{"failover", "--plan", "shop", "--force"}, failover...)...)
		s.awaitProtected(s.standby, "db", "web")

		if got := strings.Fields(s.standby.libvirt.Virsh(t, "list", "--autostart", "--name")); len(got) != 2 {
			t.Errorf("only %q start with the standby host", got)
		}

		db.write(s.standby, db.model, 4<<20, textBlocks("away", life))
		s.home.Daemon = start(t, s.ctx, s.home.Spec)
		if life == 0 {
			s.refuseAndCancel(db, stale)
		}

		s.failback(s.node, api.StageWaiting, "--plan", "shop")
		web.write(s.standby, web.model, 5<<20, textBlocks("late", life))
		done := s.failback(s.home.Daemon, api.StageDone, "--plan", "shop", "--yes")
		t.Log(s.weir(s.node, "failback"))
		declined(t, s.ctx, s.home.Daemon, 5, "failback", "--plan", "shop", "--cancel")
		s.expectAsBefore(2)
		db.expectHome()
		web.expectHome()

		if now := definitions(); now != original {
			t.Errorf("the domains were\n%s\nand are\n%s", original, now)
		}

		unsent := done.Machines[0].Unsent
		if len(unsent.Files) != 1 || unsent.Bytes != 64<<10 || len(done.Machines[1].Unsent.Files) > 0 {
			t.Fatalf("only db had unsent writes: %+v", done.Machines)
		}

		s.weir(s.home.Daemon, "snapshot", "export", "db-vda@"+unsent.Snapshot, unsent.Files[0]+".base")
		s.expectEqual(unsent.Files[0], stale)
	}

	for _, d := range []*harness.Daemon{s.node, s.home.Daemon} {
		if log := s.weir(d, "audit", "--json"); !strings.Contains(log, "requestFailback") {
			t.Errorf("the audit log lacks the failback:\n%s", log)
		}
	}
}

// refuseAndCancel shows that only an administrator of the home gateway has an image overwritten,
// and then cancels that failback.
func (s *failbackSites) refuseAndCancel(v *tinyVM, stale string) {
	t, scope := s.t, []string{"failback", "--plan", "shop"}
	declined(t, s.ctx, s.home.Daemon, 4, append(scope, "--yes")...)
	t.Log(s.weir(s.node, append(scope, "--hold", "--yes")...))

	for name, issuer := range map[string]*harness.Daemon{"admin": s.node, "operator": s.home.Daemon} {
		token := regexp.MustCompile(`\bweir_\S+`).FindString(s.weir(issuer, "token", "create", "test", "--role", name))
		declined(t, s.ctx, s.home.Daemon, 8, append(scope, "--yes", "--token-file", s.file("token", []byte(token)))...)
	}

	testenv.Eventually(t, "the standby gateway takes part", func() error {
		_, err := harness.Run(s.ctx, weirBinary, "failback", "--plan", "shop", "--yes", "--admin", s.standby.Addresses.Admin)
		return err
	})

	if out := declined(t, s.ctx, s.home.Daemon, 2, scope...); !strings.Contains(out, v.image) {
		t.Errorf("the question does not name the image:\n%s", out)
	}

	for _, d := range []*harness.Daemon{s.node, s.home.Daemon} {
		testenv.Until(t, "the status names the next command", func() bool {
			out, _ := harness.Run(s.ctx, weirBinary, "status", "--admin", d.Addresses.Admin)
			return regexp.MustCompile(`(?s)(gateway|run on) gw1.*weir failback --plan shop`).MatchString(out)
		})
	}

	s.expectEqual(v.image, stale)

	s.failback(s.home.Daemon, api.StageHeld, "--plan", "shop", "--yes")
	s.failback(s.home.Daemon, api.StageCanceled, "--plan", "shop", "--cancel")
	if _, err := s.home.libvirt.TryVirsh("start", v.name); err == nil {
		t.Fatal("the partly overwritten VM has started")
	}
}

// TestFailbackOfOneMachine fails a VM over without its plan, and returns it to an empty host. The
// first attempt is canceled when the VM is already off.
func TestFailbackOfOneMachine(t *testing.T) {
	s := startFailbackSites(t, testContext(t, 20*time.Minute), nil)
	web := s.addVM("web", "qcow2", 8<<20, textBlocks("web"))
	s.awaitProtected(s.home, "web")
	s.setPlan("[[{group: gw1/web}]]")
	s.weir(s.node, "failover", "web", "--force")
	s.must(s.home.Kill())
	s.home.libvirt.Virsh(t, "destroy", "web")
	s.standby.libvirt.Define(t, regexp.MustCompile(`(?s)<domain.*</domain>`).FindString(s.weir(s.node, "migrate", "domain", "--failover", "gw1/web", "--name", "web", "--no-kvm")))
	s.standby.libvirt.Virsh(t, "start", "web")
	s.home = s.addHost("gw2", virttest.Start(t))
	s.awaitProtected(s.standby, "web")
	web.write(s.standby, web.model, 4<<20, textBlocks("away"))
	declined(t, s.ctx, s.node, 4, "failback", "web", "--to", "nowhere")

	hold := func() {
		s.failback(s.node, api.StageWaiting, "web", "--to", "gw2", "--hold")
		s.awaitFailback("the standby gateway asks for authorization", func(r api.FailbackRun) bool { return len(r.WaitsFor) == 2 })
		s.failback(s.standby.Daemon, api.StageWaiting, "web", "--yes")
		s.failback(s.home.Daemon, api.StageHeld, "web", "--yes", "--libvirt", s.home.libvirt.URI, "--dir", s.home.libvirt.Dir)
	}

	hold()

	// Only one gateway runs at a time, so that the home host can hang just before the switch.
	runOnly := func(running, frozen *failbackHost) {
		s.must(syscall.Kill(frozen.PID(), syscall.SIGSTOP))
		s.must(syscall.Kill(running.PID(), syscall.SIGCONT))
	}

	runOnly(s.standby, s.home)
	s.request(s.node, api.FailbackRequest{FailbackScope: api.FailbackScope{Machine: "web"}})
	s.awaitFailback("the round is made", func(r api.FailbackRun) bool { return slices.Contains(r.Machines[0].Finished, "round") })
	runOnly(s.home, s.standby)
	s.awaitFailback("the downtime begins", func(r api.FailbackRun) bool { return r.Stage == api.StageStopping })
	runOnly(s.standby, s.home)
	testenv.Until(t, "the VM is off", func() bool { return s.standby.libvirt.Virsh(t, "domstate", "web") == "shut off" })
	s.failback(s.node, api.StageCanceled, "web", "--cancel")

	if state := s.standby.libvirt.Virsh(t, "domstate", "web"); state != "running" {
		t.Fatalf("after the cancellation, the VM is %s", state)
	}

	s.must(syscall.Kill(s.home.PID(), syscall.SIGCONT))
	web.write(s.standby, web.model, 5<<20, textBlocks("again"))

	hold()
	s.failback(s.node, api.StageDone, "web")
	s.expectAsBefore(1)
	web.image = strings.Fields(s.home.libvirt.Virsh(t, "domblklist", "web"))[1]
	web.expectHome()

	if points := s.weir(s.home.Daemon, "snapshot", "list", "web-vda"); strings.Contains(points, "failback-") {
		t.Errorf("a temporary snapshot is left:\n%s", points)
	}
}

// request is like the command, but does not follow the failback.
func (s *failbackSites) request(d *harness.Daemon, in api.FailbackRequest) {
	s.t.Helper()
	r, err := client.Do(s.ctx, d.Client, calls.RequestFailback, calls.With[api.FailbackRequest]{Body: in})
	if s.must(err); r.Confirmation != "" {
		in.Authorize = r.Confirmation
		s.request(d, in)
	}
}

func (s *failbackSites) awaitFailback(what string, reached func(api.FailbackRun) bool) {
	s.t.Helper()
	testenv.Eventually(s.t, what, func() error {
		list, err := client.Do(s.ctx, s.node.Client, calls.ListFailbackRuns, calls.None{})
		if err == nil && !reached(list.Items[0]) {
			err = fmt.Errorf("%+v", list.Items[0])
		}
		return err
	})
}

// TestFailbackWithKills kills all three daemons whenever one of them has finished a task for the
// first time.
//
//weir:full-only
func TestFailbackWithKills(t *testing.T) {
	s := startFailbackSites(t, testContext(t, 30*time.Minute), nil)
	web := s.addVM("web", "qcow2", 8<<20, textBlocks("web"))
	s.awaitProtected(s.home, "web")
	s.setPlan("[[{group: gw1/web}]]")
	s.weir(s.node, "failover", "--plan", "shop", "--force")
	s.awaitProtected(s.standby, "web")
	web.write(s.standby, web.model, 4<<20, textBlocks("away"))

	daemons, shop := []**harness.Daemon{&s.node, &s.home.Daemon, &s.standby.Daemon}, api.FailbackRequest{FailbackScope: api.FailbackScope{Plan: "shop"}}
	finished, pattern := map[string]bool{}, regexp.MustCompile(`has finished the task (\S+)`)
	newTasks := func() (tasks []string) {
		for _, d := range daemons {
			log, _ := os.ReadFile((*d).Log)
			for _, match := range pattern.FindAllStringSubmatch(string(log), -1) {
				if !finished[match[1]] {
					finished[match[1]], tasks = true, append(tasks, match[1])
				}
			}
		}
		return tasks
	}

	s.request(s.node, shop)

	for progress, authorized := time.Now(), false; !finished["tidy"]; time.Sleep(10 * time.Millisecond) { // some tasks are too short for the usual polling
		tasks := newTasks()
		if tasks == nil && time.Since(progress) > testenv.WaitLimit {
			t.Fatalf("the failback is stuck:\n%s", s.weir(s.node, "failback"))
		} else if tasks == nil {
			continue
		}

		for _, d := range daemons {
			s.must((*d).Kill())
		}

		testenv.Progress(t, "killed after %s", tasks)
		if away := s.standby.libvirt.Virsh(t, "list", "--name"); away != "" && finished["start"] {
			t.Fatalf("%s runs at both sites", away)
		}

		for i := range daemons {
			d := daemons[len(daemons)-1-i] // nothing happens without the node, so no task is missed
			*d = start(t, s.ctx, (*d).Spec)
		}

		if progress = time.Now(); finished["compare"] && !authorized {
			s.request(s.home.Daemon, shop)
			authorized = true
		}
	}

	s.awaitFailback("the failback is done", func(r api.FailbackRun) bool { return r.Stage == api.StageDone })
	s.expectAsBefore(1)
	web.expectHome()
}
