package system

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/digitalocean/go-libvirt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/tests/guest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// drillSites is a gateway gw, and a provider node that has a private libvirt as its hypervisor kvm1
// and a check hook named true.
type drillSites struct {
	ctx           context.Context
	dir           string
	libvirt       *virttest.Daemon
	gateway, node *harness.Daemon
	plan          string // the one that was set last

	mu    sync.Mutex
	boots map[string]int // by domain
}

func startDrillSites(t *testing.T, ctx context.Context, libvirtSettings ...string) *drillSites {
	t.Helper()
	s := &drillSites{ctx: ctx, dir: t.TempDir(), libvirt: virttest.Start(t, libvirtSettings...)}
	s.countBoots(t)
	certs, address := filepath.Join(s.dir, "certs"), testenv.Address(t)
	run(t, ctx, weirBinary, "cluster", "init", "--out", certs, "--nodes", "p1", "--gateways", "gw")
	config := s.file(t, "p1.yaml", fmt.Sprintf("hypervisors: {kvm1: {libvirt: %q}}\ncheck_hooks: {\"true\": /bin/true}\n", s.libvirt.URI))

	spec := func(name string, args ...string) harness.Spec {
		return harness.Spec{
			Binary: weirBinary,
			Args:   append(args, "--certs", filepath.Join(certs, name), "--admin", "127.0.0.1:0"),
			Data:   filepath.Join(s.dir, name),
			Log:    filepath.Join(s.dir, name+".log"),
		}
	}

	s.node = start(t, ctx, spec("p1", "provider", "--config", config, "--listen", address, "--bootstrap", "--replicas", "1", "--serve-nbd", testenv.Address(t)))
	s.gateway = start(t, ctx, spec("gw", "gateway", "--providers", address, "--nbd", "127.0.0.1:0", "--iscsi", "off", "--epoch", "200ms"))
	return s
}

func (s *drillSites) file(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(s.dir, name)
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}

// buildGuest returns the path of a new disk image.
func (s *drillSites) buildGuest(t *testing.T, name string, disk guest.Disk) string {
	t.Helper()
	root, err := harness.Root()
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(s.dir, name+".img")
	if err := disk.Build(s.ctx, filepath.Join(root, "build", "guest"), path); err != nil {
		t.Fatal(err)
	}
	testenv.Progress(t, "built the disk of %s", name)
	return path
}

// drillHardware returns a machine whose only disk is the volume name.
func drillHardware(name string, firmware api.Firmware, network string) api.MachineDefinition {
	return api.MachineDefinition{
		CPUs:        1,
		MemoryBytes: 256 << 20,
		Firmware:    firmware,
		Disks:       []api.MachineDisk{{Volume: name, Bus: api.BusVirtio}},
		NICs:        []api.MachineNIC{{Model: api.NICVirtio, Network: network}},
	}
}

// addMachine creates a group, and in it a volume of the same name with the content of image.
func (s *drillSites) addMachine(t *testing.T, name, image string, hardware api.MachineDefinition) {
	t.Helper()
	weir(t, s.ctx, s.gateway, "group", "create", name)
	weir(t, s.ctx, s.gateway, "volume", "import", name, image, "--group", name)
	if _, err := s.gateway.Client.SetMachine(s.ctx, name, hardware); err != nil {
		t.Fatal(err)
	}
	weir(t, s.ctx, s.gateway, "wait", name) // a snapshot is refused during the first sync
}

// addBlankMachines adds machines without an operating system or a NIC, and returns their groups as
// a plan names them.
func (s *drillSites) addBlankMachines(t *testing.T, count int) (groups []string) {
	t.Helper()
	image := s.file(t, "blank.img", strings.Repeat("no system here\n\x00", 1<<16))
	for i := range count {
		name := fmt.Sprint("m", i)
		hardware := drillHardware(name, api.FirmwareBIOS, "")
		hardware.MemoryBytes, hardware.NICs = 32<<20, nil
		s.addMachine(t, name, image, hardware)
		s.snapshot(t, name, "first")
		groups = append(groups, "gw/"+name)
		testenv.Progress(t, "added %s", name)
	}

	return groups
}

// snapshot returns when the node has the group's data and its definition.
func (s *drillSites) snapshot(t *testing.T, volume, name string) {
	t.Helper()
	weir(t, s.ctx, s.gateway, "snapshot", "create", volume+"@"+name)
}

