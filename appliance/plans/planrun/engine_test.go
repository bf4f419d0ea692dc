package planrun

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"image/png"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/hostconfig"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/tests/testenv"
)

var errCrash = errors.New("crash")

// node is the Store and the Site of a test. Its machines run under a real libvirt, and have a blank
// disk.
type node struct {
	t       *testing.T
	libvirt *virttest.Daemon
	engine  *Engine

	mu          sync.Mutex
	run         api.Run
	crashes     bool // every save fails: alternately before and after the record is durable
	saves       int
	screenshots map[string][]byte
	hookFails   bool
	nbdURI      string            // replaces the machines' disks
	ownNames    map[string]string // by group
}

func newNode(t *testing.T) *node {
	n := &node{t: t, libvirt: virttest.Start(t, `bridge_helper = "/bin/false"`), screenshots: map[string][]byte{}}
	n.engine = &Engine{Store: n, Site: n, Hypervisors: map[string]string{"kvm1": n.libvirt.URI}}
	return n
}

func (n *node) Save(_ context.Context, run api.Run) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.saves++; !n.crashes || n.saves%2 == 0 {
		n.run = run
	}
	if n.crashes {
		return errCrash
	}
	return nil
}

func (n *node) saved() api.Run {
	n.mu.Lock()
	defer n.mu.Unlock()
	return copyOf(n.run)
}

func (n *node) SaveScreenshot(_ context.Context, _, group string, png []byte) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.screenshots[group] = png
	return nil
}

func (n *node) disk(m api.RunMachine) string {
	return filepath.Join(n.libvirt.Dir, filepath.Base(m.Group)+".disk")
}

var smallMachine = api.MachineDefinition{
	CPUs:        1,
	MemoryBytes: 64 << 20,
	Firmware:    api.FirmwareBIOS,
	Disks:       []api.MachineDisk{{Volume: "os", Bus: api.BusVirtio}},
	NICs:        []api.MachineNIC{{Model: api.NICVirtio}},
}

func (n *node) Prepare(_ context.Context, _ api.Run, m api.RunMachine) (Prepared, error) {
	for _, saved := range n.saved().Machines {
		if saved.Group == m.Group && saved.Phase == api.MachinePending {
			n.t.Errorf("%s is prepared before that is recorded", m.Group)
		}
		if saved.Step < m.Step && saved.Phase != api.MachineDone {
			n.t.Errorf("%s is prepared while %s is %s", m.Group, saved.Group, saved.Phase)
		}
	}

	disk := hostconfig.Disk{Kind: hostconfig.File, Place: n.disk(m)}
	if n.nbdURI != "" {
		disk = hostconfig.Disk{Kind: hostconfig.NBD, Place: n.nbdURI}
	}
	prepared := Prepared{Definition: smallMachine, Disks: map[string]hostconfig.Disk{"os": disk}, Name: n.ownNames[m.Group]}
	return prepared, os.WriteFile(n.disk(m), make([]byte, 1<<20), 0o600)
}

func (n *node) Discard(_ context.Context, _ api.Run, m api.RunMachine) error {
	return os.RemoveAll(n.disk(m))
}

func (n *node) Hook(_ context.Context, _ string, env []string) error {
	if n.hookFails || !slices.Contains(env, "WEIR_LIBVIRT_URI="+n.libvirt.URI) {
		return errors.New("exit status 1")
	}
	return nil
}

var hook = api.PlanCheck{Kind: api.CheckHook, Argument: "probe"}

func planned(name string, step int, checks ...api.PlanCheck) api.RunMachine {
	return api.RunMachine{
		Phase: api.MachinePending,
		PlanMachine: api.PlanMachine{
			Group:         "gw/" + name,
			Step:          step,
			Hypervisor:    "kvm1",
			Checks:        checks,
			WithinSeconds: 60,
		},
	}
}

func (n *node) begin(kind string, machines ...api.RunMachine) {
	n.run = api.Run{
		RunSummary: api.RunSummary{
			ID:    "0000aaaa",
			Plan:  "shop",
			Kind:  kind,
			State: api.RunRunning,
		},
		Machines: machines,
	}
}

