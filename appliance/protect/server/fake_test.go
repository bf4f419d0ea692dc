package server

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstor/weir/appliance/protect/server/host"
)

// fakeServer is a file tree that looks like a server's. Tests that use it load no BPF program and
// freeze nothing.
type fakeServer struct {
	host.Host
	t *testing.T
}

func (s fakeServer) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// put writes files from pairs of a path and a content. A content that starts with "->" makes a
// symbolic link to a path of the server.
func (s fakeServer) put(dir string, pairs ...string) {
	s.t.Helper()
	for i := 0; i < len(pairs); i += 2 {
		path := s.Path(dir, pairs[i])
		s.must(os.MkdirAll(filepath.Dir(path), 0o755))
		if to, link := strings.CutPrefix(pairs[i+1], "->"); link {
			s.must(os.Symlink(s.Path(to), path))
		} else {
			s.must(os.WriteFile(path, []byte(pairs[i+1]+"\n"), 0o755))
		}
	}
}

// device adds a block device at a path below /sys/devices.
func (s fakeServer) device(path, number string, files ...string) {
	dir, name := "/sys/devices/"+path, filepath.Base(path)
	s.put(dir, files...)
	s.put("/", "sys/class/block/"+name, "->"+dir, "sys/dev/block/"+number, "->"+dir, "dev/"+name, "")
	if files[0] != "partition" {
		s.put("/sys/block", name, "->"+dir)
	}
}

// disk adds a disk of 1 GiB. The files override the defaults.
func (s fakeServer) disk(path, number string, files ...string) {
	s.device(path, number, append([]string{"size", "2097152", "diskseq", strings.ReplaceAll(number, ":", ""), "device/model", "x", "mq/0", "",
		"queue/logical_block_size", "512"}, files...)...)
}

func (s fakeServer) detach(names ...string) {
	for _, name := range names {
		s.must(os.Remove(s.Path("/sys/block", name)))
		s.must(os.Remove(s.Path("/sys/class/block", name)))
	}
}

// newFakeServer returns a server with its root on a partition of sda, and a logical volume on sda
// and a multipath NVMe disk.
func newFakeServer(t *testing.T) fakeServer {
	root, err := filepath.EvalSymlinks(t.TempDir())
	s := fakeServer{host.Host{Root: root}, t}
	s.must(err)
	s.disk("pci/sda", "8:0", "device/wwid", "naa.1")
	s.device("pci/sda/sda1", "8:1", "partition", "1", "start", "2048")
	s.device("pci/sda/sda2", "8:2", "partition", "2", "start", "999424")
	s.disk("subsystem/nvme0n1", "259:0", "wwid", "eui.2", "queue/logical_block_size", "4096")
	s.must(os.RemoveAll(s.Path("/sys/block/nvme0n1/mq")))
	s.disk("pci/nvme0c0n1", "259:1", "hidden", "1")
	s.device("virtual/dm-0", "253:0", "size", "4096", "slaves/sda2", "", "slaves/nvme0n1", "")
	s.device("virtual/loop0", "7:0", "size", "4096", "mq/0", "")
	s.disk("pci/sr0", "11:0")
	s.disk("pci/usb1/sdb", "8:16")
	s.disk("host3/session1/sdc", "8:32")

	s.put("/", "proc/self/mountinfo", `1 0 8:1 / / rw - ext4 /dev/sda1 rw
2 1 0:5 / /run rw - tmpfs tmpfs rw
3 1 253:0 / /srv/my\040data rw shared:1 - xfs /dev/mapper/v-d rw,noquota
4 1 8:1 /var /mnt/bound rw - ext4 /dev/sda1 rw
5 1 8:16 / /media/stick ro - vfat /dev/sdb ro`,
		"proc/meminfo", "MemTotal:        8030000 kB", "proc/sys/kernel/osrelease", "6.1.0", "proc/cmdline", "root=UUID=1234 ro",
		"sys/devices/system/cpu/cpu0/x", "", "sys/devices/system/cpu/cpu1/x", "", "sys/devices/system/cpu/cpufreq/x", "",
		"sys/class/net/eno1/device", "", "sys/class/net/eno1/address", "52:54:00:00:00:01", "sys/class/net/br0/address", "52:54:00:00:00:09",
		"sys/class/net/eno2/device", "", "sys/class/net/eno2/address", "52:54:00:00:00:01", "sys/class/net/eno2/bonding_slave/perm_hwaddr", "52:54:00:00:00:02",
		"sys/class/dmi/id/product_uuid", "ABC", "etc/fstab", "# was /dev/sda1\nUUID=1234 / ext4 defaults 0 1\n/dev/mapper/v-d /srv xfs",
		"boot/initrd.img-6.1.0", "kernel/drivers/ata/ahci.ko.xz", "lib/modules/6.1.0/modules.builtin", "kernel/drivers/scsi/sd_mod.ko",
		"usr/bin/lsinitramfs", "#!/bin/sh\ncat \"$1\"")

	return s
}

func (s fakeServer) inventory() inventory {
	s.t.Helper()
	inv, err := inspect(s.Host)
	s.must(err)
	return inv
}
