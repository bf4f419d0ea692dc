package system

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/guest"
	"github.com/weirstor/weir/tests/testenv"
)

// networkCards are QEMU's models of the network cards that QEMU, Proxmox, VMware and VirtualBox
// offer.
var networkCards = []string{"virtio-net-pci", "vmxnet3", "e1000", "e1000-82544gc", "e1000-82545em", "e1000e", "pcnet", "rtl8139",
	"i82557b", "i82559er", "ne2k_pci", "tulip"}

// diskControllers maps QEMU's disk controller models to their disk devices. "" means that the
// controller is also the disk.
var diskControllers = map[string]string{"virtio-blk-pci": "", "nvme": "", "ahci": "ide-hd", "virtio-scsi-pci": "scsi-hd",
	"pvscsi": "scsi-hd", "lsi53c895a": "scsi-hd", "lsi53c810": "scsi-hd", "mptsas1068": "scsi-hd,wwn=0x5000c50015ea71ac", "megasas": "scsi-hd",
	"megasas-gen2": "scsi-hd", "am53c974": "scsi-hd", "qemu-xhci": "usb-storage", "usb-ehci": "usb-storage"}

// marksDisks writes "pong" to each disk that starts with "ping". It finishes before udev starts, so
// only the initramfs drivers are loaded: any disk that it reaches could be the system disk.
var marksDisks = map[string]string{
	"etc/mark.sh": fmt.Sprintf(`left=%d
for round in $(seq 20); do
	for disk in /dev/sd? /dev/vd? /dev/nvme?n1; do
		[ "$(head -c 4 $disk)" = ping ] && printf pong | dd of=$disk conv=fsync && left=$((left - 1))
	done
	[ $left != 0 ] || break
	sleep 1
done
`, len(diskControllers)),
	"etc/systemd/system/mark.service": "[Unit]\nDefaultDependencies=no\nBefore=systemd-udevd.service systemd-udev-trigger.service weir-setup.service\n" +
		"[Service]\nType=oneshot\nExecStart=/bin/sh /etc/mark.sh\n",
	"etc/systemd/system/sysinit.target.d/test.conf": "[Unit]\nWants=mark.service\n",
}

const servesVolume = "weir:\n  format_data_disk: true\n  roles:\n    up: {nbd: \"0.0.0.0:10809\", volume_hosts: all, volumes: [{name: v, size: 32M}]}\n"

// bareQEMU returns the arguments for a VM with no network and no disk except the seed.
func (m *machine) bareQEMU() []string {
	return []string{"-accel", "tcg", "-cpu", "max" + guest.WithoutCX16, "-m", "1024", "-nodefaults", "-display", "none", "-no-reboot",
		"-serial", "file:" + filepath.Join(m.dir, "console"), "-drive", "if=ide,index=2,format=raw,file=" + filepath.Join(m.dir, "seed")}
}

// networkCard returns the arguments for a card in its own isolated network. address is forwarded to
// the guest's NBD server.
func networkCard(model string, n int, address string) []string {
	return []string{"-netdev", fmt.Sprintf("user,id=n%d,restrict=on,net=10.0.%[1]d.0/24,hostfwd=tcp:%s-:10809", n+2, address),
		"-device", fmt.Sprintf("%s,netdev=n%d,romfile=", model, n+2)}
}

// TestApplianceDevices boots one appliance from IDE with all network cards and disk controllers.
// Each card must get an address and carry a write to a volume, and a disk on each controller must
// be readable and writable.
//
//weir:full-only
func TestApplianceDevices(t *testing.T) {
	image := applianceImage(t)
	ctx := testContext(t, 30*time.Minute)
	m := newMachine(t, withExtra(t, ctx, image, marksDisks), nil)
	m.seed(t, ctx, servesVolume)

	args := append(m.bareQEMU(), "-drive", "if=none,id=system,format=raw,file="+m.image, "-device", "ide-hd,bus=ide.0,unit=0,drive=system,bootindex=0",
		"-drive", "if=ide,index=1,format=raw,file="+filepath.Join(m.dir, "data"))
	var addresses []string
	for i, model := range networkCards {
		addresses = append(addresses, testenv.Address(t))
		args = append(args, networkCard(model, i, addresses[i])...)
	}

	for i, model := range slices.Sorted(maps.Keys(diskControllers)) {
		path := filepath.Join(m.dir, model)
		if err := errors.Join(os.WriteFile(path, []byte("ping"), 0o600), os.Truncate(path, 1<<20)); err != nil {
			t.Fatal(err)
		}
		args = append(args, "-drive", fmt.Sprintf("if=none,id=d%d,format=raw,file=%s", i, path))
		if disk := diskControllers[model]; disk == "" {
			args = append(args, "-device", fmt.Sprintf("%s,drive=d%d,serial=d%[2]d", model, i))
		} else {
			args = append(args, "-device", fmt.Sprintf("%s,id=c%d", model, i), "-device", fmt.Sprintf("%s,bus=c%d.0,drive=d%[2]d", disk, i))
		}
	}

	m.run(t, exec.CommandContext(ctx, "qemu-system-x86_64", args...))
	m.says(t, ctx, 0, "is ready, data in")

	for model := range diskControllers {
		if b, err := os.ReadFile(filepath.Join(m.dir, model)); err != nil || !strings.HasPrefix(string(b), "pong") {
			t.Errorf("the disk at %s was not reached: %v", model, err)
		}
	}

	for i, model := range networkCards {
		t.Run(model, func(t *testing.T) { m.takesWrite(t, addresses[i]) })
	}
}

func (m *machine) takesWrite(t *testing.T, address string) {
	t.Helper()
	c := m.dial(t, testContext(t, 3*time.Minute), address, "v")
	if err := errors.Join(c.WriteAt(pattern(1, 64<<10), 0, true), c.Close()); err != nil {
		t.Error(err)
	}
}

// TestApplianceOVA boots the OVA's disks with UEFI, on the devices that its descriptor names.
//
//weir:full-only
func TestApplianceOVA(t *testing.T) {
	image := applianceImage(t)
	ctx := testContext(t, 30*time.Minute)
	m := newMachine(t, image, nil)
	m.seed(t, ctx, servesVolume)
	run(t, ctx, "tar", "-C", m.dir, "-xf", filepath.Join(filepath.Dir(image), "weir.ova"))

	kinds := run(t, ctx, "xmllint", "--xpath", "//*[local-name()='ResourceSubType']/text()", filepath.Join(m.dir, "weir.ovf"))
	if !slices.Equal(strings.Fields(kinds), []string{"vmware.sata.ahci", "VmxNet3"}) {
		t.Fatalf("the OVA names the devices %q", kinds)
	}

	address := testenv.Address(t)
	args := slices.Concat(m.bareQEMU(), networkCard("vmxnet3", 0, address), []string{"-bios", "/usr/share/ovmf/OVMF.fd", "-device", "ahci,id=sata"})
	args = append(args, "-smp", "2")
	for i, name := range []string{"weir", "data"} {
		args = append(args, "-drive", fmt.Sprintf("if=none,id=%s,format=vmdk,snapshot=on,file=%s/%[1]s.vmdk", name, m.dir),
			"-device", fmt.Sprintf("ide-hd,bus=sata.%d,bootindex=%[1]d,drive=%s", i, name))
	}

	m.run(t, exec.CommandContext(ctx, "qemu-system-x86_64", args...))
	m.says(t, ctx, 0, "is ready, data in")
	m.takesWrite(t, address)
	t.Logf("a volume is served after %.1f s of processor time", m.cpu())
}
