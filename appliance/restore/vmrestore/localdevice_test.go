package vmrestore

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstor/weir/tests/testenv"
)

func TestLocalDevice(t *testing.T) {
	const (
		sata  = "pci0/ata1/host0/target0:0:0/0:0:0:0/block/sda"
		iscsi = "platform/host3/session1/target3:0:0/3:0:0:0/block/sdb"
	)

	sysfs := t.TempDir()
	for name, content := range map[string]string{
		"pci0/ata1/host0/scsi_host/host0/proc_name": "ahci", sata + "/sda2/partition": "2",
		"platform/host3/scsi_host/host3/proc_name": "iscsi_tcp", iscsi + "/size": "1",
		"pci0/nvme/nvme0/transport": "pcie", "pci0/nvme/nvme0/nvme0n1/size": "1",
		"fabrics/nvme1/transport": "tcp",
		"subsys0/nvme0n2/size":    "1", "subsys0/nvme0": "-> pci0/nvme/nvme0",
		"subsys1/nvme1n1/size": "1", "subsys1/nvme1": "-> fabrics/nvme1",
		"md0/slaves/sda2": "-> " + sata + "/sda2", "md0/slaves/nvme0n1": "-> pci0/nvme/nvme0/nvme0n1",
		"dm-0/slaves/md0": "-> md0",
		"dm-1/slaves/md0": "-> md0", "dm-1/slaves/sdb": "-> " + iscsi,
		"drbd0/slaves/md0": "-> md0", "dm-2/size": "1", "rbd0/size": "1", "pci0/virtio1/block/vda/size": "1", "zd16/size": "1",
		"loop0/loop/backing_file": "/proc/not-a-local-file",
	} {
		path := filepath.Join(sysfs, name)
		err := os.MkdirAll(filepath.Dir(path), 0o700)
		if target, isLink := strings.CutPrefix(content, "-> "); err == nil && isLink {
			err = os.Symlink(filepath.Join(sysfs, target), path)
		} else if err == nil {
			err = os.WriteFile(path, []byte(content+"\n"), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}

	for device, want := range map[string]bool{
		sata:                     true,
		sata + "/sda2":           true,
		"subsys0/nvme0n2":        true,
		"dm-0":                   true,
		iscsi:                    false,
		"subsys1/nvme1n1":        false,
		"dm-1":                   false,
		"dm-2":                   false,
		"drbd0":                  false,
		"rbd0":                   false,
		"zd16":                   false,
		"pci0/virtio1/block/vda": false,
		"loop0":                  false,
		"missing":                false,
	} {
		if _, got := localDevice(filepath.Join(sysfs, device)); got != want {
			t.Errorf("%s: local is %t, want %t", device, got, want)
		}
	}
}

// The comparison before the shutdown skips a local device that has stayed open, whether or not the
// first copy has written to it.
//
//weir:extra
func TestRecheckOfALocalDevice(t *testing.T) {
	testenv.NeedRoot(t, "for a loop device")

	runCases(t, map[string]func(*rig){"device": func(r *rig) {
		defer r.Tool("losetup", "--detach", r.useLoopDevice())
		r.target.Exclude = []string{"hda"}
		c := disks{"hda": random(1, diskBytes), "hdb": make([]byte, diskBytes)}
		opt := r.beginFailback(r.commit(c))
		defer opt.Session.Close()

		opt.Since = r.sync(c, opt)
		opt.Recheck = true

		recheck := func(after string, compared int64) {
			r.t.Helper()
			c["hdb"][0]++
			if opt.Since = r.sync(c, opt); opt.Since.Compared != compared {
				r.t.Errorf("after %s, %d bytes were compared, want %d", after, opt.Since.Compared, compared)
			}
			r.wantImage(r.Images[1], c["hdb"])
		}

		recheck("the first copy", 4096)
		recheck("a later copy", 4096)
		r.Libvirt.Virsh(r.t, "destroy", r.diskServers()[0])
		recheck("libvirt has closed the device", diskBytes)
		opt.Session.Close()
		recheck("the session was closed", diskBytes)
		recheck("it has stayed open again", 4096)
		r.Tool("qemu-io", "-f", "raw", "-c", "write 64k 512", r.Images[1])
		recheck("a write past the device", diskBytes)

		opt.Session.Close()
		opt.Progress = r.writeAfter("comparing disk hdb", r.Images[1])
		opt.Since = r.sync(c, opt)
		opt.Progress = nil
		recheck("a write past the device during a copy", diskBytes)
	}})
}