// setPlan sets a plan from the lines of its file that follow the name and the hypervisor.
func (s *drillSites) setPlan(t *testing.T, name string, lines ...string) {
	t.Helper()
	s.plan = name
	t.Log(weir(t, s.ctx, s.node, "recovery", "set", s.file(t, name+".yaml", "name: "+name+"\non: kvm1\n"+strings.Join(lines, "\n")+"\n")))
}

// execute runs a command that executes a plan, logs the report, and checks the result and the exit
// status.
func (s *drillSites) execute(t *testing.T, want string, args ...string) api.Run {
	t.Helper()
	cmd := exec.CommandContext(s.ctx, weirBinary, append(args, "--json", "--admin", s.node.Addresses.Admin)...)
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	ended := make(chan error, 1)
	go func() { ended <- cmd.Run() }()

	err := s.logSteps(t, ended)
	out := stdout.Bytes()
	var r api.Run
	if json.NewDecoder(bytes.NewReader(out)).Decode(&r) != nil || r.ID == "" {
		t.Fatalf("weir %s: %v\n%s%s", strings.Join(args, " "), err, out, &stderr)
	}

	report, _ := harness.Run(s.ctx, weirBinary, "recovery", "report", r.Plan, "--admin", s.node.Addresses.Admin)
	testenv.Progress(t, "%s", report)
	if r.Result != want || (err != nil) != (want == api.ResultFailed) {
		t.Fatalf("weir %s: result %q (%v), want %q\n%s%s", strings.Join(args, " "), r.Result, err, want, out, &stderr)
	}
	return r
}

// logSteps reports the steps of the plan's run as progress of the test, until a command has ended.
func (s *drillSites) logSteps(t *testing.T, ended <-chan error) error {
	t.Helper()
	for last := ""; ; {
		select {
		case err := <-ended:
			return err
		case <-time.After(5 * time.Second):
		}
		if r, err := s.latestRun(s.plan); err == nil && stepOf(r) != last {
			last = stepOf(r)
			testenv.Progress(t, "%s", last)
		}
	}
}

func (s *drillSites) latestRun(plan string) (api.Run, error) {
	return client.Do(s.ctx, s.node.Client, calls.GetRun, calls.OfRun{Plan: plan, Run: "latest"})
}

// expectDomains checks the names of all domains, and that the node has no clone of a drill and
// libvirt no UEFI variables of one.
func (s *drillSites) expectDomains(t *testing.T, want ...string) {
	t.Helper()
	got := strings.Fields(s.libvirt.Virsh(t, "list", "--all", "--name"))
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Errorf("domains %q, want %q", got, want)
	}

	clones, err := s.node.Client.Clones(s.ctx)
	if err != nil || slices.ContainsFunc(clones, func(c api.Clone) bool { return strings.HasPrefix(c.Name, "drill") }) {
		t.Errorf("clones %+v, %v", clones, err)
	}
	if left, _ := filepath.Glob(filepath.Join(s.libvirt.Dir, "c/libvirt/qemu/nvram/drill-*")); left != nil {
		t.Errorf("left behind: %q", left)
	}
}

// countBoots counts how often libvirt lets each domain run. Weir creates its machines paused.
func (s *drillSites) countBoots(t *testing.T) {
	t.Helper()
	var events <-chan libvirt.DomainEventLifecycleMsg
	if err := s.libvirt.Connect(t).Do(s.ctx, func(l *libvirt.Libvirt) (err error) {
		events, err = l.LifecycleEvents(t.Context())
		return err
	}); err != nil {
		t.Fatal(err)
	}

	s.boots = map[string]int{}

	go func() {
		for e := range events {
			if libvirt.DomainEventType(e.Event) == libvirt.DomainEventResumed {
				s.mu.Lock()
				s.boots[e.Dom.Name]++
				s.mu.Unlock()
			}
		}
	}()
}

func (s *drillSites) expectOneStart(t *testing.T, r api.Run) {
	t.Helper()
	for _, m := range r.Machines {
		var boots int
		testenv.Until(t, m.Group+" has been started", func() bool {
			s.mu.Lock()
			defer s.mu.Unlock()
			boots = s.boots[m.Domain]
			return boots > 0
		})
		if boots != 1 {
			t.Errorf("%s was started %d times", m.Group, boots)
		}
	}
}
