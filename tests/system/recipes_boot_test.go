package system

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/tests/guest"
	"github.com/weirstor/weir/tests/testenv"
)

var execStart = regexp.MustCompile(`ExecStart=/bin/sh -c "([^"]*)"`)

// unitScript returns the script that systemd would run for the unit in the printed steps.
func unitScript(t *testing.T, steps, instance string) string {
	t.Helper()
	found := execStart.FindStringSubmatch(steps)
	if found == nil {
		t.Fatalf("the steps install no unit:\n%s", steps)
	}
	return strings.NewReplacer("\\\n", " ", "$$", "$", "%i", instance).Replace(found[1])
}

// After a power failure, libvirt starts before the gateway. The printed unit starts the guest once
// the gateway is there, and does not start it again after it was stopped.
//
//weir:extra
func TestGuestStartsAfterALateGateway(t *testing.T) {
	host, h := virttest.Start(t, ""), newVMHost(t, false)
	h.libvirt = host.URI
	host.Define(t, `<domain type="qemu"><name>m</name><memory unit="MiB">64</memory><os><type arch="x86_64">hvm</type></os><devices>`+
		strings.Join(h.recipe("libvirt over iSCSI").Lines, "\n")+`</devices></domain>`)
	host.Virsh(t, "autostart", "m")
	steps := weir(t, h.ctx, h.gateway, "volume", "attach", "v", "--for", "libvirt-iscsi")

	h.must(h.gateway.Stop())
	h.must(os.RemoveAll(filepath.Join(host.Dir, "libvirt", "qemu", "run", "autostarted"))) // as a reboot does
	host.Restart(t)
	testenv.Until(t, "the autostart has failed", func() bool { return host.Virsh(t, "domstate", "--reason", "m") == "shut off (failed)" })

	unit := "LC_ALL=C sh " + h.file("unit", unitScript(t, steps, ""))
	h.bash("if " + unit + "; then exit 1; fi") // so that systemd repeats it
	h.gateway = start(t, h.ctx, h.gateway.Spec)
	h.bash(unit)
	h.awaitSessions("v")

	host.Virsh(t, "destroy", "m")
	h.bash(unit)
	wants(t, host.Virsh(t, "domstate", "m"), "shut off")
}

// A guest's image is in a storage pool whose directory is on a volume, and so appears late.
//
//weir:extra
func TestGuestStartsAfterALatePool(t *testing.T) {
	host, h := virttest.Start(t, ""), newVMHost(t, false)
	h.libvirt = host.URI
	dir := filepath.Join(virttest.Dir(t), "pool")
	host.Virsh(t, "pool-define-as", "late", "dir", "--target", dir)
	host.Virsh(t, "pool-autostart", "late")
	host.Define(t, `<domain type="qemu"><name>m</name><memory unit="MiB">64</memory><os><type arch="x86_64">hvm</type></os><devices>
		<disk type="volume"><source pool="late" volume="m.raw"/><target dev="vda"/></disk></devices></domain>`)
	host.Virsh(t, "autostart", "m")

	h.must(os.RemoveAll(filepath.Join(host.Dir, "libvirt", "qemu", "run", "autostarted"))) // as a reboot does
	host.Restart(t)
	testenv.Until(t, "the autostart has failed", func() bool { return host.Virsh(t, "domstate", "--reason", "m") == "shut off (failed)" })

	// The pool first lacks its directory, and then starts on the empty mount point.
	steps := weir(t, h.ctx, h.gateway, "volume", "attach", "v", "--for", "libvirt-iscsi")
	unit := "LC_ALL=C sh " + h.file("unit", unitScript(t, steps, ""))
	h.bash("if " + unit + "; then exit 1; fi")
	h.must(os.Mkdir(dir, 0o755))
	h.bash("if " + unit + "; then exit 1; fi")

	h.must(os.WriteFile(filepath.Join(dir, "m.raw"), make([]byte, 1<<20), 0o666))
	h.bash(unit)
	wants(t, host.Virsh(t, "domstate", "m"), "running")
}

// At the boot of a host, the first of two paths is logged in, and the second is down. The printed
// unit adds the second one when it is back.
//
//weir:full-only
func TestLoginUnitAddsALatePath(t *testing.T) {
	testenv.Need(t, "qemu-system-x86_64", "iscsid", "busybox")
	ctx := testContext(t, 5*time.Minute)
	d := start(t, ctx, upSpec(t, "--volume", "v:16M", "--iscsi", testenv.Address(t)))
	steps := strings.Join(recipe(t, d, "v", "Linux over iSCSI"), "\n")
	target := regexp.MustCompile(`-T (iqn\S+)`).FindStringSubmatch(steps)[1]

	// Each path is a relay in the guest. Without retries, a login on a dead path fails at once.
	wants(t, bootGuest(t, ctx, guest.Default, fmt.Sprintf(`iscsid
		cat >/unit <<'END'
%[3]s
END
		relay() { nc -ll -p $1 -e nc 10.0.2.2 %[2]s >/dev/null 2>&1 & relays="$relays $!"; }
		for port in 3261 3262; do iscsiadm -m node -T %[1]s -p 127.0.0.1:$port,1 -o new; done
		iscsiadm -m node -T %[1]s -o update -n node.session.initial_login_retry_max -v 0
		iscsiadm -m node -T %[1]s -o update -n node.conn[0].timeo.login_timeout -v 3
		for first in 3261 3262; do
			relays=; relay $first
			until iscsiadm -m node -T %[1]s -p 127.0.0.1:$first --login; do sleep 1; done
			sh /unit >/log 2>&1 & unit=$!
			until grep -q "Could not log into all" /log; do sleep 0.5; done
			relay $((3261 + 3262 - first))
			wait $unit
			echo "after $first: $(iscsiadm -m session | wc -l) paths"
			iscsiadm -m node -T %[1]s --logout
			kill $relays; rm /log
		done`, target, portOf(t, d.Addresses.ISCSI), unitScript(t, steps, target))), "after 3261: 2 paths", "after 3262: 2 paths")
}
