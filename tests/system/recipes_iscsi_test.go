package system

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/tests/guest"
	"github.com/weirstor/weir/tests/testenv"
)

// If the rules close NBD, QEMU and libvirt get steps for iSCSI. One writes with them, and the other reads that.
//
//weir:extra
func TestPrintedStepsOfQEMUOverISCSI(t *testing.T) {
	testenv.Need(t, "qemu-system-x86_64", "bash")
	ctx := testContext(t, 5*time.Minute)
	dir := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	d := start(t, ctx, upSpec(t, "--volume", "v:16M"))
	weir(t, ctx, d, "volume", "access", "set", "v", "--initiator", "iqn.2026-11.example:kvm1",
		"--user", "alice="+write("alice.secret", chapSecret+"\n"))
	if out := weir(t, ctx, d, "volume", "attach", "v"); strings.Contains(out, "nbd") {
		t.Errorf("NBD is closed, but the steps use it:\n%s", out)
	}

	host := virttest.Start(t, "")
	bash := func(lines ...string) string {
		return run(t, ctx, "env", "-C", dir, "LIBVIRT_DEFAULT_URI="+host.URI, "bash", "-ec", strings.Join(lines, "\n"))
	}
	bash(recipe(t, d, "v", "libvirt's CHAP secret")...)
	host.Virsh(t, "create", "--paused", write("domain.xml", `<domain type="qemu"><name>vm</name><memory unit="MiB">64</memory>
		<os><type arch="x86_64">hvm</type></os><devices>`+strings.Join(recipe(t, d, "v", "libvirt over iSCSI"), "\n")+`</devices></domain>`))
	host.Virsh(t, "qemu-monitor-command", "vm", "--hmp", `qemu-io -d /machine/peripheral/virtio-disk1/virtio-backend "write -P 0x5a 0 4k"`)
	host.Virsh(t, "destroy", "vm")

	out := bash(`(echo 'qemu-io weir0 "read -v 0 512"'; echo quit) | qemu-system-x86_64 -m 64 -display none -S -monitor stdio ` +
		recipe(t, d, "v", "QEMU")[0])
	wants(t, out, "5a 5a 5a 5a")
}

// A Linux host with Debian's udev rules gives a volume to dm-multipath by the printed steps, and copies between two volumes with sg_xcopy.
//
//weir:full-only
func TestPrintedWWIDAndCopyOffload(t *testing.T) {
	testenv.Need(t, "qemu-system-x86_64", "iscsid", "busybox", "multipath", "sg_xcopy")
	ctx := testContext(t, 10*time.Minute)
	addr := testenv.Address(t)
	d := start(t, ctx, upSpec(t, "--volume", "a:16M", "--volume", "b:16M", "--iscsi", addr, "--iscsi-portals", "10.0.2.2:"+portOf(t, addr)))
	steps := func(volume, on string) string { return strings.Join(recipe(t, d, volume, on), "\n") }
	script := fmt.Sprintf(`mkdir -p /run/udev /etc/multipath
ln -s /usr/bin/udevadm /systemd-udevd
/systemd-udevd --daemon
printf 'defaults {\n find_multipaths strict\n}\n' >/etc/multipath.conf
await() { until ls -l /dev/disk/by-path 2>/dev/null | grep -q $1; do sleep 0.2; done; }
iscsid
%s
await sda
%s
await sdb
dd if=/dev/urandom of=/dev/sda bs=1M count=1 conv=fsync
sg_xcopy if=/dev/sda of=/dev/sdb bs=512 count=2048 id_usage=disable
udevadm settle
echo 3 >/proc/sys/vm/drop_caches
cmp /dev/sda /dev/sdb
%s
echo "holders: $(ls /sys/block/sda/holders | wc -l) $(ls /sys/block/sdb/holders | wc -l)"
`, steps("a", "Linux over iSCSI"), steps("b", "Linux over iSCSI"), steps("a", "Linux with dm-multipath"))

	r := multipathRecipe(t)
	r.Programs = slices.Concat(r.Programs, []string{"sg_inq", "sg_xcopy"})
	r.Files = append(r.Files, "/usr/lib/x86_64-linux-gnu/libgcc_s.so.1")
	out, err := imageOf(t, ctx, r).Run(ctx, guest.Config{Output: &progressLog{t: t, source: "guest"}, Script: script})
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	wants(t, out, "holders: 1 0")
}
