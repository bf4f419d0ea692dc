package planrun

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/hypervisor"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
)

// offlineNode returns a node whose hypervisor does not answer.
func offlineNode(t *testing.T) *node {
	n := &node{t: t, libvirt: &virttest.Daemon{Dir: t.TempDir()}}
	n.engine = &Engine{
		Store:       n,
		Site:        n,
		Hypervisors: map[string]string{"kvm1": "qemu:///session?socket=" + filepath.Join(n.libvirt.Dir, "none")},
	}
	return n
}

func TestRunRecordStopsAfterAnInterruption(t *testing.T) {
	n := offlineNode(t)
	record, change := newRunRecord(n, api.Run{}), func(r *api.Run) { r.Result = api.ResultFailed }
	ended, cancel := context.WithCancel(t.Context())
	cancel()

	if err := record.save(ended, change); err == nil || n.saves != 0 {
		t.Fatalf("after the end of the context: %v, %d saves", err, n.saves)
	}

	for _, n.crashes = range []bool{true, false} {
		if err := record.save(t.Context(), change); !errors.Is(err, errCrash) || n.saves != 1 {
			t.Fatalf("after a failed save: %v, %d saves", err, n.saves)
		}
	}
}

func TestOnlyAFailoverContinuesAfterAFailedStep(t *testing.T) {
	for kind, second := range map[string]string{
		api.RunDrill:    api.ResultSkipped,
		api.RunMove:     "",
		api.RunFailover: api.ResultFailed,
	} {
		n := offlineNode(t)
		n.begin(kind, planned("db", 1), planned("web", 2))
		n.finish()
		n.expect(api.ResultFailed, api.ResultFailed, second)
	}
}

// The disks of a recovery are never deleted, and those of a drill only after its domain.
func TestCleanUpKeepsDisksInUse(t *testing.T) {
	for kind, domain := range map[string]string{api.RunFailover: "", api.RunMove: "", api.RunDrill: "may-be-running"} {
		n, m := offlineNode(t), planned("db", 1)
		m.Phase, m.Domain = api.MachineDone, domain
		n.begin(kind, m)
		n.run.State = api.RunCleaning
		if err := os.WriteFile(n.disk(m), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		err := n.engine.Execute(t.Context(), n.saved())
		if _, missing := os.Stat(n.disk(m)); missing != nil || (err != nil) != (kind == api.RunDrill) {
			t.Errorf("%s: %v, %v", kind, err, missing)
		}
	}
}

func TestWaitingMoveStartsNothing(t *testing.T) {
	n := offlineNode(t)
	n.begin(api.RunMove, planned("db", 1))
	n.run.State = api.RunWaiting
	if err := n.engine.Execute(t.Context(), n.saved()); err == nil || n.saves > 0 {
		t.Errorf("%v, %d saves", err, n.saves)
	}
}

func TestResultClaimsNoMoreThanWasChecked(t *testing.T) {
	passed := api.RunMachine{Result: api.ResultPassed}
	for _, c := range []struct {
		machines []api.RunMachine
		want     string
	}{
		{[]api.RunMachine{passed, {Result: api.ResultFailed}}, api.ResultFailed},
		{[]api.RunMachine{passed, {Result: api.ResultStarted}}, api.ResultStarted},
		{[]api.RunMachine{{Result: api.ResultSkipped}}, api.ResultFailed},
	} {
		if got := resultOf(c.machines); got != c.want {
			t.Errorf("%+v: %s, want %s", c.machines, got, c.want)
		}
	}
}

func TestMemoryIsReservedOnce(t *testing.T) {
	h := host{offer: &hypervisor.Host{AvailableMemory: 3}}
	if first, second := h.reserve(2), h.reserve(2); first != nil || second == nil {
		t.Error(first, second)
	}
}

// The production machine must not make the port check of a drill pass.
func TestDrillDoesNotProbeTheRealNetwork(t *testing.T) {
	production, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer production.Close()
	for _, kind := range []string{api.RunDrill, api.RunFailover} {
		m := machine{execution: &execution{kind: kind}}
		if err := m.checkPort(t.Context(), production.Addr().String(), false); (err != nil) != (kind == api.RunDrill) {
			t.Errorf("%s: %v", kind, err)
		}
	}
}

// siteWithUUID gives the machines of a node a UUID.
type siteWithUUID struct {
	*node
	uuid string
}

func (s siteWithUUID) Prepare(ctx context.Context, run api.Run, m api.RunMachine) (Prepared, error) {
	p, err := s.node.Prepare(ctx, run, m)
	p.Definition.UUID = s.uuid
	return p, err
}

// A drill uses neither the name, the UUID nor the bridge of the real machine. With any of them, it
// could not start here.
//
//weir:full-only
func TestDrillBesideTheRealMachine(t *testing.T) {
	n := newNode(t)
	n.defineForeign("gw-db")
	n.engine.Site = siteWithUUID{n, n.libvirt.Virsh(t, "domuuid", "gw-db")}
	n.begin(api.RunDrill, planned("db", 1))
	n.run.Networks = map[string]string{"default": "no-such-bridge"}
	n.finish()
	n.expect(api.ResultStarted, api.ResultStarted)
	n.expectDomains("--all", "gw-db")
}

// A resumed run never powers off a machine that has booted from a clone.
//
//weir:full-only
func TestBootedMachineKeepsRunning(t *testing.T) {
	n := newNode(t)
	defer n.serveDisk()()
	n.begin(api.RunFailover, planned("db", 1))
	n.crashBeforeBoot()
	n.libvirt.Virsh(t, "resume", "gw-db")
	n.crashes = false
	n.finish()
	n.expect(api.ResultStarted, api.ResultStarted)
	n.expectOneStart()
}

func TestMissingFirmware(t *testing.T) {
	c := readinessCheck{hosts: newHostSet(offlineNode(t).engine.Hypervisors)}
	defer c.hosts.close()
	c.checkMachine(t.Context(), c.hosts["kvm1"], hypervisor.Host{}, "gw/db", "gw-db", api.MachineDefinition{Firmware: api.FirmwareUEFI})
	if !strings.Contains(fmt.Sprint(c.Problems), "needs the firmware") {
		t.Error(c.Problems)
	}
}