// finish executes the saved run, and resumes it after each crash.
func (n *node) finish() {
	n.t.Helper()
	for {
		if err := n.engine.Execute(n.t.Context(), n.saved()); err == nil {
			return
		} else if !errors.Is(err, errCrash) {
			n.t.Fatal(err)
		}
	}
}

// expect checks the result of the run and then those of its machines.
func (n *node) expect(want ...string) {
	n.t.Helper()
	run := n.saved()
	got := []string{run.Result}
	for _, m := range run.Machines {
		got = append(got, m.Result)
	}
	if !slices.Equal(got, want) || run.State != api.RunDone {
		n.t.Fatalf("results %q, want %q: %+v", got, want, run)
	}
}

func (n *node) expectDomains(filter string, want ...string) {
	n.t.Helper()
	got := strings.Fields(n.libvirt.Virsh(n.t, "list", "--name", filter))
	if slices.Sort(got); !slices.Equal(got, want) {
		n.t.Errorf("virsh list %s: %q, want %q", filter, got, want)
	}
}

// expectOneStart checks libvirt's log of each machine that has a domain.
func (n *node) expectOneStart() {
	n.t.Helper()
	for _, m := range n.saved().Machines {
		log, _ := os.ReadFile(filepath.Join(n.libvirt.Dir, "cache/libvirt/qemu/log", m.Domain+".log"))
		if starts := bytes.Count(log, []byte(": starting up libvirt")); m.Domain != "" && starts != 1 {
			n.t.Errorf("%s was started %d times", m.Group, starts)
		}
	}
}

func (n *node) expectNoDisks() {
	n.t.Helper()
	if left, _ := filepath.Glob(filepath.Join(n.libvirt.Dir, "*.disk")); left != nil {
		n.t.Errorf("clones are left: %q", left)
	}
}

func TestDrillCrashesAtEveryRecord(t *testing.T) {
	n := newNode(t)
	n.begin(api.RunDrill, planned("db", 1, hook), planned("web", 2))
	n.run.KeepSeconds, n.crashes = 0.001, true
	n.finish()
	n.expect(api.ResultStarted, api.ResultPassed, api.ResultStarted)

	if n.saves < 2*13 {
		t.Errorf("only %d saves", n.saves)
	}

	n.expectOneStart()
	n.expectDomains("--all")
	n.expectNoDisks()

	for _, m := range n.saved().Machines {
		if _, err := png.Decode(bytes.NewReader(n.screenshots[m.Group])); err != nil || !m.Screenshot {
			t.Errorf("screenshot of %s: %v; warnings: %q", m.Group, err, m.Warnings)
		}
	}
}

//weir:full-only
func TestFailoverCrashesAtEveryRecord(t *testing.T) {
	n := newNode(t)
	n.begin(api.RunFailover, planned("db", 1, hook), planned("cache", 1, hook), planned("web", 2, hook))
	n.crashes = true
	n.finish()
	n.expect(api.ResultPassed, api.ResultPassed, api.ResultPassed, api.ResultPassed)
	n.expectOneStart()
	n.expectDomains("--state-running", "gw-cache", "gw-db", "gw-web")
}

// A machine that stops while the node is down is reported, and is not started again.
//
//weir:full-only
func TestStoppedMachineStaysOff(t *testing.T) {
	n := newNode(t)
	n.begin(api.RunFailover, planned("db", 1, hook))
	n.crashBeforeBoot()
	n.libvirt.Virsh(t, "destroy", "gw-db")
	n.finish()
	n.expect(api.ResultFailed, api.ResultFailed)
	n.expectDomains("--state-shutoff", "gw-db")
	if got := n.saved().Machines[0].Explanation; !strings.HasPrefix(got, "It has stopped") {
		t.Errorf("explanation %q", got)
	}
}

// crashBeforeBoot leaves the machine db of a failover paused, with the phase checking recorded.
func (n *node) crashBeforeBoot() {
	n.crashes = true
	for n.saved().Machines[0].Phase != api.MachineChecking {
		if err := n.engine.Execute(n.t.Context(), n.saved()); !errors.Is(err, errCrash) {
			n.t.Fatal(err)
		}
	}
	n.expectDomains("--state-paused", "gw-db")
}

