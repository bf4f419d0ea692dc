package planrun

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/hostconfig"
	"github.com/weirstor/weir/appliance/machine/hypervisor"
	"github.com/weirstor/weir/tests/testenv"
)

// platformSite gives the machines of a node a firmware that halts, and a TPM whose state swtpm
// cannot load.
type platformSite struct{ *node }

var haltingCode = bytes.Repeat([]byte{0xf4}, 128<<10)

func (s platformSite) Prepare(ctx context.Context, run api.Run, m api.RunMachine) (Prepared, error) {
	p, _ := s.node.Prepare(ctx, run, m)
	d, variables := &p.Definition, filepath.Join(s.libvirt.Dir, "vars")
	d.Firmware, d.UEFIVariables, d.UEFICode.Volume = api.FirmwareUEFI, "nvram", "uefi"
	d.TPM = api.MachineTPM{Model: "tpm-crb", Version: "2.0", Volume: "tpm"}
	p.Disks["nvram"] = hostconfig.Disk{Kind: hostconfig.File, Place: variables}

	p.Read = func(_ context.Context, volume string) ([]byte, error) {
		if volume == "uefi" {
			return haltingCode, nil
		}
		return os.ReadFile("../../machine/platform/testdata/tpm-0.5.0.tar")
	}

	return p, os.WriteFile(variables, make([]byte, 128<<10), 0o600)
}

//weir:extra
func TestFailoverStartsWithoutAnUnusableTPM(t *testing.T) {
	testenv.Need(t, "swtpm", "swtpm_setup")
	n := newNode(t)
	c := readinessCheck{hosts: newHostSet(n.engine.Hypervisors)}
	defer c.hosts.close()

	c.checkPlatform(t.Context(), c.hosts["kvm1"], hypervisor.Host{}, "gw/db", api.MachineDefinition{TPM: api.MachineTPM{Model: "tpm-crb"}})
	if !strings.Contains(fmt.Sprint(c.Problems), "Install swtpm") {
		t.Errorf("a hypervisor without swtpm: %+v", c.Readiness)
	}

	n.engine.Site = platformSite{n}
	n.begin(api.RunFailover, planned("db", 1, hook))
	n.finish()
	n.expect(api.ResultPassed, api.ResultPassed)
	n.expectDomains("--state-running", "gw-db")

	if warnings := fmt.Sprint(n.saved().Machines[0].Warnings); !strings.Contains(warnings, "It has no TPM") {
		t.Error(warnings)
	}
	if code, err := os.ReadFile(n.libvirt.Virsh(t, "dumpxml", "gw-db", "--xpath", "//loader/text()")); !bytes.Equal(code, haltingCode) {
		t.Errorf("the machine has another firmware: %v", err)
	}
}

//weir:extra
func TestPlanNamesALibvirtNetwork(t *testing.T) {
	n := newNode(t)
	file := filepath.Join(t.TempDir(), "network.xml")
	if err := os.WriteFile(file, []byte("<network><name>dmz</name><forward mode='bridge'/><bridge name='weirtest0'/></network>"), 0o600); err != nil {
		t.Fatal(err)
	}

	n.libvirt.Virsh(t, "net-define", file)
	plan := api.RecoveryPlan{Networks: map[string]string{"default": "dmz"}, Machines: []api.PlanMachine{planned("db", 1).PlanMachine}}
	if got := n.engine.Check(t.Context(), plan, map[string]api.MachineDefinition{"gw/db": smallMachine}); !strings.Contains(fmt.Sprint(got.Problems), "net-start dmz") {
		t.Errorf("%+v", got)
	}

	n.begin(api.RunFailover, planned("db", 1))
	n.run.Networks = plan.Networks
	n.finish()

	if text := n.libvirt.Virsh(t, "dumpxml", "gw-db"); !strings.Contains(text, "<source network='dmz'") {
		t.Error(text)
	}
}
