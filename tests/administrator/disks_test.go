package administrator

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

// disk is a disk of the VM.
type disk struct {
	name, bus    string
	kind, format string
	elements     string // its source and further XML
	device       string // QEMU's name of the guest's device; empty if the guest does not write to it
	image        string // the file that qemu-img can compare with the recorded state, if any
	opaque       bool   // Weir may refuse to read it while the VM is off
}

var (
	system = disk{name: "vda", bus: "virtio", device: "/machine/peripheral/ua-vda/virtio-backend"}
	// These buses let a disk be unplugged without the guest's help.
	data     = disk{name: "sdb", bus: "scsi", device: "ua-sdb"}
	stick    = disk{name: "sdc", bus: "usb"}
	uncopied = disk{name: "sdd", bus: "scsi"}
	excluded = disk{name: "sde", bus: "scsi"}
)

func (d disk) inFile(format, path string, elements ...string) disk {
	d.kind, d.format, d.image = "file", format, path
	d.elements = fmt.Sprintf("<source file='%s'/>%s", path, strings.Join(elements, ""))
	return d
}

func (d disk) xml() string {
	return fmt.Sprintf("<disk type='%s' device='disk'><driver name='qemu' type='%s'/>%s<target dev='%s' bus='%s'/><alias name='ua-%[4]s'/></disk>",
		d.kind, d.format, d.elements, d.name, d.bus)
}

// plug replaces the second disk. content is nil for a disk that is not protected.
func (w *world) plug(d disk, content cells) {
	w.unplug()
	if content == nil {
		d.image = ""
	}
	w.guest.suspend()
	w.virsh("attach-device", w.file("xml", []byte(d.xml())), "--persistent")
	w.second = &d
	w.guest.record(w.now().with(d.name, content))
	w.resumeGuest()
}

func (w *world) unplug() {
	if w.second == nil {
		return
	}
	defer w.suspendGuest()()
	w.virsh("detach-disk", w.second.name, "--persistent")
	w.guest.record(w.now().with(w.second.name, nil))
	w.second = nil
}

// dataCells returns the content of a new disk, which may be smaller or larger than the disk that it replaces.
func (w *world) dataCells() cells { return w.randomCells(32 << w.rand.IntN(2)) }

func (w *world) hotPlug() {
	w.start()
	content, format := w.dataCells(), []string{"raw", "qcow2"}[w.rand.IntN(2)]
	w.plug(data.inFile(format, w.image(format, content)), content)
}

func (w *world) plugReadOnly() {
	content := w.dataCells()
	d := data.inFile("raw", w.image("raw", content), "<readonly/>")
	d.device = ""
	w.plug(d, content)
}

func (w *world) plugUSB() {
	content := w.dataCells()
	w.plug(stick.inFile("raw", w.image("raw", content)), content)
}

func (w *world) plugShared() {
	w.plug(uncopied.inFile("raw", w.image("raw", w.dataCells()), "<shareable/>"), nil)
}

func (w *world) plugExcluded() { w.plug(excluded.inFile("raw", w.image("raw", w.dataCells())), nil) }

func (w *world) useTransientDisk() {
	w.stop()
	w.plug(uncopied.inFile("qcow2", w.image("qcow2", w.dataCells()), "<transient/>"), nil)
	w.start()
	w.settle()
	w.stop()
	w.unplug()
}

func (w *world) plugEncrypted() {
	const secret = "11111111-2222-4333-8444-555555555555"
	content := make(cells, 64)
	if w.encrypted == nil {
		phrase, plain, image := w.file("txt", []byte("test")), w.file("raw", content.bytes()), w.path("luks")
		w.home.Virsh(w.t, "secret-define", w.file("xml", []byte("<secret private='yes'><uuid>"+secret+"</uuid></secret>")))
		w.home.Virsh(w.t, "secret-set-value", secret, "--file", phrase, "--plain")
		// qemu-img measures the speed of the key derivation, and gives up if the kernel has not yet accounted any processor time.
		testenv.Eventually(w.t, "qemu-img creates a LUKS image", func() error {
			_, err := harness.Run(w.t.Context(), "qemu-img", "convert", "--object", "secret,id=s,file="+phrase, "-O", "luks", "-o", "key-secret=s,iter-time=1", plain, image)
			return err
		})
		w.encrypted = w.read(image)
	}
	d := data.inFile("raw", w.file("luks", w.encrypted), "<encryption format='luks'><secret type='passphrase' uuid='"+secret+"'/></encryption>")
	d.image, d.opaque = "", true
	w.plug(d, content)
	w.start()
	w.passTime()
	w.stop()
}

// editDataFile changes the separate data file of a qcow2 image, which leaves the image's own file untouched.
func (w *world) editDataFile() {
	content, file := w.dataCells(), w.path("raw")
	d := data.inFile("qcow2", w.image("qcow2", content, "-o", "data_file_raw=on,data_file="+file))
	d.opaque = true
	w.plug(d, content)
	w.edit(d.name, "raw", file)
}

func (w *world) editBlockDevice() {
	content := w.dataCells()
	d := data.inFile("raw", w.image("raw", content))
	if os.Getuid() == 0 { // other users cannot create a loop device, and edit the file
		device := w.tool("losetup", "--find", "--show", d.image)
		held, err := os.Open(device)
		w.tool("losetup", "--detach", device) // takes effect at the last close, even if the test is killed
		w.must(err)
		w.t.Cleanup(func() { held.Close() })
		d.kind, d.elements, d.image, d.opaque = "block", "<source dev='"+device+"'/>", device, true
	}
	w.plug(d, content)
	w.edit(d.name, "raw", d.image)
}

func (w *world) plugNetworkDisk() {
	content, socket := w.dataCells(), w.socket()
	d := data.inFile("raw", w.image("raw", content))
	server := exec.Command("qemu-nbd", "--persistent", "--shared=0", "--format=raw", "--socket", socket, "--pid-file", socket+".pid", d.image)
	server.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	w.must(server.Start())
	w.t.Cleanup(func() {
		w.guest.suspend()
		server.Process.Kill()
		server.Wait()
	})
	testenv.Eventually(w.t, "qemu-nbd listens", func() error {
		_, err := os.Stat(socket + ".pid")
		return err
	})
	d.kind, d.elements, d.opaque = "network", "<source protocol='nbd'><host transport='unix' socket='"+socket+"'/></source>", true
	w.plug(d, content)
}

// usePool runs the VM with a volume of a storage pool, which is inactive for a while.
func (w *world) usePool() {
	content, dir, pool := w.dataCells(), w.path("pool"), fmt.Sprint("pool", w.rand.Uint64())
	d := data.inFile("qcow2", filepath.Join(dir, "volume"))
	d.kind, d.elements = "volume", "<source pool='"+pool+"' volume='volume'/>"
	w.must(os.Mkdir(dir, 0o700))
	w.must(os.Rename(w.image("qcow2", content), d.image))
	w.home.Virsh(w.t, "pool-define-as", pool, "dir", "--target", dir)
	w.home.Virsh(w.t, "pool-start", pool)
	w.plug(d, content)
	w.start()
	w.home.Virsh(w.t, "pool-destroy", pool)
	w.settle()
	w.home.Virsh(w.t, "pool-start", pool)
}