// serveDisk starts an NBD server, whose export replaces the machines' disks.
func (n *node) serveDisk() (stop func()) {
	t, socket := n.t, filepath.Join(n.libvirt.Dir, "nbd")
	testenv.Need(t, "qemu-nbd")
	n.nbdURI = "nbd+unix:///os?socket=" + socket

	server := exec.CommandContext(t.Context(), "qemu-nbd", "--persistent", "--socket", socket, "--export-name", "os", "--image-opts", "driver=null-co,read-zeroes=on")
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}

	testenv.Eventually(t, "the NBD server answers", func() error { return exec.Command("qemu-img", "info", n.nbdURI).Run() })
	return func() {
		server.Process.Kill()
		server.Wait()
	}
}

// A machine that has not run yet can read its boot sector although the NBD server has restarted
// with the node, even if the node crashes again just after it has ended the old QEMU process.
//
//weir:full-only
func TestDiskServerRestartsBeforeBoot(t *testing.T) {
	n := newNode(t)
	stop := n.serveDisk()
	n.begin(api.RunFailover, planned("db", 1))
	n.crashBeforeBoot()
	stop()
	defer n.serveDisk()()

	for n.saved().Machines[0].Phase != api.MachineStarting {
		if err := n.engine.Execute(t.Context(), n.saved()); !errors.Is(err, errCrash) {
			t.Fatal(err)
		}
	}

	n.expectDomains("--state-paused", "gw-db")
	if err := n.engine.Execute(t.Context(), n.saved()); !errors.Is(err, errCrash) {
		t.Fatal(err)
	}

	n.libvirt.Virsh(t, "destroy", "gw-db")
	n.crashes = false
	n.finish()
	n.expect(api.ResultStarted, api.ResultStarted)
	testenv.Until(t, "the machine has read its boot sector", func() bool { return strings.Contains(n.libvirt.Virsh(t, "domblkstat", "gw-db"), "rd_bytes 512") })
}

func (n *node) defineForeign(name string) {
	n.libvirt.Define(n.t, fmt.Sprintf("<domain type='qemu'><name>%s</name><memory>65536</memory><os><type>hvm</type></os></domain>", name))
}

// A name can be taken by a foreign domain, or by another machine of the move.
//
//weir:extra
func TestMovedMachineKeepsItsName(t *testing.T) {
	n := newNode(t)
	n.defineForeign("database")
	n.ownNames = map[string]string{"gw/db": "database", "gw/web": "www", "gw/twin": "www"}
	n.begin(api.RunMove, planned("db", 1), planned("web", 1), planned("twin", 2))
	n.finish()
	n.expectDomains("--state-running", "gw-db", "gw-twin", "www")
	n.expectDomains("--state-shutoff", "database")
}

// A failure stops a drill and a move, but not a failover, and a domain of somebody else is neither
// started nor removed.
//
//weir:full-only
func TestNameIsTaken(t *testing.T) {
	for kind, c := range map[string]struct{ foreign, second string }{
		api.RunDrill:    {"drill-0000aaaa-gw-db", api.ResultSkipped},
		api.RunMove:     {"gw-db", ""},
		api.RunFailover: {"gw-db", api.ResultStarted},
	} {
		t.Run(kind, func(t *testing.T) {
			n := newNode(t)
			n.defineForeign(c.foreign)
			n.begin(kind, planned("db", 1), planned("web", 2))
			n.finish()
			n.expect(api.ResultFailed, api.ResultFailed, c.second)
			n.expectDomains("--state-shutoff", c.foreign)
			if got := n.saved().Machines[0].Explanation; !strings.Contains(got, "this run did not create it") {
				t.Errorf("explanation %q", got)
			}
		})
	}
}

