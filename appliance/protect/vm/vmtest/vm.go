package vmtest

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/weirstor/weir/appliance/machine/virt/qmp"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/tests/testenv"
)

// DiskNames are the names of a VM's disks, with libvirt and without.
var DiskNames = [2]string{"hda", "hdb"}

// Options describe a VM.
type Options struct {
	Name    string
	Libvirt *virttest.Daemon // nil: plain QEMU
	Formats []string         // of its one or two disks: qcow2 or raw
	Size    int64            // of each disk
	UEFI    bool             // it has flash memory for UEFI variables
}

// VM is a virtual machine. Only the writers of its disks may be used concurrently.
type VM struct {
	Options
	Images  []string // the path of each disk's image
	NVRAM   string   // the path of the UEFI variables
	QMP     string   // without libvirt, a monitor socket for the code under test
	Scratch string   // an empty directory

	t          testing.TB
	dir        string
	process    *exec.Cmd // without libvirt
	controller controller
}

// New creates a VM with empty disks, but does not start it. It is killed at the end of the test.
func New(t testing.TB, opt Options) *VM {
	t.Helper()
	testenv.Need(t, "qemu-system-x86_64", "qemu-img", "qemu-nbd")
	v := &VM{Options: opt, t: t, dir: virttest.Dir(t)}
	v.Scratch, v.NVRAM = v.path("scratch"), v.path("vars.fd")
	v.must(os.Mkdir(v.Scratch, 0o700))
	const halt = 0xf4
	v.must(os.WriteFile(v.path("firmware"), bytes.Repeat([]byte{halt}, 128<<10), 0o600))
	v.must(os.WriteFile(v.NVRAM, bytes.Repeat([]byte("vars"), 540672/4), 0o600))

	for i, format := range opt.Formats {
		v.Images = append(v.Images, v.path(DiskNames[i]+"."+format))
		v.Tool("qemu-img", "create", "-f", format, v.Images[i], strconv.FormatInt(opt.Size, 10))
	}

	if opt.Libvirt != nil {
		opt.Libvirt.Define(t, v.domainXML())
	} else {
		v.QMP = v.path("qmp")
	}

	t.Cleanup(func() {
		v.controller.close()
		if v.process != nil {
			v.Kill()
		}
	})
	return v
}

func (v *VM) path(name string) string { return filepath.Join(v.dir, name) }

func (v *VM) must(err error) {
	v.t.Helper()
	if err != nil {
		v.t.Fatal(err)
	}
}

// Tool runs a program and returns its output. The test fails if the program does.
func (v *VM) Tool(name string, args ...string) string {
	v.t.Helper()
	out, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		v.t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return string(out)
}

// testSockets returns QEMU's arguments for the sockets that this package uses.
func (v *VM) testSockets() []string {
	const server = ",server=on,wait=off"
	return []string{"-qtest", "unix:" + v.path("qtest") + server, "-qtest-log", "none", "-qmp", "unix:" + v.path("monitor") + server}
}

func (v *VM) domainXML() string {
	var disks, args strings.Builder
	for i, format := range v.Formats {
		fmt.Fprintf(&disks, `<disk type='file' device='disk'><driver name='qemu' type='%s' error_policy='report' discard='unmap'/>`+
			`<source file='%s'/><target dev='%s' bus='ide'/></disk>`, format, v.Images[i], DiskNames[i])
	}

	for _, arg := range v.testSockets() {
		fmt.Fprintf(&args, "<qemu:arg value='%s'/>", arg)
	}

	firmware := fmt.Sprintf("<loader type='rom'>%s</loader>", v.path("firmware"))
	if v.UEFI {
		firmware = fmt.Sprintf("<loader type='pflash' readonly='yes'>%s</loader><nvram>%s</nvram>", v.path("firmware"), v.NVRAM)
	}

	return fmt.Sprintf(`<domain type='qemu' xmlns:qemu='http://libvirt.org/schemas/domain/qemu/1.0'>
<name>%s</name><memory unit='MiB'>64</memory><os><type arch='x86_64' machine='pc'>hvm</type>%s</os><features><acpi/></features>
<devices>%s<controller type='usb' model='none'/><memballoon model='none'/></devices><qemu:commandline>%s</qemu:commandline></domain>`,
		v.Name, firmware, &disks, &args)
}

func (v *VM) arguments() []string {
	args := append(v.testSockets(), "-machine", "pc", "-accel", "tcg", "-m", "64", "-nodefaults", "-display", "none", "-qmp", "unix:"+v.QMP+",server=on,wait=off")
	if v.UEFI {
		args = append(args, "-drive", "if=pflash,format=raw,readonly=on,file=firmware", "-drive", "if=pflash,format=raw,file=vars.fd")
	} else {
		args = append(args, "-bios", "firmware")
	}
	for i, format := range v.Formats {
		args = append(args, "-drive", fmt.Sprintf("if=none,id=drive%d,format=%s,discard=unmap,werror=report,file=%s", i, format, filepath.Base(v.Images[i])),
			"-device", fmt.Sprintf("ide-hd,id=%s,bus=ide.0,unit=%d,drive=drive%[2]d", DiskNames[i], i))
	}
	return args
}

