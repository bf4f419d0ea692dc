package system

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/hostconfig"
	"github.com/weirstor/weir/tests/guest"
	"github.com/weirstor/weir/tests/testenv"
)

// A Linux host with Debian's udev rules gives a volume to dm-multipath by the printed steps, and
// copies between two volumes with sg_xcopy.
//
//weir:full-only
func TestPrintedWWIDAndCopyOffload(t *testing.T) {
	testenv.Need(t, "qemu-system-x86_64", "iscsid", "busybox", "multipath", "sg_xcopy")
	ctx := testContext(t, 10*time.Minute)
	addr := testenv.Address(t)
	d := start(t, ctx, upSpec(t, "--volume", "a:16M", "--volume", "b:16M", "--iscsi", addr, "--iscsi-portals", "10.0.2.2:"+portOf(t, addr)))
	steps := func(volume, on string) string { return strings.Join(recipe(t, d, volume, on), "\n") }
	removal := func(volume, on string) string { // as a failover prints it
		v, err := d.Client.Volume(ctx, volume)
		if err != nil {
			t.Fatal(err)
		}
		steps := hostconfig.AttachServedVolume(api.ServedVolume{Name: volume, Attach: v.Attach})
		return strings.Join(findRecipe(t, steps, on).Detach, "\n")
	}

	script := fmt.Sprintf(`mkdir -p /run/udev
ln -s /usr/bin/udevadm /systemd-udevd
/systemd-udevd --daemon
multipathd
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
%s
%s
echo "left: $(ls /sys/block | grep -c -e ^sd -e ^dm-) disks, $(iscsiadm -m node | wc -l) logins"
`, steps("a", "Linux over iSCSI"), steps("b", "Linux over iSCSI"), steps("a", "Linux with dm-multipath"),
		removal("a", "Linux with dm-multipath"), removal("b", "Linux over iSCSI"))

	r := multipathRecipe(t)
	r.Programs = slices.Concat(r.Programs, []string{"sg_inq", "sg_xcopy"})
	out, err := imageOf(t, ctx, r).Run(ctx, guest.Config{Output: &progressLog{t: t, source: "guest"}, Script: script})
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}

	wants(t, out, "holders: 1 0", "left: 0 disks, 0 logins")
}
