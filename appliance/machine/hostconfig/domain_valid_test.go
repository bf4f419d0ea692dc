package hostconfig

import (
	"bytes"
	"errors"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/machinedef"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/tests/testenv"
)

const variablesTemplate = ovmfDir + "OVMF_VARS_4M.fd"

func writeFile(t *testing.T, path string, content []byte) string {
	t.Helper()
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// serveNBD serves a file with qemu-nbd until the test ends.
func serveNBD(t *testing.T, file string) Disk {
	t.Helper()
	testenv.Need(t, "qemu-nbd")
	socket := filepath.Join(virttest.Dir(t), "nbd")
	if out, err := exec.Command("qemu-nbd", "-f", "raw", "-x", "v@test", "-t", "-k", socket, "--fork", "--pid-file", socket+".pid", file).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}

	t.Cleanup(func() {
		b, err := os.ReadFile(socket + ".pid")
		pid, parsed := strconv.Atoi(strings.TrimSpace(string(b)))
		if err = errors.Join(err, parsed); err == nil {
			err = syscall.Kill(pid, syscall.SIGTERM)
		}
		if err != nil {
			t.Errorf("qemu-nbd is left running: %v", err)
		}
	})
	return Disk{NBD, "nbd+unix:///v@test?socket=" + socket}
}

// startable returns machines that cover every bus, firmware and kind of disk, and whose disks
// exist.
func startable(t *testing.T) []*Machine {
	t.Helper()
	variables, err := os.ReadFile(variablesTemplate)
	if err != nil {
		testenv.Missing(t, "needs the package ovmf: %v", err)
	}

	dir := t.TempDir()
	file := func(name string) Disk { return Disk{File, writeFile(t, filepath.Join(dir, name), make([]byte, 1<<20))} }
	store := func(name string) Disk { return Disk{File, writeFile(t, filepath.Join(dir, name), variables)} }

	secure := fullMachine()
	secure.Name, secure.Definition.MemoryBytes, secure.Definition.CPUs = "secure", 64<<20, 1

	secure.Disks = map[string]Disk{
		"os":   file("it's, a disk"),
		"data": file("data"),
		"log":  serveNBD(t, file("log").Place),
		"vars": store("vars"),
	}

	secure.Definition.NICs, secure.Networks = secure.Definition.NICs[:1], nil

	served := newMachine("served", file("served"))
	served.Definition.Firmware, served.Definition.UEFIVariables, served.Disks["vars"] = api.FirmwareUEFI, "vars", serveNBD(t, store("served-vars").Place)
	fresh := newMachine("fresh", file("fresh"))
	fresh.Definition.Firmware = api.FirmwareUEFI

	var disks []Disk
	for i := range 18 {
		disks = append(disks, file(strconv.Itoa(i)))
	}

	many := newMachine("many", disks...)
	for i, bus := range slices.Concat(slices.Repeat([]api.DiskBus{api.BusIDE}, 3), slices.Repeat([]api.DiskBus{api.BusSATA}, 7), slices.Repeat([]api.DiskBus{api.BusSCSI}, 8)) {
		many.Definition.Disks[i].Bus = bus
	}

	all := []*Machine{secure, served, fresh, many}
	for _, m := range all {
		m.Emulated, m.Networks = true, []Network{{Tunnel: Tunnel{Local: freeUDP(t), Remote: freeUDP(t)}}}
	}

	return all
}

// The printed XML passes libvirt's schema.
func TestDomainIsValid(t *testing.T) {
	testenv.Need(t, "virt-xml-validate", "xmllint")

	for _, m := range append(startable(t), fullMachine()) {
		text, err := m.DomainXML()
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(text, "<hyperv>") != (m.Definition.OS == api.GuestWindows && !m.Emulated) {
			t.Errorf("only Windows under KVM gets Hyper-V's interfaces:\n%s", text)
		}
		file := writeFile(t, filepath.Join(t.TempDir(), "domain.xml"), []byte(text))
		if out, err := exec.Command("virt-xml-validate", file, "domain").CombinedOutput(); err != nil {
			t.Errorf("%v: %s\n%s", err, out, text)
		}
	}
}

