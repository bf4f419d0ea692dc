package administrator

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/tests/testenv"
)

// operation is one task of the administrator. It first brings the VM into a state in which libvirt accepts its commands.
type operation struct {
	name string
	run  func(*world)
}

var operations = []operation{
	{"external snapshot", func(w *world) { w.overlay(w.path("qcow2"), "--disk-only") }},
	{"snapshot with memory", (*world).snapshotWithMemory},
	{"commit", (*world).commit},
	{"renew overlay", (*world).renewOverlay},
	{"pull", (*world).pull},
	{"move disk", (*world).moveDisk},
	{"resize", (*world).resize},
	{"revert while running", func(w *world) { w.start(); w.revert() }},
	{"revert while off", func(w *world) { w.stop(); w.revert() }},
	{"other backup tool", (*world).otherBackup},

	{"shut off", (*world).stop},
	{"restart", func(w *world) { w.stop(); w.start() }},
	{"reset", func(w *world) { w.start(); w.virsh("reset") }},
	{"save", (*world).save},
	{"migrate with shared disk", func(w *world) { w.migrateAndReturn(false) }},
	{"migrate with local disk", func(w *world) { w.migrateAndReturn(true) }},
	{"start on the other host", (*world).startElsewhere},

	{"restore image", (*world).restoreImage},
	{"clone image", (*world).cloneImage},
	{"edit image", func(w *world) { w.edit(system.name, "qcow2", w.top()) }},
	{"edit backing file", (*world).editBackingFile},
	{"edit data file", (*world).editDataFile},
	{"edit block device", (*world).editBlockDevice},

	{"hot-plug", (*world).hotPlug},
	{"read-only disk", (*world).plugReadOnly},
	{"USB disk", (*world).plugUSB},
	{"shared disk", (*world).plugShared},
	{"excluded disk", (*world).plugExcluded},
	{"transient disk", (*world).useTransientDisk},
	{"encrypted disk", (*world).plugEncrypted},
	{"network disk", (*world).plugNetworkDisk},
	{"pool disk", (*world).usePool},

	{"redefine", (*world).redefine},
	{"rename", (*world).rename},
	{"rebuild", (*world).rebuild},
	{"later VM", (*world).addVM},

	{"kill QEMU", (*world).killQEMU},
	{"kill libvirtd", (*world).killLibvirt},
	{"kill Weir", (*world).killGateway},
	{"pause", (*world).pause},
	{"change interval", func(w *world) { w.periodic = periodicStretch; w.protect() }},
	{"protect again", func(w *world) { w.start(); w.stopProtection(); w.protect() }},
}

// needsPause holds the commands for which docs/guide/protect-vm.md prescribes weir protect pause.
var needsPause = map[string]bool{"blockresize": true, "blockcopy": true, "blockcommit": true, "blockpull": true, "detach-disk": true, "snapshot-revert": true}

func (w *world) overlay(path string, flags ...string) {
	flags = append(flags, "--atomic", "--no-metadata", "--diskspec", system.name+",snapshot=external,file="+path)
	if w.second != nil {
		flags = append(flags, "--diskspec", w.second.name+",snapshot=no")
	}
	w.virsh("snapshot-create-as", flags...)
	w.chain = append(w.chain, path)
}

func (w *world) snapshotWithMemory() {
	w.start()
	defer w.suspendGuest()()
	w.overlay(w.path("qcow2"), "--memspec", w.path("memory"))
}

func (w *world) runOnOverlay() {
	if w.start(); len(w.chain) == 1 {
		w.overlay(w.path("qcow2"), "--disk-only")
		w.passTime()
	}
}

func (w *world) commit() {
	w.runOnOverlay()
	w.virsh("blockcommit", system.name, "--active", "--pivot", "--wait")
	w.chain = w.chain[:1]
}

// renewOverlay commits the overlay, and creates a new one under the same name.
func (w *world) renewOverlay() {
	w.runOnOverlay()
	path := w.top()
	w.commit()
	w.must(os.Remove(path))
	w.overlay(path, "--disk-only")
}

func (w *world) pull() {
	w.runOnOverlay()
	// Like that of a real disk, the pull must outlast one monitor command. See "Administer a protected VM" in the manual.
	w.virsh("blockpull", system.name, "--wait", "--bandwidth", "1")
	w.chain = []string{w.top()}
}

func (w *world) moveDisk() {
	w.start()
	path := w.path("qcow2")
	w.virsh("blockcopy", system.name, path, "--format", "qcow2", "--transient-job", "--pivot", "--wait")
	w.chain = []string{path}
}

func (w *world) resize() {
	defer w.suspendGuest()()
	content := slices.Concat(w.now()[system.name], make(cells, 2))
	if size := fmt.Sprint(len(content)*cellBytes, "B"); w.running {
		w.virsh("blockresize", system.name, size)
	} else {
		w.tool("qemu-img", "resize", w.top(), size)
	}
	w.guest.record(w.now().with(system.name, content))
}

// revert takes an internal snapshot, and returns to it after further changes.
func (w *world) revert() {
	w.unplug()
	w.guest.suspend()
	w.virsh("snapshot-create-as", "before")
	before := w.now()
	if w.resumeGuest(); !w.running {
		w.edit(system.name, "qcow2", w.top())
	}
	w.passTime()
	defer w.suspendGuest()()
	w.virsh("snapshot-revert", "before")
	w.guest.record(before)
	w.virsh("snapshot-delete", "before")
}

