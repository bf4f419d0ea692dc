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

// mountScript has a partitioned disk with a line from its time as a local disk, a disk with LVM, and
// a disk with two file systems. It uses the functions VOLUME_login, _mount, _detach, _remove and _clone.
const mountScript = `set -eu
mkdir -p /run/udev /run/lock /run/lvm; ln -s /usr/bin/udevadm /systemd-udevd; /systemd-udevd --daemon; iscsid
ln -sf /proc/self/mounts /etc/mtab
at() { findmnt -no SOURCE,OPTIONS "$1" | grep -e "$2"; }
no() { if "$@"; then echo "unexpected success: $*"; exit 1; fi; }
fs() { udevadm settle; mke2fs -qt ext4 "$@"; udevadm trigger -s block; udevadm settle; }

parts_login; until [ -b /dev/sda ]; do sleep 0.2; done
lvm_login; until [ -b /dev/sdb ]; do sleep 0.2; done
echo ,,L | sfdisk -q /dev/sda; fs -L files /dev/sda1
vgcreate -q vg /dev/sdb; lvcreate -qy -Zn -n db -L 12M vg; fs /dev/vg/db; vgchange -an vg

echo "STEP the first attachment"
printf '# a last line without its end' >/etc/fstab
parts_mount; at /mnt/parts /dev/sda1; grep '^/dev/disk/by-id/wwn-.*-part1 /mnt/parts ' /etc/fstab
lvm_mount; at /mnt/lvm /dev/mapper/vg-db
echo first >/mnt/lvm/note

echo "STEP mount points and options of the administrator"
umount /mnt/parts /mnt/lvm
printf '%s\n' 'LABEL=files /srv/my\040files ext4 noexec 0 2' "$(grep vg-db /etc/fstab | sed 's,/mnt/lvm,/srv/db,; s/nofail/&,noatime/')" >/etc/fstab
parts_mount; lvm_mount; grep 'files ext4 noexec,_netdev,.* 0 2$' /etc/fstab; cp /etc/fstab /wanted
as_wanted() { cmp /etc/fstab /wanted; at '/srv/my files' noexec; at /srv/db noatime; grep -x "$1" /srv/db/note; }
as_wanted first

echo "STEP the steps are repeated"
parts_login; parts_mount; lvm_login; lvm_mount; as_wanted first

echo "STEP a disk in use stays attached"
exec 7>/srv/db/open; no lvm_detach; exec 7>&-; as_wanted first

echo "STEP a planned move"
echo unsynced >/srv/db/note
parts_detach; lvm_detach; parts_detach; lvm_detach
no grep -v '^#' /etc/fstab; no test -e /dev/mapper/vg-db; no iscsiadm -m session
lvm_login; parts_login; lvm_mount; parts_mount; as_wanted unsynced

echo "STEP a failover"
sync; parts_remove; lvm_remove; parts_remove; lvm_remove
no grep /srv /proc/mounts; no test -e /dev/mapper/vg-db
parts_login; lvm_login; parts_mount; lvm_mount; as_wanted unsynced

echo "STEP several file systems"
lvcreate -qy -Zn -n logs -L 8M vg; fs /dev/vg/logs
lvm_mount; as_wanted unsynced
umount /srv/db; : >/etc/fstab
no lvm_mount 2>/advice; grep '^/dev/mapper/vg-logs DIRECTORY auto _netdev' /advice; no test -s /etc/fstab

echo "STEP the line of another disk with the same label"
umount '/srv/my files'; mount -t tmpfs original '/srv/my files'
printf '%s\n' 'LABEL=files /srv/my\040files ext4 defaults 0 2' | tee /wanted >/etc/fstab
parts_clone; parts_clone; at /mnt/parts@c /dev/sd.1; umount /mnt/parts@c
parts_detach; cmp /etc/fstab /wanted; at '/srv/my files' original

echo "STEP an empty volume and a point, twice"
empty_login; empty_format; empty_mount; echo kept >/mnt/empty/note
empty_login; empty_format; empty_mount; grep kept /mnt/empty/note; test "$(grep -c /mnt/empty /etc/fstab)" = 1
umount /mnt/empty
empty_point; empty_point; test "$(grep -c /mnt/empty@p /proc/mounts)" = 1; grep kept /mnt/empty@p/note
echo "STEP done"
`

// The printed steps mount a partition and a logical volume, and keep the administrator's lines in
// /etc/fstab through a planned move and a failover. Each step can be repeated.
//
//weir:full-only
func TestPrintedStepsKeepMounts(t *testing.T) {
	testenv.Need(t, "qemu-system-x86_64", "iscsid", "busybox", "multipath", "lvm", "sfdisk")
	ctx := testContext(t, 15*time.Minute)
	addr := testenv.Address(t)
	d := start(t, ctx, upSpec(t, "--volume", "parts:16M", "--volume", "lvm:32M", "--volume", "empty:16M",
		"--iscsi", addr, "--iscsi-portals", "10.0.2.2:"+portOf(t, addr)))

	var functions strings.Builder
	for _, name := range []string{"parts", "lvm", "empty"} {
		v, err := d.Client.Volume(ctx, name)
		if err != nil {
			t.Fatal(err)
		}

		const on = "Linux over iSCSI"
		steps := findRecipe(t, hostconfig.AttachVolume(name, v, api.Access{}), on)
		moved := findRecipe(t, hostconfig.AttachServedVolume(api.ServedVolume{Name: name, Attach: v.Attach}), on)
		clone := findRecipe(t, hostconfig.AttachWritableClone(name+"@c", "", v, api.Access{}), on) // at the volume's own target
		if name == "empty" {
			steps = findRecipe(t, hostconfig.AttachEmptyVolume(name, v, api.Access{}), on)
			point := findRecipe(t, hostconfig.AttachPoint(name+"@p", "", v, api.Access{}), on)
			functions.WriteString(shellFunction(name+"_format", steps.Format))
			functions.WriteString(shellFunction(name+"_point", point.Mount))
		}

		functions.WriteString(shellFunction(name+"_clone", clone.Mount))
		functions.WriteString(shellFunction(name+"_login", steps.Lines))
		functions.WriteString(shellFunction(name+"_mount", steps.Mount))
		functions.WriteString(shellFunction(name+"_detach", steps.Detach))
		functions.WriteString(shellFunction(name+"_remove", moved.Detach))
	}

	r := multipathRecipe(t) // for its udev
	r.Kernel = guest.Default.Kernel
	r.Modules = slices.Concat(guest.Default.Modules, []string{"dm-mod", "dm-snapshot", "loop"})
	r.Programs = slices.Concat(r.Programs, []string{"dash", "mount", "umount", "blkid", "lsblk", "findmnt", "find", "sfdisk", "lvm", "losetup"})
	r.Packages = slices.Concat(r.Packages, []string{"dash", "mount", "util-linux", "findutils", "fdisk", "lvm2"})

	// The shell of busybox would prefer its own mount and blkid.
	script := fmt.Sprintf(`for c in pvs vgcreate vgchange lvcreate; do ln -s /usr/sbin/lvm /usr/sbin/$c; done
mkdir -p /var/tmp
cat >/steps <<'END'
%s%s
END
dash /steps`, functions.String(), mountScript)

	out, err := imageOf(t, ctx, r).Run(ctx, guest.Config{Output: &progressLog{t: t, source: "guest"}, Script: script})
	if err != nil || !strings.Contains(out, "STEP done") {
		t.Fatalf("%v\n%s", err, out)
	}
}
