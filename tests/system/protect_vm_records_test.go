package system

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/appliance/protect/vm/vmtest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// whileGatewayIsDown kills the gateway, makes a change, and starts the gateway again.
func (p *protectedVM) whileGatewayIsDown(change func()) {
	p.t.Helper()
	p.must(p.gateway.Kill())
	change()
	p.gateway = start(p.t, p.ctx, p.gateway.Spec)
}

// awaitUnprotected waits until the status lists exactly these VMs, each with a part of its reason.
func (p *protectedVM) awaitUnprotected(want map[string]string) {
	p.t.Helper()
	testenv.Eventually(p.t, "the status lists the unprotected VMs", func() error {
		status, err := p.gateway.Client.Status(p.ctx)
		got := map[string]string{}
		for _, u := range status.UnprotectedVMs {
			got[u.Name] = u.Reason
		}
		if err != nil || !maps.EqualFunc(got, want, strings.Contains) {
			return fmt.Errorf("got %q, %v; want %q", got, err, want)
		}
		return nil
	})
}

// awaitMachineOf waits until a VM is protected and has a recovery point.
func (p *protectedVM) awaitMachineOf(vm string) (found api.Protection) {
	p.t.Helper()
	testenv.Eventually(p.t, "VM "+vm+" has a recovery point", func() error {
		list, err := client.Do(p.ctx, p.gateway.Client, calls.ListProtections, calls.None{})
		for _, found = range list.Items {
			if !found.Ended() && found.Point != nil && strings.HasPrefix(found.Source, "VM "+vm+" at ") {
				return nil
			}
		}
		return fmt.Errorf("got %+v, %v", list.Items, err)
	})
	return found
}

// TestEveryVMIsAccountedFor checks that each VM of a host is either protected or listed in the
// status.
//
//weir:full-only
func TestEveryVMIsAccountedFor(t *testing.T) {
	ctx, libvirt, standby := testContext(t, 10*time.Minute), virttest.Start(t), t.TempDir()
	p := newProtectedVM(t, ctx, vmtest.Options{Libvirt: libvirt, Size: 16 << 20})

	define := func(names ...string) {
		for _, name := range names {
			vmtest.New(t, vmtest.Options{Name: name, Libvirt: libvirt, Formats: []string{"raw"}, Size: 1 << 20})
		}
	}

	define("mail", "old")
	if _, err := harness.Run(ctx, weirBinary, "protect", "vm", "--all", "--every", "1ms", "--libvirt", libvirt.URI, "--data", p.gateway.Data); err == nil {
		t.Fatal("an invalid interval was accepted")
	}

	p.protect("web", "--every", "1h", "--exclude", "hdb")
	if disks := p.awaitMachineOf("web").Disks; len(disks) != 1 {
		t.Errorf("the copy has the disks %+v, want only hda", disks)
	}

	p.awaitUnprotected(map[string]string{"mail": "not requested", "old": "not requested"})
	wants(t, p.weir("status"), "VM mail is not protected")

	p.protect("--all", "--every", "1h", "--standby", standby)
	for _, name := range []string{"mail", "old"} {
		p.awaitMachineOf(name)
		p.weir("protect", "stop", name)
	}

	later := []string{"mail", "WEB", "Склад", "main"}
	p.whileGatewayIsDown(func() {
		libvirt.Virsh(t, "undefine", "mail")
		define(later...)
		define("drill-5c01e7a2-db")
		vmtest.New(t, vmtest.Options{Name: "diskless", Libvirt: libvirt})
	})

	for _, name := range later {
		if m := p.awaitMachineOf(name); m.Machine == "mail" || m.Every != 3600 || m.Standby == nil {
			t.Errorf("VM %s has the machine %+v, want a new one with the settings of the rule", name, m)
		}
	}

	unprotected := map[string]string{"old": "stopped", "diskless": "no disk", "drill-5c01e7a2-db": "drill"}
	p.awaitUnprotected(unprotected)
	testenv.Progress(t, "later VMs are protected")

	destroy := func(record string) {
		for _, suffix := range []string{"", ".backup"} {
			p.must(os.WriteFile(filepath.Join(p.gateway.Data, record+suffix), []byte("damaged"), 0o600))
		}
	}

	// The rule must not replace lost settings, because it would copy the excluded disk.
	p.whileGatewayIsDown(func() { destroy("vms/web/vm.json") })
	unprotected["web"] = "are lost"
	p.awaitUnprotected(unprotected)
	_, err := p.gateway.Client.CreateSnapshot(ctx, p.awaitMachineOf("WEB").Machine, "unharmed")
	p.must(err)
	p.protect("web", "--every", "1h")
	p.write(3)
	p.checkSnapshot("again")
	delete(unprotected, "web")

	libvirt.Virsh(t, "undefine", "diskless")
	delete(unprotected, "diskless")
	p.protect("--all", "--once")
	define("last")
	unprotected["last"] = "not requested"
	p.awaitUnprotected(unprotected)

	p.whileGatewayIsDown(func() { destroy("vms.json") })
	unprotected[""] = "vms.json is damaged"
	p.awaitUnprotected(unprotected)
	wants(t, p.protect("--all"), "Protecting machine last", "Skipped VM old")
}

// TestVMRecordsDamageSweep kills the gateway during a round, and damages one of the VM's own files.
// Rounds must continue by themselves, and every recovery point must hold a prefix of the guest's
// writes.
//
//weir:full-only
func TestVMRecordsDamageSweep(t *testing.T) {
	ctx, random := testContext(t, 20*time.Minute), testenv.Rand(t)
	p := newProtectedVM(t, ctx, vmtest.Options{Libvirt: virttest.Start(t), Size: 16 << 20})
	p.protect("web", "--every", "1h", "--exclude", "hdb")
	p.awaitFirstCopy()

	older := map[string][]byte{}
	for _, pattern := range []string{"vms.json*", "vms/web/*"} {
		paths, _ := filepath.Glob(filepath.Join(p.gateway.Data, pattern))
		for _, path := range paths {
			if content, _ := os.ReadFile(path); len(content) > 0 {
				older[path] = content
			}
		}
	}

	p.protect("web", "--every", "500ms", "--compare-every", "1s", "--exclude", "none") // so that every round needs a backup

	first, cases := p.awaitRound().End, 0
	for _, path := range slices.Sorted(maps.Keys(older)) {
		for _, damage := range []string{"flip", "truncate", "delete", "older"} {
			for p.write(3); !p.stopInRound(0); {
			}

			p.whileGatewayIsDown(func() {
				content, err := os.ReadFile(path) // the previous damage must have been repaired
				p.must(err)

				switch damage {
				case "flip":
					content[random.IntN(len(content))] ^= 1 << random.IntN(8)
				case "truncate":
					content = content[:len(content)/2]
				case "older":
					content = older[path]
				}

				if p.must(os.Remove(path)); damage != "delete" {
					p.must(os.WriteFile(path, content, 0o600))
				}

				p.write(3)
			})

			cases++
			p.awaitRound()
			p.checkSnapshot(fmt.Sprint("case", cases))
			testenv.Progress(t, "%s %s", damage, filepath.Base(path))
		}
	}

	points := slices.DeleteFunc(p.points(), func(s api.Snapshot) bool { return s.Point.End < first })
	for _, s := range points {
		if _, err := p.writesAt(fmt.Sprint(s.Point.End)); err != nil {
			t.Errorf("point %d: %v", s.Point.End, err)
		}
	}

	p.stopAndCheckSource()
	t.Logf("damage sweep of a VM's records: %d files, %d cases, %d recovery points", len(older), cases, len(points))
}
