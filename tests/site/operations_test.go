package site

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"libvirt.org/go/libvirtxml"

	"github.com/weirstor/weir/tests/testenv"
)

// operation is one task of the administrator. It first brings the VM into a state in which libvirt
// accepts its commands.
type operation struct {
	name string
	run  func(*vm)
}

// selected returns the operations that the flag -only allows.
func selected(all []operation) []operation {
	wanted := regexp.MustCompile(*only)
	return slices.DeleteFunc(slices.Clone(all), func(o operation) bool { return !wanted.MatchString(o.name) })
}

var restores = []operation{{"weir restore", (*vm).restore}}

// operations are all that work at home.
var operations = slices.Concat(changes, restores, []operation{
	{"external snapshot", func(v *vm) { v.overlay(v.path("qcow2"), "--disk-only") }},
	{"snapshot with memory", (*vm).snapshotWithMemory},
	{"commit", (*vm).commit},
	{"renew overlay", (*vm).renewOverlay},
	{"pull", (*vm).pull},
	{"move disk", (*vm).moveDisk},
	{"resize", func(v *vm) { v.grow(system.name) }},
	{"revert while running", func(v *vm) { v.simplify(); v.start(); v.revert() }},
	{"revert while off", func(v *vm) { v.stop(); v.simplify(); v.revert() }},
	{"other backup tool", (*vm).otherBackup},

	{"reset", func(v *vm) { v.start(); v.virsh("reset") }},
	{"save", (*vm).save},
	{"migrate with shared disk", func(v *vm) { v.migrateAndReturn(false) }},
	{"migrate with local disk", func(v *vm) { v.migrateAndReturn(true) }},
	{"start on the other host", (*vm).startElsewhere},

	{"restore image", (*vm).restoreImage},
	{"clone image", (*vm).cloneImage},
	{"edit image", func(v *vm) { v.edit(system.name, "qcow2", v.top()) }},
	{"edit backing file", (*vm).editBackingFile},
	{"edit data file", (*vm).editDataFile},
	{"edit block device", (*vm).editBlockDevice},

	{"hot-plug", func(v *vm) { v.start(); v.plugFile(data, v.oneOf("raw", "qcow2")) }},
	{"read-only disk", (*vm).plugReadOnly},
	{"USB disk", func(v *vm) { v.plugFile(stick, "raw") }},
	{"shared disk", (*vm).useSharedDisk},
	{"excluded disk", func(v *vm) { v.plugFile(excluded, "raw") }},
	{"transient disk", (*vm).useTransientDisk},
	{"encrypted disk", (*vm).plugEncrypted},
	{"network disk", (*vm).plugNetworkDisk},
	{"pool disk", (*vm).usePool},

	{"redefine", (*vm).redefine},
	{"rename", (*vm).rename},
	{"rebuild", (*vm).rebuild},
	{"later VM", (*vm).createVM},

	{"kill libvirtd", func(v *vm) { v.killLibvirt(v.home) }},
	{"kill Weir", (*vm).killGateway},
	{"pause", (*vm).pause},
	{"change interval", func(v *vm) { v.periodic = periodicStretch; v.protect() }},
	{"protect again", func(v *vm) { v.start(); v.stopProtection(); v.protect() }},
})

// needsPause holds the commands for which docs/guide/protect-vm.md prescribes weir protect pause.
var needsPause = map[string]bool{
	"blockresize":     true,
	"blockcopy":       true,
	"blockcommit":     true,
	"blockpull":       true,
	"detach-disk":     true,
	"snapshot-revert": true,
}

func (v *vm) overlay(path string, flags ...string) {
	flags = append(flags, "--atomic", "--no-metadata", "--diskspec", system.name+",snapshot=external,file="+path)
	for _, d := range v.disks[1:] {
		if d.name != variables {
			flags = append(flags, "--diskspec", d.name+",snapshot=no")
		}
	}
	v.virsh("snapshot-create-as", flags...)
	v.backing = append(v.backing, v.top())
	v.disks[0].image = path
}

func (v *vm) snapshotWithMemory() {
	v.start()
	defer v.suspendGuest()()
	v.overlay(v.path("qcow2"), "--memspec", v.path("memory"))
}

func (v *vm) runOnOverlay() {
	if v.start(); len(v.backing) == 0 {
		v.overlay(v.path("qcow2"), "--disk-only")
		v.passTime()
	}
}

func (v *vm) commit() {
	v.runOnOverlay()
	v.virsh("blockcommit", system.name, "--active", "--pivot", "--wait")
	v.disks[0].image, v.backing = v.backing[0], nil
}

// renewOverlay commits the overlay, and creates a new one under the same name.
func (v *vm) renewOverlay() {
	v.runOnOverlay()
	path := v.top()
	v.commit()
	v.must(os.Remove(path))
	v.overlay(path, "--disk-only")
}

func (v *vm) pull() {
	v.runOnOverlay()
	// Like that of a real disk, the pull must outlast one monitor command. See "Administer a
	// protected VM" in the manual.
	v.virsh("blockpull", system.name, "--wait", "--bandwidth", "1")
	v.backing = nil
}

func (v *vm) moveDisk() {
	v.start()
	path := v.path("qcow2")
	v.virsh("blockcopy", system.name, path, "--format", "qcow2", "--transient-job", "--pivot", "--wait")
	v.disks[0].image, v.backing = path, nil
}

