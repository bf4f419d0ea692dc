package system

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	nbd "github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// planSites is a gateway with the blank machines m0 and m1, and two nodes. The gateway knows only
// p2, which has no hypervisor. The check hook probe of p1 passes unless the file broken-GROUP
// exists.
type planSites struct {
	*drillSites
	other *harness.Daemon
}

const twoSteps = `steps: [{group: gw/m0, check: hook probe, within: %s}, {group: gw/m1, check: hook probe, within: %[1]s}]`

func startPlanSites(t *testing.T, nodeFlags ...string) planSites {
	t.Helper()
	ctx := testContext(t, 10*time.Minute)
	s := planSites{drillSites: &drillSites{ctx: ctx, dir: t.TempDir(), libvirt: virttest.Start(t)}}
	s.countBoots(t)
	certs, p1, p2 := filepath.Join(s.dir, "certs"), testenv.Address(t), testenv.Address(t)
	run(t, ctx, weirBinary, "cluster", "init", "--out", certs, "--nodes", "p1,p2", "--gateways", "gw")
	probe := s.script(t, "probe", `if [ -e `+s.dir+`/broken-${WEIR_GROUP#gw/} ]; then echo "no answer from $WEIR_DOMAIN"; exit 1; fi`)
	config := s.file(t, "p1.yaml", fmt.Sprintf("hypervisors: {kvm1: {libvirt: %q}}\ncheck_hooks: {probe: %s}\n", s.libvirt.URI, probe))

	spec := func(name string, args ...string) harness.Spec {
		return harness.Spec{
			Binary: weirBinary,
			Args:   append(args, "--certs", filepath.Join(certs, name), "--admin", "127.0.0.1:0"),
			Data:   filepath.Join(s.dir, name),
			Log:    filepath.Join(s.dir, name+".log"),
			Env:    []string{"WEIR_TEST_CLOCK=" + s.file(t, "clock", "0s")},
		}
	}

	first := []string{"provider", "--config", config, "--listen", p1, "--bootstrap", "--serve-nbd", testenv.Address(t)}
	s.node = start(t, ctx, spec("p1", append(first, nodeFlags...)...))
	s.other = start(t, ctx, spec("p2", "provider", "--listen", p2, "--join", p1))
	s.gateway = start(t, ctx, spec("gw", "gateway", "--providers", p2, "--nbd", "127.0.0.1:0", "--iscsi", "off", "--epoch", "200ms"))
	s.addBlankMachines(t, 2)
	weir(t, ctx, s.node, "cluster", "site", "standby", "--node", "p1", "--node", "p2")

	for _, name := range []string{"m0", "m1"} {
		weir(t, ctx, s.gateway, "disk", "add", name, "raw", filepath.Join(s.dir, name+"-standby.img"), "--node", "p1")
	}

	waitDisks(t, ctx, s.gateway, "m0", "m1")
	return s
}

func (s planSites) script(t *testing.T, name, body string) string {
	t.Helper()
	path := filepath.Join(s.dir, name)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte("#!/bin/sh\n"+body+"\n"), 0o700)); err != nil {
		t.Fatal(err)
	}
	return path
}

func (s planSites) remove(t *testing.T, name string) {
	t.Helper()
	if err := os.Remove(filepath.Join(s.dir, name)); err != nil {
		t.Fatal(err)
	}
}

// expect runs a command line, and checks its exit code and that its output has the given texts.
func (s planSites) expect(t *testing.T, d *harness.Daemon, line string, code int, texts ...string) string {
	t.Helper()
	cmd := exec.CommandContext(s.ctx, weirBinary, append(strings.Fields(line), "--admin", d.Addresses.Admin)...)
	out, _ := cmd.CombinedOutput()
	testenv.Progress(t, "$ weir %s\n%.2500s", line, out)

	if got := cmd.ProcessState.ExitCode(); got != code {
		t.Fatalf("weir %s: exit code %d, want %d", line, got, code)
	}

	for _, text := range texts {
		if !strings.Contains(string(out), text) {
			t.Errorf("weir %s: the output lacks %q", line, text)
		}
	}

	return string(out)
}

