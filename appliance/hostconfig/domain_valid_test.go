package hostconfig

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/testenv"
)

// The printed XML passes libvirt's domain schema for every kind of disk.
func TestDomainIsValid(t *testing.T) {
	testenv.Need(t, "virt-xml-validate")
	testenv.Need(t, "xmllint")
	disks := api.Migration{Disks: []api.MigrationDisk{{Place: "/var/lib/vm/a,b.img"}, {Place: "/dev/vg/web"}, {Place: "nbd://10.0.0.5/x"},
		{Place: "nbd+unix:///x?socket=/run/x.sock"}}}
	for name, o := range map[string]Machine{
		"plain":   {Name: "web", MemoryBytes: 4 << 30, CPUs: 2},
		"overlay": {Name: "web", MemoryBytes: 4 << 30, CPUs: 2, OverlayDir: "/srv/trial"},
	} {
		text, err := o.DomainXML(Disks(disks))
		if err != nil {
			t.Fatal(err)
		}
		file := filepath.Join(t.TempDir(), "domain.xml")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if out, err := exec.Command("virt-xml-validate", file, "domain").CombinedOutput(); err != nil {
			t.Errorf("%s: %v: %s\n%s", name, err, out, text)
		}
	}
}

// With an overlay the disk is unchanged: QEMU writes to the qcow2 file that the printed command creates.
func TestDomainOverlay(t *testing.T) {
	testenv.Need(t, "qemu-img")
	testenv.Need(t, "qemu-io")
	dir := t.TempDir()
	disk := filepath.Join(dir, "it's, a disk.img")
	if err := os.WriteFile(disk, []byte(strings.Repeat("before--", 8192)), 0o600); err != nil {
		t.Fatal(err)
	}
	o := Machine{Name: "web", MemoryBytes: 1 << 30, CPUs: 1, OverlayDir: dir}
	m := api.Migration{Disks: []api.MigrationDisk{{Place: disk}}}
	text, err := o.CommandLine(Disks(m))
	if err != nil || !strings.Contains(text, "driver=qcow2,node-name=disk0,file.driver=file,file.filename="+dir+"/web-0.qcow2") {
		t.Fatalf("%v: %s", err, text)
	}
	script := strings.Join(o.OverlayCommands(Disks(m)), "\n") + "\nqemu-io -f qcow2 -c 'write -P 7 0 4k' '" + o.overlayPath(0) + "'"
	if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if b, err := os.ReadFile(disk); err != nil || string(b) != strings.Repeat("before--", 8192) {
		t.Errorf("the disk was written to, or %v", err)
	}
	o.OverlayDir = "trial"
	if _, err := o.CommandLine(Disks(m)); err == nil {
		t.Error("a relative folder is taken")
	}
}

// QEMU accepts the printed command line for a disk, an overlay and a clone.
func TestCommandLineStarts(t *testing.T) {
	testenv.Need(t, "qemu-system-x86_64")
	testenv.Need(t, "qemu-nbd")
	dir := t.TempDir()
	disk, served, socket := filepath.Join(dir, "it's, a disk.img"), filepath.Join(dir, "clone.img"), filepath.Join(dir, "s")
	for _, file := range []string{disk, served} {
		if err := os.WriteFile(file, make([]byte, 1<<20), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	frontend := exec.Command("qemu-nbd", "-f", "raw", "-x", "v@test", "-t", "-k", socket, "--fork", "--pid-file", socket+".pid", served)
	if out, err := frontend.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	defer func() {
		b, err := os.ReadFile(socket + ".pid")
		pid, parsed := strconv.Atoi(strings.TrimSpace(string(b)))
		if err = errors.Join(err, parsed); err == nil {
			err = syscall.Kill(pid, syscall.SIGTERM)
		}
		if err != nil {
			t.Errorf("qemu-nbd is left running: %v", err)
		}
	}()
	plain := api.Migration{Disks: []api.MigrationDisk{{Place: disk}}}
	clone := api.Migration{Clone: &api.MigrationClone{Volumes: []api.MigrationCloneVolume{{Attach: api.Attach{NBD: "nbd+unix:///v@test?socket=" + socket}}}}}
	for name, x := range map[string]struct {
		o Machine
		m api.Migration
	}{
		"disk":    {Machine{Name: "web", MemoryBytes: 64 << 20, CPUs: 1}, plain},
		"overlay": {Machine{Name: "web", MemoryBytes: 64 << 20, CPUs: 1, OverlayDir: dir}, plain},
		"clone":   {Machine{Name: "web", MemoryBytes: 64 << 20, CPUs: 1}, clone},
	} {
		text, err := x.o.CommandLine(Disks(x.m))
		if err != nil {
			t.Fatal(err)
		}
		text = strings.Replace(text, "-accel kvm -cpu host", "-accel tcg", 1) + " -display none -S -monitor stdio"
		c := exec.Command("sh", "-ec", strings.Join(append(x.o.OverlayCommands(Disks(x.m)), text), "\n"))
		c.Stdin = strings.NewReader("info block\nquit\n")
		if out, err := c.CombinedOutput(); err != nil || !strings.Contains(string(out), "disk0") {
			t.Errorf("%s: %v: %s\n%s", name, err, out, text)
		}
	}
}