// libvirt validates, defines and starts the printed XML, and the definition can be read back from
// the running domain.
//
//weir:full-only
func TestLibvirtStartsDomain(t *testing.T) {
	libvirt := virttest.Start(t)
	unstarted := fullMachine() // with a bridge and a block device, which the test cannot provide
	unstarted.Emulated, unstarted.Definition.UUID, unstarted.Networks[0] = true, "", Network{Libvirt: "default"}

	for _, m := range append(startable(t), unstarted) {
		text, err := m.DomainXML()
		if err != nil {
			t.Fatal(err)
		}

		t.Log(text)
		file := writeFile(t, filepath.Join(t.TempDir(), "domain.xml"), []byte(strings.ReplaceAll(text, ` cache="none"`, ""))) // not every file system has O_DIRECT
		libvirt.Virsh(t, "define", "--validate", file)

		if m == unstarted {
			continue
		}

		libvirt.Virsh(t, "start", "--paused", m.Name)
		running := libvirt.Virsh(t, "dumpxml", m.Name)
		libvirt.Virsh(t, "destroy", m.Name)

		read, err := machinedef.ParseLibvirt([]byte(running))
		if err != nil {
			t.Fatalf("%v\n%s", err, running)
		}

		got, want := read.Definition, m.Definition
		if got.Firmware != want.Firmware || got.MemoryBytes != want.MemoryBytes || got.OS != want.OS || len(got.Disks) != len(want.Disks) || got.NICs[0].Model != want.NICs[0].Model {
			t.Errorf("%s: got %+v, want %+v", m.Name, got, want)
		}
		if store := m.Disks["vars"]; store.Kind == File && read.VariablesFile != store.Place || store.Kind == NBD && !strings.Contains(running, "<nvram") {
			t.Errorf("%s does not use its UEFI variables:\n%s", m.Name, running)
		}
		if strings.Contains(running, "lsilogic") {
			t.Errorf("libvirt has added a SCSI controller:\n%s", running)
		}
	}
}

func TestQEMUStartsCommandLine(t *testing.T) {
	testenv.Need(t, "qemu-system-x86_64")
	for _, m := range startable(t) {
		out := askQEMU(t, m, "info block", "info network")
		wantInOrder(t, out, nil, "disk"+strconv.Itoa(len(m.Definition.Disks)-1))
		wantInOrder(t, out, nil, "macaddr="+m.Definition.NICs[0].MAC)
	}
}

// With overlays the disk and the UEFI variables stay unchanged: QEMU writes to the files that the
// printed commands create.
func TestDomainOverlay(t *testing.T) {
	testenv.Need(t, "qemu-img")
	testenv.Need(t, "qemu-io")
	dir, content := t.TempDir(), bytes.Repeat([]byte("before--"), 8192)
	disk := writeFile(t, filepath.Join(dir, "it's, a disk.img"), content)
	m := newMachine("web", Disk{File, disk})
	m.OverlayDir, m.Definition.Firmware, m.Definition.UEFIVariables = dir, api.FirmwareUEFI, "vars"
	m.Disks["vars"] = Disk{File, writeFile(t, filepath.Join(dir, "vars"), content)}
	text, err := m.CommandLine()
	wantInOrder(t, text, err, "filename="+dir+"/web-vars.fd", "driver=qcow2,node-name=disk0,file.driver=file,file.filename="+dir+"/web-0.qcow2")

	script := strings.Join(m.OverlayCommands(), "\n") + "\nqemu-io -f qcow2 -c 'write -P 7 0 4k' '" + m.overlayPath(0) + "'"
	if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}

	for _, file := range []string{disk, dir + "/web-vars.fd"} {
		if b, err := os.ReadFile(file); err != nil || !bytes.Equal(b, content) {
			t.Errorf("%s does not have the original content: %v", file, err)
		}
	}

	m.OverlayDir = "trial"
	if _, err := m.CommandLine(); !errors.Is(err, ErrRelativePath) {
		t.Errorf("a relative directory: %v", err)
	}
}

// freeUDP returns a loopback address that stays reserved for this test.
func freeUDP(t *testing.T) netip.AddrPort { return netip.MustParseAddrPort(testenv.Address(t)) }
