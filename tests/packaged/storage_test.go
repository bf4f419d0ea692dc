package packaged

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/appliance/protect/vm/vmtest"
	"github.com/weirstor/weir/target/shell"
	"github.com/weirstor/weir/tests/harness"
)

var kinds = flag.String("storage", "", "regular expression for the kinds of storage in TestLifeCycleOnEachStorage")

const (
	images = "/var/lib/libvirt/images/"
	mib    = 1 << 20
)

// storage is the disk of a VM.
type storage struct {
	kind, format, source string // for libvirt
	image                string // the arguments with which root's qemu-img opens it
}

// storageKind has a VM of its name.
type storageKind struct {
	name   string
	create func(*host) storage // with the content of /mnt/seed
}

var storageKinds = []storageKind{{"file", onFile}, {"block", onBlockDevice}, {"luks", onLUKS}, {"private", onFileServer}, {"rbd", onCeph}}

func onFile(h *host) storage {
	const image = images + "file.qcow2"
	h.run("umask 077; qemu-img convert -O qcow2 /mnt/seed " + image)
	return storage{"file", "qcow2", "<source file='" + image + "'/>", "-f qcow2 " + image}
}

func onBlockDevice(h *host) storage {
	file := filepath.Join(h.t.TempDir(), "device")
	check(h.t, os.WriteFile(file, diskWith(0), 0o600))
	loop, err := harness.OpenLoop(h.ctx, file)
	check(h.t, err)
	h.t.Cleanup(func() { loop.Close() })
	h.run(fmt.Sprintf("mknod -m 660 %s b $(tr : ' ' </sys/block/%s/dev)", loop.Name(), filepath.Base(loop.Name())))
	return storage{"block", "raw", "<source dev='" + loop.Name() + "'/>", "-f raw " + loop.Name()}
}

func onLUKS(h *host) storage {
	const image, key = images + "luks.img", "--object secret,id=key,data=test "
	// qemu-img fails at random with SHA-256; see overlayEncryption in package vmrestore.
	h.run("qemu-img convert " + key + "-O luks -o key-secret=key,iter-time=1,hash-alg=sha512 /mnt/seed " + image)
	secret := h.defineSecret("", "printf test | base64")
	return storage{"file", "raw", "<source file='" + image + "'><encryption format='luks'><secret type='passphrase' uuid='" + secret + "'/></encryption></source>",
		key + "--image-opts driver=luks,key-secret=key,file.filename=" + image}
}

func onFileServer(h *host) storage {
	const image = "/srv/private/private.qcow2"
	h.put("/root/fileserver.py", h.file("fileserver.py"))
	h.run(`mknod -m 666 /dev/fuse c 10 229; mkdir /export /srv/private; umask 077; qemu-img convert -O qcow2 /mnt/seed /export/private.qcow2
		chown -R libvirt-qemu: /export; systemd-run python3 /root/fileserver.py`)
	h.await("test -e " + image)
	h.fails("head -c 1 "+image, "Permission denied")
	return storage{"file", "qcow2", "<source file='" + image + "'/>", "-f qcow2 /export/private.qcow2"}
}

func onCeph(h *host) storage {
	const image = "rbd:rbd/vm:keyring=/root/keyring"
	h.put("/root/ceph.sh", h.file("ceph.sh"))
	h.run("bash -eu /root/ceph.sh")
	h.run("qemu-img convert -O raw /mnt/seed " + image)
	secret := h.defineSecret("<usage type='ceph'><name>admin</name></usage>", "ceph-authtool --print-key /root/keyring")
	return storage{"network", "raw", "<source protocol='rbd' name='rbd/vm'><host name='127.0.0.1' port='6789'/>" +
		"<auth username='admin'><secret type='ceph' uuid='" + secret + "'/></auth></source>", "-f raw " + image}
}

// defineSecret stores the value that a command prints in base64, and returns the secret's UUID.
// libvirt does not reveal the value.
func (h *host) defineSecret(usage, command string) string {
	id := strings.Fields(h.run("virsh secret-define /dev/stdin <<<" + shell.Word("<secret private='yes'>"+usage+"</secret>")))[1]
	h.run("virsh secret-set-value " + id + " --file <(" + command + ")")
	return id
}

func (h *host) path(name string) string { return "/proc/" + h.pid + "/root" + name }

func (h *host) put(name, text string) { check(h.t, os.WriteFile(h.path(name), []byte(text), 0o600)) }

// diskWith returns a disk with the guest, and with a mark in all of its second MiB.
func diskWith(mark byte) []byte {
	return slices.Concat(vmtest.BootSector(), make([]byte, mib-512), bytes.Repeat([]byte{mark}, mib), make([]byte, 6*mib))
}

// writeMark writes as the guest of a domain.
func (h *host) writeMark(domain string, mark byte) {
	h.run(fmt.Sprintf(`virsh qemu-monitor-command %s --hmp 'qemu-io -d virtio-disk0/virtio-backend "write -f -P %d 1M 1M"'`, domain, mark))
}

// expectMark compares all of an image, except for the byte in which the guest counts its shutdowns.
func (h *host) expectMark(image string, mark byte) {
	h.t.Helper()
	h.run("qemu-img convert -U -O raw " + image + " /root/content")
	content, err := os.ReadFile(h.path("/root/content"))
	check(h.t, err)
	if content[vmtest.ShutdownCounter] = 0; !bytes.Equal(content, diskWith(mark)) {
		h.t.Errorf("%s differs from a disk with the mark %d; it has %d bytes and the mark %d", image, mark, len(content), content[mib])
	}
}