// revert takes an internal snapshot, and returns to it after further changes.
func (v *vm) revert() {
	v.guest.suspend()
	v.virsh("snapshot-create-as", "before")
	before := v.now()
	if v.resumeGuest(); !v.running {
		v.edit(system.name, "qcow2", v.top())
	}
	v.passTime()
	defer v.suspendGuest()()
	v.virsh("snapshot-revert", "before")
	v.guest.record(before)
	v.virsh("snapshot-delete", "before")
}

// otherBackup checks that Weir leaves the job and the checkpoint of another program alone.
func (v *vm) otherBackup() {
	v.start()
	socket := v.socket()
	v.virsh("backup-begin",
		v.file("xml", fmt.Appendf(nil, "<domainbackup mode='pull'><server transport='unix' socket='%s'/><disks><disk name='vda' type='file'><scratch file='%s'/></disk></disks></domainbackup>",
			socket, v.path("scratch"))),
		v.file("xml", []byte("<domaincheckpoint><name>other</name><disks><disk name='vda' checkpoint='bitmap'/></disks></domaincheckpoint>")))

	v.race()
	if job := v.virsh("backup-dumpxml"); !strings.Contains(job, socket) {
		v.t.Fatalf("the other program's job was replaced by:\n%s", job)
	}

	v.virsh("domjobabort")
	v.settle()
	v.virsh("checkpoint-delete", "other")
}

func (v *vm) save() {
	v.start()
	v.guest.suspend()
	v.virsh("managedsave")
	v.running = false
	v.passTime()
	v.start()
}

func (v *vm) otherHost() *host { return without(v.sources(), v.home)[0] }

// unwatchedHost returns the other source host. Its gateway is down until done is called, so the
// protection cannot follow the VM.
func (v *vm) unwatchedHost() (other *host, done func()) {
	other = v.otherHost()
	v.kill(other.gateway)
	return other, func() { v.boot(other.gateway) }
}

func (v *vm) migrateAndReturn(copyDisk bool) {
	v.simplify()
	if v.start(); copyDisk && len(v.backing) > 0 {
		v.pull()
	}

	other, done := v.unwatchedHost()
	defer done()

	v.migrate(other, copyDisk)
	if v.passTime(); v.coin() {
		v.killLibvirt(v.home) // it forgets why the VM is off
	}

	v.settle()
	v.migrate(v.home, copyDisk)
	other.Virsh(v.t, "undefine", v.domain.Name)
}

// startElsewhere shuts the VM down, and runs it for a while on the other host, which shares its
// images.
func (v *vm) startElsewhere() {
	v.stop()
	v.simplify()
	v.passTime()
	other, done := v.unwatchedHost()
	defer done()

	v.host = other
	v.define()
	v.start()
	v.settle()
	v.stop()
	v.virsh("undefine")
	v.host = v.home
	v.start()
}

func (v *vm) migrate(to *host, copyDisk bool) {
	defer v.suspendGuest()()
	flags := []string{to.URI, "--live", "--unsafe", "--persistent", "--migrateuri", "unix://" + v.socket()}
	if copyDisk {
		image := v.image("qcow2", make(cells, len(v.now()[system.name])))
		xml := v.file("xml", []byte(strings.ReplaceAll(v.virsh("dumpxml", "--migratable"), v.top(), image)))
		flags = append(flags, "--copy-storage-all", "--xml", xml, "--persistent-xml", xml, "--disks-uri", "unix://"+v.socket())
		v.disks[0].image, v.backing = image, nil
	}
	v.virsh("migrate", flags...)
	v.host = to
}

// restoreImage puts a recent copy of the image back into the same file.
func (v *vm) restoreImage() {
	v.stop()
	saved, content := v.read(v.top()), v.now()[system.name]
	v.start()
	v.passTime()
	v.stop()
	v.passTime()
	f, err := os.OpenFile(v.top(), os.O_WRONLY, 0) // a truncated image would be a state that is not recorded
	v.must(err)
	defer f.Close()

	_, err = f.Write(saved)
	v.must(err)
	if v.guest.record(v.now().with(system.name, content)); v.coin() {
		v.start()
	}
}

func (v *vm) cloneImage() {
	v.stop()
	v.disks[0].image = v.file("qcow2", v.read(v.top()))
	v.editDefinition(func(d *libvirtxml.Domain) {
		for _, x := range d.Devices.Disks {
			if x.Target.Dev == system.name {
				x.Source.File.File = v.top()
			}
		}
	})
}

// edit changes the first cell of a disk while the VM is off.
func (v *vm) edit(disk, format, path string) {
	v.stop()
	v.passTime()
	value := v.now()[disk][0] + 1
	v.log("qemu-io", path)
	v.tool("qemu-io", "-f", format, "-c", fmt.Sprintf("write -P %d 0 %d", value, cellBytes), path)
	v.guest.record(v.now().written(disk, 0, value))
}

func (v *vm) editBackingFile() {
	v.stop()
	backing := v.top()
	v.overlay(v.path("qcow2"), "--disk-only")
	v.edit(system.name, "qcow2", backing)
}

// redefine makes a running VM transient for a while.
func (v *vm) redefine() {
	d := v.definition(v.host)
	if v.coin() {
		d.Metadata = nil // as in the administrator's own file
	}
	v.virsh("undefine", "--keep-nvram")
	v.race()
	v.host.Define(v.t, v.marshal(d))
	v.unclear = !v.running
}

func (v *vm) killQEMU() {
	v.start()
	v.guest.suspend()
	v.must(syscall.Kill(v.host.PID(v.t, v.domain.Name), syscall.SIGKILL))
	testenv.Until(v.t, "libvirt reports the VM as shut off", func() bool { return v.virshAsQEMUEnds("domstate") == "shut off" })
	v.running, v.unclear = false, true
}