func (s planSites) plan(t *testing.T) api.PlanStatus {
	t.Helper()
	p, err := client.Do(s.ctx, s.other.Client, calls.GetPlan, calls.OfPlan{Plan: "shop"})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// expectPins waits until the only pins are those of a run's two machines.
func (s planSites) expectPins(t *testing.T, id string) {
	t.Helper()
	testenv.Eventually(t, "only run "+id+" has pins", func() error {
		pins, err := s.node.Client.Pins(s.ctx)
		if err == nil && (len(pins) != 2 || slices.ContainsFunc(pins, func(p api.Pin) bool { return !strings.HasSuffix(p.Note, id) })) {
			err = fmt.Errorf("pins %+v", pins)
		}
		return err
	})
}

func (s planSites) awaitAlert(t *testing.T, rule string) {
	t.Helper()
	testenv.Until(t, "the other node raises "+rule, func() bool {
		st, err := s.other.Client.Status(s.ctx)
		return err == nil && slices.ContainsFunc(st.Alerts, func(a api.Alert) bool { return a.Rule == rule && a.Subject == "shop" })
	})
}

func (s planSites) awaitRun(t *testing.T, what string, reached func(api.Run) bool) (r api.Run) {
	t.Helper()
	testenv.Eventually(t, what, func() (err error) {
		if r, err = s.latestRun("shop"); err == nil && !reached(r) {
			err = fmt.Errorf("%+v", r)
		}
		return err
	})
	return r
}

// TestLifeOfAPlan takes a plan from its draft through drills to a failover.
//
//weir:full-only
func TestLifeOfAPlan(t *testing.T) {
	s := startPlanSites(t, "--disk-places", "anywhere") // the plan's check must warn of it
	s.expect(t, s.node, "recovery list", 0, "in no plan: gw/m0, gw/m1")
	draft := s.expect(t, s.node, "recovery new shop --gateway gw", 0)
	s.expect(t, s.node, "recovery set "+s.file(t, "draft.yaml", draft), 0, "plan shop is ready", "gw/m1 has no checks", "has the setting disk_places: anywhere")
	s.expect(t, s.node, "recovery set "+s.file(t, "bad.yaml", "name: shop\nsteps:\n- gw/m0\n- gw/m2\n"), 2, "line 4", "stays in force")
	s.expect(t, s.node, "recovery set "+s.file(t, "second.yaml", "name: second\nsteps: [gw/m0]\n"), 2, "already in plan shop")

	if got := s.expect(t, s.other, "recovery show shop --yaml", 0); got != draft {
		t.Errorf("the plan is no longer the draft")
	}

	s.expect(t, s.other, "drill shop", 5, "node p2 has no hypervisor kvm1")
	if _, err := client.Do(s.ctx, s.gateway.Client, calls.ListPlans, calls.None{}); !errors.Is(err, api.ErrUnsupported) {
		t.Errorf("a gateway lists plans: %v", err)
	}

	s.setPlan(t, "shop", "steps: [{group: gw/m0, memory: 16T}]")
	s.expect(t, s.node, "recovery check shop", 9, "of memory")
	s.expect(t, s.node, "status --check", 9, "recovery plan shop is not ready")
	s.awaitAlert(t, api.RulePlanNotReady)

	// A scheduled drill passes, and its points stay pinned when a later drill fails.
	s.setPlan(t, "shop", fmt.Sprintf(twoSteps, "1m"), "drill: {zone: UTC, at: '"+time.Now().UTC().Add(10*time.Minute).Format("15:04")+"'}")
	s.file(t, "clock", "11m")
	passed := s.awaitRun(t, "the scheduled drill has ended", func(r api.Run) bool { return r.State == api.RunDone })
	if p := s.plan(t); !passed.Scheduled || passed.Result != api.ResultPassed || time.Until(p.NextDrill) < 23*time.Hour || p.Groups[1].LastDrill != api.ResultPassed {
		t.Fatalf("%+v\n%+v", passed, p)
	}

	s.expect(t, s.node, "recovery report shop --html", 0, "data:image/png")
	c := dialNBD(t, s.gateway, "m0")
	if err := errors.Join(c.WriteAt(make([]byte, 4096), 0, true), c.Close()); err != nil {
		t.Fatal(err)
	}

	waitDisks(t, s.ctx, s.gateway, "m0")
	s.file(t, "broken-m1", "")
	s.setPlan(t, "shop", fmt.Sprintf(twoSteps, "3s"), "drill_space: 1M")
	s.expect(t, s.node, "drill shop", 1, "no answer from drill-")
	s.expectDomains(t)
	s.expectPins(t, passed.ID)
	s.awaitAlert(t, api.RuleDrillFailed)
	s.expect(t, s.other, "recovery show shop", 0, "weir failover --plan shop --drilled")
	s.expect(t, s.node, "failover", 0, "weir failover --plan shop --drilled")

	// A kept drill excludes another one. It ends on request, or when it has written too much.
	s.expect(t, s.node, "drill shop --keep 1h", 1, "weir recovery stop shop")
	s.expect(t, s.node, "drill shop", 5, "has not finished")
	s.expect(t, s.node, "recovery delete shop", 5, "has not finished")
	s.expect(t, s.other, "recovery stop shop", 0)
	s.expectDomains(t)

	kept := s.execute(t, api.ResultFailed, "drill", "shop", "--keep", "1h")
	for _, export := range []string{"m0@drill-" + kept.ID + "-1", "m1@drill-" + kept.ID + "-2"} {
		c, err := nbd.Dial(s.node.Addresses.NBD, export)
		if err != nil {
			t.Fatal(err)
		}
		_ = c.WriteAt([]byte(strings.Repeat("data", 3<<16)), 0, true) // the end of the drill may interrupt it
		c.Close()
	}

	s.awaitRun(t, "the drill has ended for lack of space", func(r api.Run) bool { return r.State == api.RunDone })
	s.expectDomains(t)

	// A failover ends a drill, continues after a failed machine, and starts no machine twice when
	// it is repeated.
	s.remove(t, "broken-m1")
	s.file(t, "broken-m0", "")
	s.expect(t, s.node, "drill shop --keep 1h", 1)
	s.expect(t, s.node, "failover --plan shop", 5, "nothing was fenced", "--force")

	if p := s.plan(t); p.Active == nil || p.Active.State != api.RunKept {
		t.Errorf("a refused failover has ended the drill: %+v", p.Active)
	}

	first := s.execute(t, api.ResultFailed, "failover", "--plan", "shop", "--drilled", "--force")
	if first.Machines[1].Result != api.ResultPassed || first.Machines[0].Point.Digest != passed.Machines[0].Point.Digest {
		t.Errorf("%+v", first.Machines)
	}

	s.expectDomains(t, "gw-m0", "gw-m1")
	s.remove(t, "broken-m0")
	s.expect(t, s.other, "failover --plan shop", 5, "may already have started")
	s.expect(t, s.node, "failover --plan shop --at first", 5, "may already have started")
	s.expect(t, s.node, "failover --plan shop --drilled", 0)

	if again := s.execute(t, api.ResultPassed, "failover", "--plan", "shop"); again.ID != first.ID {
		t.Errorf("the repeated failover is run %s, not %s", again.ID, first.ID)
	}

	s.expectOneStart(t, first)
	testenv.Until(t, "the plan is no longer ready", func() bool { return !s.plan(t).Readiness.Ready() })
	s.expect(t, s.node, "audit --limit 1000", 0, "setPlan", "drill", "failoverPlan")
	s.expect(t, s.node, "recovery delete shop", 0)

	testenv.Eventually(t, "the plan's pins and screenshots are gone", func() error {
		pins, err := s.node.Client.Pins(s.ctx)
		files, _ := filepath.Glob(filepath.Join(s.node.Data, "screenshots", "*"))
		if err == nil && (files != nil || slices.ContainsFunc(pins, func(p api.Pin) bool { return strings.HasPrefix(p.Note, "recovery plan") })) {
			err = fmt.Errorf("%+v, %q", pins, files)
		}
		return err
	})
}

// TestCutoverOfAPlan moves two machines. The later one stays at home while the first fails, and a failed
// check stops the move.
//
//weir:full-only
func TestCutoverOfAPlan(t *testing.T) {
	s := startPlanSites(t)
	s.setPlan(t, "shop", fmt.Sprintf(twoSteps, "3s"))
	s.expect(t, s.node, "migrate cutover --plan other", 4, "recovery plan")
	host := dialNBD(t, s.gateway, "m1")
	s.expect(t, s.node, "migrate cutover --plan shop --machine gw/m1", 1, "is attached by")

	log := s.file(t, "hooks.log", "")
	for _, group := range []string{"m0", "m1"} {
		for _, hook := range []string{"quiesce", "resume", "start"} {
			s.script(t, "gw/hooks/groups/"+group+"/"+hook, "echo $WEIR_HOOK $WEIR_GROUP >>"+log+"; [ ! -e "+s.dir+"/fail-$WEIR_HOOK-$WEIR_GROUP ]")
		}
	}

	expectHooks := func(want ...string) {
		t.Helper()
		text, err := os.ReadFile(log)
		got := strings.Split(strings.TrimSpace(string(text)), "\n")
		if slices.Sort(got[min(2, len(got)):]); err != nil || !slices.Equal(got, want) {
			t.Errorf("hooks %q, %v; want %q", got, err, want)
		}
		s.file(t, "hooks.log", "")
	}

	s.file(t, "fail-quiesce-m0", "")
	s.expect(t, s.node, "migrate cutover --plan shop", 1, "not all machines were moved")
	expectHooks("quiesce m1", "quiesce m0", "resume m0", "resume m1")

	last := []byte(strings.Repeat("the last write\n\x00", 256))
	if err := host.WriteAt(last, 8192, true); err != nil {
		t.Fatalf("the source does not accept writes after the rollback: %v", err)
	}
	if p := s.plan(t); p.Active != nil {
		t.Errorf("a run is left: %+v", p.Active)
	}

	s.expectDomains(t)

	s.remove(t, "fail-quiesce-m0")
	s.file(t, "broken-m0", "")
	s.expect(t, s.node, "migrate cutover --plan shop", 1, "all groups are cut over")
	expectHooks("quiesce m1", "quiesce m0")
	s.expectDomains(t, "gw-m0")

	s.expect(t, s.node, "migrate cutover --plan shop --skip gw/m0", 0)
	s.expectDomains(t, "gw-m0", "gw-m1")
	s.remove(t, "broken-m0")
	s.expect(t, s.node, "migrate cutover --plan shop", 0)
	r := s.awaitRun(t, "the move has passed", func(r api.Run) bool { return r.Kind == api.RunMove && r.Result == api.ResultPassed })
	s.expectOneStart(t, r)

	disk := filepath.Join(s.dir, "m1-standby.img")
	if data, err := os.ReadFile(disk); err != nil || string(data[8192:8192+len(last)]) != string(last) || !strings.Contains(s.libvirt.Virsh(t, "domblklist", "gw-m1"), disk) {
		t.Errorf("m1 does not run on a disk with the last write: %v", err)
	}
}
