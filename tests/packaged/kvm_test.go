package packaged

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/weirstor/weir/appliance/protect/vm/vmtest"
	"github.com/weirstor/weir/target/shell"
	"github.com/weirstor/weir/tests/guest"
)

var withKVM = flag.Bool("kvm", false, "run TestLifeCycleUnderKVM, as make test-vm does")

// TestLifeCycleUnderKVM protects, restores, drills, fails over and fails back a KVM guest. Both
// hosts are emulated, and run the package on Debian 13 with enforcing AppArmor. The guest counts
// its boots and shutdowns on its disk, so each boot shows which state it has got.
//
//weir:heavy
func TestLifeCycleUnderKVM(t *testing.T) {
	if !*withKVM {
		t.Skip("make test-vm runs this test")
	}

	l, link := newLabOn(t, guest.KVMHostRoot, time.Hour), t.TempDir()
	check(t, os.WriteFile(filepath.Join(l.share, "db.raw"), countingGuest(), 0o600))
	standby, source := l.bootKVMHost("p1", "gw1", link), l.bootKVMHost("gw1", "p1", link)
	const network = "ip link add br0 up type bridge; ip link set eth0 up; ip route add default dev eth0; ip address add dev eth0 "
	standby.run(network + "10.2.0.2/32")
	source.run(network + "10.1.0.2/32")
	source.run("umask 077; qemu-img convert -O qcow2 /mnt/db.raw /var/lib/libvirt/images/db.qcow2")
	source.run("virsh 'define /dev/stdin; start db' <<<" + shell.Word(l.file("kvm.xml")))
	source.expectGuest(1, 0)

	token := joinToken.FindString(standby.run("weir setup standby", "libvirt-qemu.d/weir"))
	source.run("weir setup source " + token)
	source.run("weir protect vm db --every 1h --standby /srv/standby")
	source.awaitSlowly("weir protect list | grep 'protected.*ready'")
	source.run("virsh reset db")
	source.expectGuest(2, 0)
	source.run("weir snapshot create db-vda@good; virsh reset db")
	source.expectGuest(3, 0)

	source.run("weir restore db --at good --stop --start --yes")
	source.expectGuest(3, 0)
	source.run("weir snapshot create db-vda@restored")

	standby.run("weir recovery new site --set; chmod o-x /srv")
	standby.fails("weir recovery check site", "files like the standby disks in /srv/standby")
	standby.run("chmod o+x /srv; weir recovery check site")
	standby.run("weir drill site --keep 1h")
	standby.expectGuest(4, 0)

	source.run("systemctl stop weir-gateway; virsh destroy db")
	standby.run("weir failover --plan site --force")
	standby.expectGuest(4, 0)
	standby.run("virsh dumpxml gw1-db --xpath //disk", `discard="unmap"`, `bus="0x02"`, "/srv/standby/")

	source.run("systemctl start weir-gateway")
	standby.run("weir failback --plan site")

	// An emulated host can take over a minute to start a VM. The command then stops waiting.
	source.run("weir failback --plan site --yes 2>&1 | tee /tmp/out || grep 'may be running at neither site' /tmp/out")
	standby.awaitSlowly("weir failback --plan site --status | grep 'run at home, and are protected'")
	source.expectGuest(5, 1)
	source.run("weir snapshot create db-vda@home")
	standby.run("weir snapshot export db-vda@home /root/home.raw; od -An -j512 -N2 -tx1 /root/home.raw", " 01 05\n")
}

// countingGuest returns a disk with vmtest.BootSector, which counts its shutdowns. At each boot, it
// first increments the next byte of the disk, and reads both counters back to the address 0x8000.
func countingGuest() []byte {
	disk := make([]byte, 4<<20)
	copy(disk, vmtest.BootSector())

	n := copy(disk, []byte{
		0x31, 0xc0, 0x8e, 0xd8, 0x8e, 0xc0, // DS = ES = 0
		0xbb, 0x00, 0x7e, 0xb9, 0x02, 0x00, 0xba, 0x80, 0x00, // the second sector of the first disk, at address 0x7e00
		0xb8, 0x01, 0x02, 0xcd, 0x13, // read it
		0xfe, 0x47, 0x01, // increment its second byte
		0xb8, 0x01, 0x03, 0xcd, 0x13, // write it
		0xbb, 0x00, 0x80, 0xb8, 0x01, 0x02, 0xcd, 0x13, // read it back
	})

	copy(disk[n:510], vmtest.BootSector())
	return disk
}

// expectGuest waits until the guest that runs on the host has read the given counters. It must be
// confined, and use KVM.
func (h *host) expectGuest(boots, shutdowns int) {
	h.t.Helper()
	const pidFile = "/run/libvirt/qemu/*db.pid"
	h.awaitSlowly(fmt.Sprintf("virsh qemu-monitor-command $(basename %s .pid) --hmp 'xp /2bx 0x8000' | tee -a /dev/stderr | grep ': 0x%02x 0x%02x'",
		pidFile, shutdowns, boots))
	h.run("cd /proc/$(cat " + pidFile + "); grep '^libvirt-.* (enforce)' attr/current; ls -l fd | grep kvm-vcpu")
}