// Repeating a move checks the machine that has failed again, without restarting it.
//
//weir:full-only
func TestRepeatedMove(t *testing.T) {
	n := newNode(t)
	n.begin(api.RunMove, planned("db", 1, hook), planned("web", 2, hook))
	n.run.Machines[0].WithinSeconds, n.hookFails = 0.1, true
	n.finish()
	n.expect(api.ResultFailed, api.ResultFailed, "")

	n.run.State, n.run.Machines[0].Phase, n.hookFails = api.RunRunning, api.MachinePending, false
	n.finish()
	n.expect(api.ResultPassed, api.ResultPassed, api.ResultPassed)
	n.expectOneStart()
}

// A machine that could not be started gets the corrected hardware when the run is repeated.
//
//weir:full-only
func TestRepeatedWithCorrectedPlan(t *testing.T) {
	n := newNode(t)
	n.begin(api.RunFailover, planned("db", 1))
	n.run.Networks = map[string]string{"default": "no-such-bridge"}
	n.finish()
	n.expect(api.ResultFailed, api.ResultFailed)

	n.run.State, n.run.Machines[0].Phase, n.run.Networks = api.RunRunning, api.MachinePending, nil
	n.finish()
	n.expect(api.ResultStarted, api.ResultStarted)
}

// A kept drill ends early when it is executed in the state cleaning. An optional machine does not
// fail it.
//
//weir:full-only
func TestKeptDrill(t *testing.T) {
	n := newNode(t)
	huge := planned("huge", 1)
	huge.Optional, huge.Memory = true, 1<<42
	n.begin(api.RunDrill, huge, planned("db", 2, hook))
	n.run.KeepSeconds = 3600
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()

	result := make(chan error, 1)
	go func() { result <- n.engine.Execute(ctx, n.saved()) }()
	testenv.Until(t, "the drill is kept", func() bool { return n.saved().State == api.RunKept })
	cancel()

	if err := <-result; !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}

	n.expectDomains("--state-running", "drill-0000aaaa-gw-db")

	n.run.State = api.RunCleaning
	n.finish()
	n.expect(api.ResultPassed, api.ResultFailed, api.ResultPassed)

	if got := n.saved().Machines[0].Explanation; !strings.Contains(got, "it needs 4.0 TiB of memory") {
		t.Errorf("explanation %q", got)
	}

	n.expectDomains("--all")
	n.expectNoDisks()
}

func TestUnreachableHypervisor(t *testing.T) {
	n := offlineNode(t)
	n.begin(api.RunDrill, planned("db", 1))
	n.finish()
	n.expect(api.ResultFailed, api.ResultFailed)
	if got := n.saved().Machines[0].Explanation; !strings.Contains(got, "hypervisor kvm1: cannot connect to libvirt") {
		t.Errorf("explanation %q", got)
	}
}

//weir:full-only
func TestCheck(t *testing.T) {
	n := newNode(t)
	n.defineForeign("gw-db")
	n.defineForeign("old")

	plan := api.RecoveryPlan{Networks: map[string]string{"default": "lo", "DMZ": "no-such-bridge"}}
	for _, name := range []string{"fine", "db", "web", "lost"} {
		plan.Machines = append(plan.Machines, planned(name, 1).PlanMachine)
	}

	plan.Machines[2].Memory, plan.Machines[3].Hypervisor = 1<<42, "kvm2"
	fine, web := smallMachine, smallMachine
	fine.Firmware = api.FirmwareUEFI
	web.UUID, web.NICs = n.libvirt.Virsh(t, "domuuid", "old"), []api.MachineNIC{{Network: "DMZ"}, {Network: "VLAN20"}}

	got := n.engine.Check(t.Context(), plan, map[string]api.MachineDefinition{
		"gw/fine": fine,
		"gw/db":   smallMachine,
		"gw/web":  web,
	}).Problems

	want := []string{"lo of hypervisor kvm1 is not a Linux bridge", "domain gw-db has the same name",
		"has no bridge no-such-bridge", "gw/web is connected to network VLAN20", "domain old has the same name or UUID",
		"need 4.0 TiB of memory", "has no entry kvm2"}

	if !slices.EqualFunc(got, want, strings.Contains) {
		t.Errorf("problems\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}
