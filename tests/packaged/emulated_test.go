package packaged

import (
	"bufio"
	"encoding/base64"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
)

// kernelArguments boot the disk that image.sh writes, with little work for the emulator.
const kernelArguments = "root=/dev/nvme0n1 rootwait rw console=ttyS0 quiet panic=-1 systemd.unit=test.service " +
	"no_timer_check cryptomgr.notests mitigations=off init_on_alloc=0 norandmaps tsc=reliable"

// serialShell runs scripts on an emulated host. serialshell.sh has its other end.
type serialShell struct {
	in    io.Writer
	out   *bufio.Reader
	ready bool
}

func (s *serialShell) run(script string) (string, error) {
	for !s.ready {
		line, err := s.out.ReadString('\n')
		if err != nil {
			return "", fmt.Errorf("the host has not booted: %w", err)
		}
		s.ready = line == "ready\n"
	}

	if _, err := fmt.Fprintln(s.in, base64.StdEncoding.EncodeToString([]byte(script))); err != nil {
		return "", err
	}

	line, err := s.out.ReadString('\n')
	if err != nil {
		return "", fmt.Errorf("the host has ended: %w", err)
	}

	status, encoded, _ := strings.Cut(line, " ")
	out, err := base64.StdEncoding.DecodeString(encoded)
	if status != "0" {
		err = fmt.Errorf("exit status %s", status)
	}
	return string(out), err
}

// bootKVMHost starts an emulated computer with the package, and does not wait for it. QEMU emulates
// AMD's virtualization extensions, so that computer has KVM even if this one does not. Its only
// network is a link to peer, through two sockets in linkDir.
func (l *lab) bootKVMHost(name, peer, linkDir string) *host {
	dir := l.t.TempDir()
	check(l.t, l.inCopy(name, dir, "serialshell.sh", "kvmhost.sh", "image.sh").Run())
	usr, libraries := l.base+"/usr", l.base+"/usr/lib/x86_64-linux-gnu"

	// The emulator is the host's own QEMU, so that the emulation of those extensions does not
	// depend on this computer's release.
	cmd := exec.CommandContext(l.ctx, libraries+"/ld-linux-x86-64.so.2", "--library-path", libraries, usr+"/bin/qemu-system-x86_64",
		"-L", usr+"/share/qemu", "-L", usr+"/share/seabios", "-nodefaults", "-display", "none", "-no-reboot",
		"-m", "2048", "-cpu", "qemu64,+svm,+npt,+rdrand", "-serial", "file:"+dir+"/console", "-serial", "stdio",
		"-drive", "if=none,id=root,format=raw,cache=unsafe,file="+dir+"/disk", "-device", "nvme,drive=root,serial=root",
		"-netdev", "dgram,id=link,local.type=unix,local.path="+name+",remote.type=unix,remote.path="+peer,
		"-device", fmt.Sprintf("virtio-net-pci,netdev=link,romfile=,mac=52:54:00:00:00:%02x", name[0]),
		"-kernel", l.base+"/vmlinuz", "-append", kernelArguments)

	cmd.Dir = linkDir
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return l.startEmulator(name, dir, cmd)
}

// bootAttachingHost starts an emulated computer with the package, udev and multipathd, and does not
// wait for it. QEMU has a network namespace of its own, in which the computer's network card is the
// interface tap0. The raw images in disks appear when the computer loads virtio_blk.
//
// While the computer is busy, its clock counts instructions. The timeouts of its programs therefore
// do not depend on the load here.
func (l *lab) bootAttachingHost(name string, disks ...string) *host {
	dir := l.t.TempDir()
	check(l.t, l.inCopy(name, dir, "serialshell.sh", "attachinghost.sh", "image.sh").Run())
	cmd := exec.CommandContext(l.ctx, "qemu-system-x86_64", "-accel", "tcg", "-icount", "shift=1", "-nodefaults", "-display", "none", "-no-reboot",
		"-m", "1024", "-cpu", "qemu64,+rdrand", "-serial", "file:"+dir+"/console", "-serial", "stdio",
		"-drive", "if=none,id=root,format=raw,cache=unsafe,file="+dir+"/disk", "-device", "nvme,drive=root,serial=root",
		"-netdev", "tap,id=link,ifname=tap0,script=no,downscript=no", "-device", "virtio-net-pci,netdev=link,romfile=",
		"-kernel", l.base+"/vmlinuz", "-append", kernelArguments+" net.ifnames=0")
	for _, disk := range disks {
		cmd.Args = append(cmd.Args, "-drive", "if=virtio,format=raw,file="+disk)
	}

	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	return l.startEmulator(name, dir, cmd)
}

// startEmulator starts a QEMU that has the serialShell on its standard input and output, and the
// console in dir.
func (l *lab) startEmulator(name, dir string, cmd *exec.Cmd) *host {
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	check(l.t, err)
	out, err := cmd.StdoutPipe()
	check(l.t, err)
	check(l.t, cmd.Start())

	h := &host{
		lab:    l,
		name:   name,
		pid:    strconv.Itoa(cmd.Process.Pid),
		serial: &serialShell{in: in, out: bufio.NewReader(out)},
	}

	l.t.Cleanup(func() {
		if l.t.Failed() {
			console, _ := os.ReadFile(filepath.Join(dir, "console"))
			journal, _ := h.try("journalctl -o cat -n 40; dmesg | grep DENIED")
			l.t.Logf("console and journal of %s:\n%s\n%s", name, console, journal)
		}
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		l.t.Logf("%s has used %v of processor time", name, cmd.ProcessState.UserTime()+cmd.ProcessState.SystemTime())
	})
	return h
}

// awaitSlowly is like await, for an emulated host, where each attempt takes seconds from the work
// that it waits for.
func (h *host) awaitSlowly(script string) {
	h.t.Helper()
	h.run("until " + script + "; do ((SECONDS < 300)); sleep 10; done")
}
