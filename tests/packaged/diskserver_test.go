package packaged

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/weirstor/weir/tests/harness"
)

// serverDisk is a disk of a diskServer. Its file system begins after one MiB.
type serverDisk struct {
	volume string
	dir    string // the mount point, below /mnt
	option string // in the administrator's line of /etc/fstab

	checksum string  // of the file that it had as a local disk
	writer   *writer // nil while it is detached
	last     int     // the number at which its history ended at the latest detachment
}

// diskServer is an emulated Linux server whose two local disks become volumes. The disk work has a
// partition table, and wiki has LVM.
type diskServer struct {
	*host
	images string // the directory with the local disks
	disks  []*serverDisk
}

// localDisks fills the disks, and leaves the lines of /etc/fstab as they are on an existing server.
const localDisks = `systemctl stop multipathd.socket multipathd
modprobe -a virtio_pci virtio_net virtio_blk
until [ -b /dev/vdb ]; do sleep 1; done
echo 2048,,L | sfdisk -q /dev/vda; udevadm settle; mke2fs -qt ext4 -L office /dev/vda1
vgcreate -q data /dev/vdb; lvcreate -qy -n orders -l 100%FREE data; mke2fs -qt ext4 /dev/data/orders
printf '%s\n' 'LABEL=office /mnt/office ext4 noexec 0 2' '/dev/data/orders /mnt/orders ext4 noatime 0 2' >/etc/fstab
for dir in /mnt/office /mnt/orders; do mkdir $dir; mount $dir; cp /bin/bash $dir/old; : >$dir/history; done`

// bootDiskServer does not wait for the server.
func (l *lab) bootDiskServer() *diskServer {
	s := &diskServer{
		images: l.t.TempDir(),
		disks: []*serverDisk{
			{volume: "work", dir: "office", option: "noexec"},
			{volume: "wiki", dir: "orders", option: "noatime"},
		},
	}

	var paths []string
	for _, d := range s.disks {
		path := filepath.Join(s.images, d.volume)
		check(l.t, os.WriteFile(path, make([]byte, 24<<20), 0o600))
		paths = append(paths, path)
	}

	s.host = l.bootAttachingHost("host", paths...)
	return s
}

// connect gives the server a local network with each gateway, as a server has before and after its
// own move. The gateways still reach each other only through their default routes.
func (s *diskServer) connect(addresses map[*host]string) {
	s.run(localDisks)
	s.setAddress(hostAddress)

	script := "ip link add br0 up type bridge; ip link set tap0 up master br0"
	for h := range addresses {
		script += fmt.Sprintf("; ip link add %s up master br0 type veth peer lan netns %s", h.name, h.pid)
	}
	_, err := harness.Run(s.ctx, "nsenter", "--target", s.pid, "--net", "sh", "-ec", script)
	check(s.t, err)

	for h, address := range addresses {
		h.run("ip link set lan up; ip route add " + hostAddress + " dev lan src " + address)
	}
}

// handDisksTo unplugs the local disks, and puts their images into /srv of a gateway.
func (s *diskServer) handDisksTo(gateway *host) {
	for _, d := range s.disks {
		d.checksum = s.run(fmt.Sprintf("cksum </mnt/%[1]s/old; umount /mnt/%[1]s", d.dir))
	}
	s.run("vgchange -an data; udevadm settle; rmmod virtio_blk; udevadm settle")

	for _, d := range s.disks {
		content, err := os.ReadFile(filepath.Join(s.images, d.volume))
		check(s.t, err)
		check(s.t, os.WriteFile("/proc/"+gateway.pid+"/root/srv/"+d.volume+".img", content, 0o644))
	}
}

// resume checks that the disks are mounted from a gateway as the administrator wants them, with all
// their data, and starts their writers.
func (s *diskServer) resume(address string) {
	s.t.Helper()
	s.run("iscsiadm -m session | grep -c " + address + ": | grep -x 2; wc -l </etc/fstab | grep -x 2; cat /etc/fstab")

	for _, d := range s.disks {
		s.run(fmt.Sprintf("findmnt -no SOURCE,OPTIONS /mnt/%[1]s; cksum </mnt/%[1]s/old", d.dir), d.option, d.checksum)
		s.expectHistory(d.dir, d.last, d.last)
		d.writer = s.startWriter(d.dir)
	}
}

// awaitWrites fails if a writer has met an error.
func (s *diskServer) awaitWrites() {
	s.t.Helper()
	for _, d := range s.disks {
		d.writer.awaitWrites()
	}
}

// detach stops the writers, and runs the steps that their gateway prints.
func (s *diskServer) detach(gateway *host) {
	s.t.Helper()
	for _, d := range s.disks {
		d.last = d.writer.stop()
		d.writer = nil
	}
	s.paste(printedBy(gateway.run("weir volume attach wiki work --detach")), toDetach)
}

// expectOnStandbyDisks reads the files from the standby disks of a node, without Weir.
func (s *diskServer) expectOnStandbyDisks(node *host) {
	s.t.Helper()
	for _, d := range s.disks {
		node.run(fmt.Sprintf(`disk="$(ls /srv/standby/%s-*.img)?offset=1048576"
			debugfs -R "cat /history" "$disk" | cmp - <(seq %d)
			debugfs -R "cat /old" "$disk" | cksum`, d.volume, d.last), d.checksum)
	}
}