// otherBackup checks that Weir leaves the job and the checkpoint of another program alone.
func (w *world) otherBackup() {
	w.start()
	socket := w.socket()
	w.virsh("backup-begin",
		w.file("xml", fmt.Appendf(nil, "<domainbackup mode='pull'><server transport='unix' socket='%s'/><disks><disk name='vda' type='file'><scratch file='%s'/></disk></disks></domainbackup>",
			socket, w.path("scratch"))),
		w.file("xml", []byte("<domaincheckpoint><name>other</name><disks><disk name='vda' checkpoint='bitmap'/></disks></domaincheckpoint>")))
	w.race()
	if job := w.virsh("backup-dumpxml"); !strings.Contains(job, socket) {
		w.t.Fatalf("the other program's job was replaced by:\n%s", job)
	}
	w.virsh("domjobabort")
	w.settle()
	w.virsh("checkpoint-delete", "other")
}

func (w *world) save() {
	w.start()
	w.guest.suspend()
	w.virsh("managedsave")
	w.running = false
	w.passTime()
	w.start()
}

func (w *world) migrateAndReturn(copyDisk bool) {
	w.unplug()
	if w.start(); copyDisk && len(w.chain) > 1 {
		w.pull()
	}
	w.migrate(w.other, copyDisk)
	if w.passTime(); w.coin() {
		w.killLibvirt() // it forgets why the VM is off
	}
	w.settle()
	w.migrate(w.home, copyDisk)
	w.other.Virsh(w.t, "undefine", w.domain.Name)
}

// startElsewhere shuts the VM down, and runs it for a while on the other host, which shares its images.
func (w *world) startElsewhere() {
	w.stop()
	w.unplug()
	w.passTime()
	w.host = w.other
	w.define()
	w.start()
	w.settle()
	w.stop()
	w.virsh("undefine")
	w.host = w.home
	w.start()
}

func (w *world) migrate(to *virttest.Daemon, copyDisk bool) {
	defer w.suspendGuest()()
	flags := []string{to.URI, "--live", "--unsafe", "--persistent", "--migrateuri", "unix://" + w.socket()}
	if copyDisk {
		image := w.image("qcow2", make(cells, len(w.now()[system.name])))
		xml := w.file("xml", []byte(strings.ReplaceAll(w.virsh("dumpxml", "--migratable"), w.top(), image)))
		flags = append(flags, "--copy-storage-all", "--xml", xml, "--persistent-xml", xml, "--disks-uri", "unix://"+w.socket())
		w.chain = []string{image}
	}
	w.virsh("migrate", flags...)
	w.host = to
}

// restoreImage puts a recent copy of the image back into the same file.
func (w *world) restoreImage() {
	w.stop()
	saved, content := w.read(w.top()), w.now()[system.name]
	w.start()
	w.passTime()
	w.stop()
	w.passTime()
	f, err := os.OpenFile(w.top(), os.O_WRONLY, 0) // a truncated image would be a state that is not recorded
	w.must(err)
	defer f.Close()
	_, err = f.Write(saved)
	w.must(err)
	if w.guest.record(w.now().with(system.name, content)); w.coin() {
		w.start()
	}
}

func (w *world) cloneImage() {
	w.stop()
	w.chain[len(w.chain)-1] = w.file("qcow2", w.read(w.top()))
	w.define()
}

// edit changes the first cell of a disk while the VM is off.
func (w *world) edit(disk, format, path string) {
	w.stop()
	w.passTime()
	value := w.now()[disk][0] + 1
	w.t.Log("  qemu-io", path)
	w.tool("qemu-io", "-f", format, "-c", fmt.Sprintf("write -P %d 0 %d", value, cellBytes), path)
	w.guest.record(w.now().written(disk, 0, value))
}

func (w *world) editBackingFile() {
	w.stop()
	backing := w.top()
	w.overlay(w.path("qcow2"), "--disk-only")
	w.edit(system.name, "qcow2", backing)
}

// redefine makes a running VM transient for a while.
func (w *world) redefine() {
	w.virsh("undefine")
	w.race()
	w.define()
	w.unclear = !w.running
}

func (w *world) rename() {
	w.stop()
	name := fmt.Sprint("web", w.rand.Uint32())
	w.virsh("domrename", name)
	w.domain.Name = name
}

// rebuild retires the VM, and defines one with the same name and a new UUID. The following operations meet its first copy.
func (w *world) rebuild() {
	w.stop()
	w.unplug()
	w.stopProtection()
	w.virsh("undefine")
	w.domain = w.newDomain(w.domain.Name)
	w.define()
	w.start()
	w.protectAll()
}

func (w *world) addVM() {
	names := []string{"Windows 11", "WEB", "Склад", "数据库1", "main", strings.Repeat("accounting-", 8)}
	if name := names[w.rand.IntN(len(names))]; !slices.Contains(w.later, name) {
		w.home.Define(w.t, w.domainXML(w.newDomain(name), system.inFile("raw", w.image("raw", w.dataCells())).xml()))
		w.later = append(w.later, name)
	}
}

func (w *world) killQEMU() {
	w.start()
	w.guest.suspend()
	w.must(syscall.Kill(w.host.PID(w.t, w.domain.Name), syscall.SIGKILL))
	testenv.Until(w.t, "libvirt reports the VM as shut off", func() bool { return w.virshAsQEMUEnds("domstate") == "shut off" })
	w.running, w.unclear = false, true
}

func (w *world) killLibvirt() {
	defer w.suspendGuest()()
	w.t.Log("  kill libvirtd")
	w.home.Restart(w.t)
	w.unclear = !w.running
}