// Start starts the VM.
func (v *VM) Start() {
	v.t.Helper()
	if v.Libvirt != nil {
		v.Libvirt.Virsh(v.t, "start", v.Name)
	} else {
		v.process = exec.Command("qemu-system-x86_64", v.arguments()...)
		v.process.Dir, v.process.Stderr = v.dir, v.t.Output()
		v.process.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		v.must(v.process.Start())
	}
	testenv.Eventually(v.t, "QEMU has started", func() error { return v.controller.dial(v.path("qtest")) })
}

// Reboot resets the VM, as a guest does when it reboots. QEMU keeps running.
func (v *VM) Reboot() {
	v.t.Helper()
	v.Monitor("system_reset", nil, nil)
	testenv.Until(v.t, "the reset has disabled the disk controller", func() bool {
		enabled, err := v.controller.enabled()
		v.must(err)
		return !enabled
	})
	v.must(v.controller.enable())
}

// Stop ends QEMU in an orderly way, so that it closes its images.
func (v *VM) Stop() { v.t.Helper(); v.end(syscall.SIGTERM) }

// Kill kills QEMU.
func (v *VM) Kill() { v.t.Helper(); v.end(syscall.SIGKILL) }

func (v *VM) end(signal syscall.Signal) {
	v.t.Helper()
	if v.Libvirt != nil {
		v.must(syscall.Kill(v.Libvirt.PID(v.t, v.Name), signal))
		testenv.Until(v.t, "libvirt reports the VM as shut off", func() bool { return v.Libvirt.Virsh(v.t, "domstate", v.Name) == "shut off" })
		return
	}
	v.must(v.process.Process.Signal(signal))
	_ = v.process.Wait() // it reports the signal
	v.process = nil
}

// Disk returns the guest's access to a disk. Offsets and lengths must be multiples of 512.
func (v *VM) Disk(i int) io.WriterAt { return ideDisk{v, i} }

// LongestWrite returns the longest time that one of the guest's writes has taken since the previous
// call.
func (v *VM) LongestWrite() time.Duration {
	c := &v.controller
	c.mu.Lock()
	defer c.mu.Unlock()
	longest := c.longest
	c.longest = 0
	return longest
}

// Monitor runs a QMP command that must succeed, and stores its value in result, which may be nil.
func (v *VM) Monitor(command string, args qmp.Args, result any) {
	v.t.Helper()
	v.must(v.TryMonitor(command, args, result))
}

// TryMonitor is Monitor for a command that may fail.
func (v *VM) TryMonitor(command string, args qmp.Args, result any) error {
	ctx, cancel := context.WithTimeout(context.Background(), testenv.WaitLimit)
	defer cancel()
	conn, err := qmp.Dial(ctx, v.path("monitor"))
	if err != nil {
		return err
	}
	defer conn.Close()
	return conn.Run(ctx, command, args, result)
}

// Node returns the name of the block node of a disk's image.
func (v *VM) Node(i int) string {
	v.t.Helper()
	var nodes []struct {
		Name      string `json:"node-name"`
		File, Drv string
	}

	v.Monitor("query-named-block-nodes", qmp.Args{"flat": true}, &nodes)
	for _, n := range nodes {
		if n.Drv == v.Formats[i] && filepath.Base(n.File) == filepath.Base(v.Images[i]) {
			return n.Name
		}
	}

	v.t.Fatalf("no node has image %s: %+v", v.Images[i], nodes)
	return ""
}

// Paused reports whether the guest's processors are stopped.
func (v *VM) Paused() bool {
	v.t.Helper()
	var status struct{ Running bool }
	v.Monitor("query-status", nil, &status)
	return !status.Running
}

// KillBackupProcess sends a signal to the process that holds a backup for the process parent. It
// reports whether there was one.
func KillBackupProcess(parent int, signal syscall.Signal) bool {
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", parent))
	for _, list := range lists {
		children, _ := os.ReadFile(list)
		for _, child := range strings.Fields(string(children)) {
			command, _ := os.ReadFile("/proc/" + child + "/cmdline")
			if pid, err := strconv.Atoi(child); err == nil && bytes.HasPrefix(command, []byte("weir-vm-backup\x00")) {
				return syscall.Kill(pid, signal) == nil
			}
		}
	}
	return false
}

// BackupObjects lists the block jobs and NBD exports of the running VM, and the files in Scratch.
func (v *VM) BackupObjects() (names []string) {
	v.t.Helper()
	for _, command := range []string{"query-jobs", "query-block-exports"} {
		var objects []struct{ ID string }
		v.Monitor(command, nil, &objects)
		for _, o := range objects {
			names = append(names, o.ID)
		}
	}
	files, err := filepath.Glob(filepath.Join(v.Scratch, "*"))
	v.must(err)
	return append(names, files...)
}

// Bitmaps lists the named dirty bitmaps of the running VM.
func (v *VM) Bitmaps() (names []string) {
	v.t.Helper()
	var nodes []struct {
		Bitmaps []struct{ Name string } `json:"dirty-bitmaps"`
	}

	v.Monitor("query-named-block-nodes", qmp.Args{"flat": true}, &nodes)
	for _, n := range nodes {
		for _, b := range n.Bitmaps {
			if b.Name != "" {
				names = append(names, b.Name)
			}
		}
	}

	return names
}