// expectPoint creates a snapshot of a machine, which must have the mark.
func (h *host) expectPoint(machine, name string, mark byte) {
	h.t.Helper()
	h.run(fmt.Sprintf("weir snapshot create %s-vda@%s; rm -f /root/point; weir snapshot export %[1]s-vda@%[2]s /root/point", machine, name))
	h.expectMark("-f raw /root/point", mark)
}

// TestLifeCycleOnEachStorage is the evidence for the table of storage kinds in
// docs/reference/limits.md. Its VMs share a host and a plan.
//
//weir:heavy
func TestLifeCycleOnEachStorage(t *testing.T) {
	l := newLab(t)
	check(t, os.WriteFile(filepath.Join(l.share, "seed"), diskWith(0), 0o600))
	standby, source := l.startSites()
	source.run("virsh pool-define-as default dir --target " + images + "; virsh pool-start default")

	var vms []storedVM
	for i, kind := range storageKinds {
		if regexp.MustCompile(*kinds).MatchString(kind.name) {
			vms = append(vms, source.startVM(kind, byte(10*i)))
		}
	}

	// In a container, a service does not see later mounts.
	source.run("weir setup source " + joinToken.FindString(standby.run("weir setup standby")))
	source.run("weir protect vm --all --plain-copy --standby /srv/standby --every 1h")
	for _, v := range vms {
		source.await("weir protect list | grep '^" + v.name + " .*protected.*ready'")
		v.restore(source)
	}

	standby.run("weir recovery new site --bridge br0 --set")
	standby.await("weir recovery check site")
	standby.run("weir drill site")

	source.run("systemctl stop weir-gateway")
	for _, v := range vms {
		source.writeMark(v.name, v.marks+unsent)
		source.run("virsh destroy " + v.name)
	}

	standby.run("weir failover --plan site --force")
	source.run("systemctl start weir-gateway")
	for _, v := range vms {
		standby.expectMark(v.standbyDisk(), v.marks+sent)
		standby.writeMark(v.uuid, v.marks+away)
	}

	standby.run("weir failback --plan site")
	l.during("failing back", func() { source.run("weir failback --plan site --yes", "done") })
	standby.await("weir recovery check site")

	for _, v := range vms {
		v.expectRunning(source, away)
		source.expectPoint(v.name, "home", v.marks+away)
		standby.expectMark(v.standbyDisk(), v.marks+away)
	}

	for _, v := range vms {
		if v.name == "file" {
			v.checkHiddenImage(source)
		}
	}
}

// checkHiddenImage checks that a restore does not take an image for lost because the gateway's
// service cannot see it.
func (v storedVM) checkHiddenImage(h *host) {
	const inService = "nsenter --mount --target $(systemctl show --value --property MainPID weir-gateway) "
	h.run("virsh destroy " + v.name + "; " + inService + "mount -t tmpfs hidden " + images)
	h.fails("weir restore "+v.name+" --at good --yes", "the gateway cannot see")
	h.run(inService + "umount " + images)
	h.expectMark(v.image, v.marks+away)
}

// The states of a disk, in their order.
const (
	good = iota + 1
	shutOff
	mistake
	sent
	unsent
	away
)

// storedVM is a VM on one kind of storage.
type storedVM struct {
	storage
	storageKind
	uuid, xml string
	marks     byte // is added to a state to give its mark, so that the VMs differ
}

func (h *host) startVM(kind storageKind, marks byte) storedVM {
	v := storedVM{storage: kind.create(h), storageKind: kind, marks: marks}
	h.put("/root/vm.xml", fmt.Sprintf(`<domain type='qemu'><name>%s</name><memory unit='MiB'>32</memory><os><type>hvm</type></os><features><acpi/></features>
<devices><disk type='%s'><driver type='%s'/>%s<target dev='vda'/></disk></devices></domain>`, v.name, v.kind, v.format, v.source))
	h.run("virsh define /root/vm.xml; virsh start " + v.name)
	v.uuid, v.xml = strings.TrimSpace(h.run("virsh domuuid "+v.name)), h.definition(v.name)
	return v
}

// definition leaves out the metadata, in which Weir records the identities of the disks.
func (h *host) definition(domain string) string {
	xml, err := h.try("virsh dumpxml --inactive " + domain)
	check(h.t, err)
	return regexp.MustCompile(`(?s)\s*<metadata>.*</metadata>`).ReplaceAllString(xml, "")
}

func (v storedVM) standbyDisk() string { return "-f raw /srv/standby/" + v.name + "-vda.raw" }

// restore creates recovery points while the VM runs and while it is off, restores the first one,
// and undoes that.
func (v storedVM) restore(h *host) {
	h.writeMark(v.name, v.marks+good)
	h.expectPoint(v.name, "good", v.marks+good)
	h.writeMark(v.name, v.marks+shutOff)
	h.run("virsh destroy " + v.name)
	h.expectPoint(v.name, "off", v.marks+shutOff)

	h.run("virsh start " + v.name)
	h.writeMark(v.name, v.marks+mistake)
	out := h.run("weir restore "+v.name+" --at good --stop --yes", "is restored", "To undo")
	h.expectMark(v.image, v.marks+good)
	h.run(regexp.MustCompile(`weir restore .* before-restore-.*`).FindString(out) + " --yes")
	h.run("virsh start " + v.name)
	v.expectRunning(h, mistake)
	h.writeMark(v.name, v.marks+sent)
	h.expectPoint(v.name, "sent", v.marks+sent)
}

// expectRunning checks that the VM runs on its original storage and with its original definition.
func (v storedVM) expectRunning(h *host, state byte) {
	h.t.Helper()
	h.run("virsh domstate "+v.name, "running")
	h.expectMark(v.image, v.marks+state)
	if now := h.definition(v.name); now != v.xml {
		h.t.Errorf("the definition was\n%s\nand is\n%s", v.xml, now)
	}
}
