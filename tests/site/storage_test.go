package site

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// This file has the operations that give a VM disks of each kind.

var (
	system = disk{id: -1, name: "vda", bus: "virtio"}
	// These buses let a disk be unplugged without the guest's help.
	data     = disk{name: "sdb", bus: "scsi"}
	stick    = disk{name: "sdc", bus: "usb", idle: true}
	uncopied = disk{name: "sdd", bus: "scsi", unprotected: true}
	excluded = disk{name: "sde", bus: "scsi", unprotected: true}
)

// newDisk is a disk with the XML that attaches it.
type newDisk struct {
	disk
	kind, elements string
}

func (d disk) inFile(format, path string, elements ...string) newDisk {
	d.format, d.image = format, path
	return newDisk{d, "file", fmt.Sprintf("<source file='%s'/>%s", path, strings.Join(elements, ""))}
}

// onDevice uses a file for an ordinary user, who cannot create a loop device.
func (s *site) onDevice(d disk, content cells) newDisk {
	file := s.image("raw", content)
	if s.udev == nil {
		return d.inFile("raw", file)
	}
	d.storage, d.fixed = storage{image: s.loopDevice(file), format: "raw", opaque: true}, true
	return newDisk{d, "block", "<source dev='" + d.image + "'/>"}
}

func (d newDisk) xml() string {
	if d.serial != "" {
		d.elements += "<serial>" + d.serial + "</serial>"
	}
	return fmt.Sprintf("<disk type='%s' device='disk'><driver name='qemu' type='%s'/>%s<target dev='%s' bus='%s'/></disk>", d.kind, d.format, d.elements, d.name, d.bus)
}

// dataCells returns the content of a new disk, which may be smaller or larger than the disk that it
// replaces.
func (v *vm) dataCells() cells { return v.randomCells(32 << v.rand.IntN(2)) }

func (v *vm) plugReadOnly() {
	content := v.dataCells()
	d := data.inFile("raw", v.image("raw", content), "<readonly/>")
	d.idle, d.fixed = true, true
	v.plug(d, content)
}

func (v *vm) plugFile(d disk, format string, elements ...string) {
	content := v.dataCells()
	v.plug(d.inFile(format, v.image(format, content), elements...), content)
}

func (v *vm) useTransientDisk() {
	v.stop()
	v.plugFile(uncopied, "qcow2", "<transient/>")
	v.start()
	v.settle()
	v.stop()
	v.unplug(uncopied.name)
	v.settle()
}

// useSharedDisk removes the disk again, because the VM is at risk and cannot be moved while it has
// that disk.
func (v *vm) useSharedDisk() {
	v.plugFile(uncopied, "raw", "<shareable/>")
	v.settle()
	v.unplug(uncopied.name)
	v.settle()
}

const (
	passphrase = "test"
	diskSecret = "secret,id=key,data=" + passphrase
)

func (v *vm) plugEncrypted() {
	const secret = "11111111-2222-4333-8444-555555555555"
	content := make(cells, 64)
	if v.encrypted == nil {
		phrase, plain, image := v.file("txt", []byte(passphrase)), v.file("raw", content.bytes()), v.path("luks")
		for _, h := range []*host{v.first, v.second} {
			h.Virsh(v.t, "secret-define", v.file("xml", []byte("<secret private='yes'><uuid>"+secret+"</uuid></secret>")))
			h.Virsh(v.t, "secret-set-value", secret, "--file", phrase, "--plain")
		}
		// qemu-img fails at random with SHA-256; see overlayEncryption in package vmrestore.
		_, err := harness.Run(v.t.Context(), "qemu-img", "convert", "--object", diskSecret, "-O", "luks", "-o", "key-secret=key,iter-time=1,hash-alg=sha512", plain, image)
		v.must(err)
		v.encrypted = v.read(image)
	}

	// The VM may be protected later, or by the other host, so both hosts accept every plain copy.
	for _, h := range []*host{v.first, v.second} {
		v.must(os.WriteFile(filepath.Join(v.daemons[h.gateway].Data, "vms-plain-copy"), nil, 0o600))
	}

	d := data.inFile("raw", v.file("luks", v.encrypted), "<encryption format='luks'><secret type='passphrase' uuid='"+secret+"'/></encryption>")
	d.secret, d.opaque = diskSecret, true
	v.finishRace()
	v.plug(d, content)
	v.start()
	v.passTime()
	v.stop()
}

// editDataFile changes the separate data file of a qcow2 image, which leaves the image's own file
// untouched.
func (v *vm) editDataFile() {
	content, file := v.dataCells(), v.path("raw")
	d := data.inFile("qcow2", v.image("qcow2", content, "-o", "data_file_raw=on,data_file="+file))
	d.opaque = true
	v.plug(d, content)
	v.edit(d.name, "raw", file)
}

func (v *vm) editBlockDevice() {
	content := v.dataCells()
	d := v.onDevice(data, content)
	v.plug(d, content)
	v.edit(d.name, "raw", d.image)
}

func (v *vm) plugNetworkDisk() {
	content, socket := v.dataCells(), v.socket()
	d := data.inFile("raw", v.image("raw", content))
	server := exec.Command("qemu-nbd", "--persistent", "--shared=0", "--format=raw", "--socket", socket, "--pid-file", socket+".pid", d.image)
	server.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	v.must(server.Start())

	v.t.Cleanup(func() {
		v.guest.suspend()
		server.Process.Kill()
		server.Wait()
	})

	testenv.Eventually(v.t, "qemu-nbd listens", func() error {
		_, err := os.Stat(socket + ".pid")
		return err
	})

	d.kind, d.elements, d.opaque = "network", "<source protocol='nbd'><host transport='unix' socket='"+socket+"'/></source>", true
	d.image, d.fixed = "nbd+unix:///?socket="+socket, true
	v.plug(d, content)
}

// usePool runs the VM with a volume of a storage pool, which is inactive for a while.
func (v *vm) usePool() {
	content, dir, pool := v.dataCells(), v.path("pool"), fmt.Sprint("pool", v.rand.Uint64())
	d := data.inFile("qcow2", filepath.Join(dir, "volume"))
	d.kind, d.elements = "volume", "<source pool='"+pool+"' volume='volume'/>"
	v.must(os.Mkdir(dir, 0o700))
	v.must(os.Rename(v.image("qcow2", content), d.image))
	v.home.Virsh(v.t, "pool-define-as", pool, "dir", "--target", dir)
	v.home.Virsh(v.t, "pool-start", pool)
	v.plug(d, content)
	v.start()
	v.home.Virsh(v.t, "pool-destroy", pool)
	v.settle()
	v.home.Virsh(v.t, "pool-start", pool)
}
