package image

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/weirstor/weir/tests/guest"
)

// appliance is a VM with the hardware that weir.ovf describes, but with a port for the guest agent,
// and with one processor. With two emulated ones, Linux distrusts the time stamp counter, and
// spends much of its time reading a slower clock.
type appliance struct {
	*site
	name  string
	mac   string
	data  string   // the file of the data disk
	disks []string // the files of further disks
	// cached puts a write cache before the data disk, so that a power cut loses the writes that
	// were not flushed.
	cached    bool
	uefi      bool
	late      time.Duration // how far the clock is behind at power-on
	decoy     string        // the file of a disk that precedes the system disk on the controller, but not in the boot order
	processes []*exec.Cmd
}

// deploy creates an appliance from the OVA in the directory built.
func (s *site) deploy(name, built string) *appliance {
	s.deployed++
	a := &appliance{site: s, name: name, mac: fmt.Sprintf("02:00:00:00:01:%02x", s.deployed)}
	a.data = a.file("data")
	s.must(os.Mkdir(a.file(""), 0o700))
	s.run("tar", "-C", a.file(""), "-xf", filepath.Join(built, "weir.ova"))
	s.run("qemu-img", "convert", a.file("weir.vmdk"), a.file("system"))
	s.run("qemu-img", "convert", a.file("data.vmdk"), a.data)
	s.must(s.network.AddTap(s.t.Context(), "tap-"+name))
	s.t.Cleanup(a.cutPower)
	return a
}

func (a *appliance) file(name string) string { return filepath.Join(a.dir, a.name, name) }

func (a *appliance) powerOn() {
	data := a.data
	if a.cached {
		socket := a.file("data.sock")
		a.must(os.RemoveAll(socket))
		a.processes = append(a.processes, a.start("nbdkit", "-f", "-U", socket, "--filter=cache", "file", a.data, "cache=writeback"))
		a.await("the data disk is served", 50*time.Millisecond, func() error {
			_, err := os.Stat(socket)
			return err
		})
		data = "nbd+unix:///?socket=" + socket
	}

	args := []string{"qemu-system-x86_64", "-accel", "tcg", "-cpu", guest.ApplianceProcessor, "-m", "2048",
		"-nodefaults", "-display", "none", "-device", "VGA", "-qmp", "unix:" + a.file("qmp") + ",server=on,wait=off", "-device", "ahci,id=sata",
		"-netdev", "tap,id=n,script=no,downscript=no,ifname=tap-" + a.name, "-device", "vmxnet3,netdev=n,romfile=,mac=" + a.mac}

	args = append(args, "-rtc", "base="+time.Now().Add(-a.late).UTC().Format("2006-01-02T15:04:05"),
		"-chardev", "socket,id=agent,server=on,wait=off,path="+a.file("agent"),
		"-device", "virtio-serial-pci", "-device", "virtserialport,chardev=agent,name=org.qemu.guest_agent.0")

	if a.uefi {
		args = append(args, "-bios", "/usr/share/ovmf/OVMF.fd")
	}

	firstPort := 0
	if a.decoy != "" {
		args = append(args, "-drive", "if=none,id=decoy,format=raw,file="+a.decoy, "-device", "ide-hd,bus=sata.0,bootindex=9,drive=decoy")
		firstPort = 1
	}

	for i, file := range append([]string{a.file("system"), data}, a.disks...) {
		args = append(args, "-drive", fmt.Sprintf("if=none,id=disk%d,format=raw,file=%s", i, file),
			"-device", fmt.Sprintf("ide-hd,bus=sata.%d,bootindex=%d,drive=disk%[2]d,serial=disk%[2]d", firstPort+i, i))
	}

	a.processes = append(a.processes, a.start(args...))
}

// dataDrive is QEMU's name of the data disk.
const dataDrive = "disk1"

func (a *appliance) cutPower() {
	for i := len(a.processes) - 1; i >= 0; i-- {
		kill(a.processes[i])
	}
	a.processes = nil
}

// qmp sends one command to QEMU, and returns its result.
func (a *appliance) qmp(request string) (json.RawMessage, error) {
	conn, err := net.Dial("unix", a.file("qmp"))
	if err != nil {
		return nil, err
	}
	defer conn.Close()

	if _, err := fmt.Fprintln(conn, `{"execute": "qmp_capabilities"}`, request); err != nil {
		return nil, err
	}

	var results []json.RawMessage
	for replies := json.NewDecoder(conn); len(results) < 2; {
		var reply struct{ Return, Error json.RawMessage }
		if err := replies.Decode(&reply); err != nil {
			return nil, err
		}
		if reply.Error != nil {
			return nil, errors.New(string(reply.Error))
		}
		if reply.Return != nil {
			results = append(results, reply.Return)
		}
	}

	return results[1], nil
}

// monitor runs a command of QEMU's human monitor, and returns its output.
func (a *appliance) monitor(line string) (out string, err error) {
	result, err := a.qmp(fmt.Sprintf(`{"execute": "human-monitor-command", "arguments": {"command-line": %q}}`, line))
	if err == nil {
		err = json.Unmarshal(result, &out)
	}
	return out, err
}

// command runs a command of the monitor that prints nothing if it succeeds.
func (a *appliance) command(line string) {
	a.t.Helper()
	if out, err := a.monitor(line); err != nil || out != "" {
		a.t.Fatalf("%s: %s %v", line, out, err)
	}
}
