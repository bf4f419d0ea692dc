package system

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/target/shell"
	"github.com/weirstor/weir/tests/guide"
	"github.com/weirstor/weir/tests/testenv"
)

var guideMachines = flag.Int("guide-machines", 3, "the number of VMs in TestGuideManyMachines")

const blankDomain = `<domain type='qemu'>
  <name>%s</name>
  <memory unit='MiB'>32</memory>
  <os><type arch='x86_64' machine='pc'>hvm</type></os>
  <devices><disk type='file' device='disk'><driver name='qemu' type='raw'/><source file='%s'/><target dev='vda' bus='virtio'/></disk></devices>
</domain>`

// TestGuideManyMachines follows many-machines.md. Its commands protect, drill and fail over every
// VM of a host.
//
//weir:full-only
func TestGuideManyMachines(t *testing.T) {
	ctx := testContext(t, 15*time.Minute)
	s, source := startDrillSites(t, ctx), virttest.Start(t)
	names := []string{"db"}
	for i := 1; i < *guideMachines; i++ {
		names = append(names, fmt.Sprint("web", i))
	}

	for _, name := range names {
		image := s.file(t, name+".img", strings.Repeat("no system here\n\x00", 1<<16))
		source.Define(t, fmt.Sprintf(blankDomain, name, image))
		source.Virsh(t, "start", name)
		testenv.Progress(t, "started %s", name)
	}

	page := guide.Follow(t, ctx, weirBinary, "many-machines.md", "Protect the machines", "Prove that they start", "When the site is lost")
	page.Dir = s.dir
	page.On("gw1", s.gateway.Data)
	page.On("p1", s.node.Data)
	page.Replace("--check agent", "--check 'hook true'")
	weir(t, ctx, s.node, "cluster", "defaults", "--standby", t.TempDir()) // as weir setup does
	page.Replace("protect vm ", "protect vm --libvirt "+shell.Word(source.URI)+" --scratch "+shell.Word(virttest.Dir(t))+" ")

	page.Run("protect vm")
	testenv.Until(t, "all machines are protected, with standby disks", func() bool {
		list := weir(t, ctx, s.gateway, "protect", "list")
		return strings.Count(list, " protected ") == len(names) && strings.Count(list, " ready") == len(names)
	})

	page.Await("protect list", 0)
	weir(t, ctx, s.gateway, "wait", "--all")

	page.Run("recovery new")
	page.Run("drill")
	testenv.Progress(t, "the drill has passed")

	// The plan takes later VMs, of which one was never started and one is shut down just before its
	// host.
	for _, name := range []string{"template", "ups"} {
		source.Define(t, fmt.Sprintf(blankDomain, name, s.file(t, name+".img", strings.Repeat("x", 1<<20))))
	}

	awaitPower := func(name, power string) {
		testenv.Eventually(t, name+" is in the plan, and "+power, func() error {
			list, err := client.Do(ctx, s.node.Client, calls.ListMachines, calls.None{})
			if err == nil && !slices.ContainsFunc(list.Items, func(m api.MachineStatus) bool {
				return m.Name == name && m.Power == power && m.Plan == "site" && m.State == api.MachineProtected && m.Recovery.State == api.RecoveryReady
			}) {
				err = fmt.Errorf("%+v", list.Items)
			}
			return err
		})
	}

	source.Virsh(t, "start", "ups")
	awaitPower("template", api.PowerOff)
	awaitPower("ups", api.PowerRunning)
	source.Virsh(t, "destroy", "ups")
	awaitPower("ups", api.PowerOff)
	weir(t, ctx, s.node, "status", "--check")

	if err := s.gateway.Kill(); err != nil {
		t.Fatal(err)
	}

	for _, name := range names {
		source.Virsh(t, "destroy", name)
	}

	page.AwaitAside("p1$ weir status", 0, "…", "… has been unreachable …", "…")
	t.Log(weir(t, ctx, s.node, "failover", "--plan", "site", "--dry-run"))
	page.Run("failover --plan")

	if state := s.libvirt.Virsh(t, "domstate", "gw-template"); state != "shut off" {
		t.Errorf("after the failover, the template is %s", state)
	}

	t.Log(weir(t, ctx, s.node, "failover", "--plan", "site", "--host", "gw", "--start", "template"))
	for _, name := range append(names, "ups", "template") {
		if state := s.libvirt.Virsh(t, "domstate", "gw-"+name); state != "running" {
			t.Errorf("after the failover, machine %s is %s", name, state)
		}
	}
}
