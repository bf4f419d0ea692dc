package packaged

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/weirstor/weir/tests/guest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// protocol is a way in which a Linux host attaches a volume. The volume has the protocol's name.
type protocol struct {
	name   string
	kind   string // the value of --for
	source string // the start of the mounted device's path
}

var protocols = []protocol{
	{"nbd", "linux-nbd", "/dev/nbd"},
	{"iscsi", "linux-iscsi", "/dev/sd"},
	{"multipath", "multipath", "/dev/mapper/mpath"},
}

// attachedHost is an emulated Debian 13 that mounts one volume over each protocol, and that can be
// powered off and booted again.
type attachedHost struct {
	*lab
	protocols []protocol
	dir       string // has the disk and the console
	host      *host  // nil while the power is off

	gateway, node *host // containers; nil if the host runs its own gateway
}

// startSites sets up a gateway and a node in containers. The gateway's eth0 is a bridge, which
// also has the host's link.
func (a *attachedHost) startSites() {
	a.node = a.startHost("p1")
	a.gateway = a.startHost("gw1")
	a.onBridge("ip link add eth0 type bridge; ip tuntap add tap0 mode tap; ip link set tap0 up master eth0")
	a.onBridge("ip link add p1 up master eth0 type veth peer eth0 netns " + a.node.pid)
	a.node.setAddress(standbyAddress)
	a.gateway.setAddress(gatewayAddress)

	token := joinToken.FindString(a.node.run("weir setup standby --nbd"))
	a.gateway.run("weir setup source " + token)

	for i, p := range a.protocols {
		create := "weir volume create " + p.name + " 32M --protect --nbd --host " + hostAddress
		if i > 0 {
			create += " --group " + a.group()
		}
		a.gateway.run(create + " >/dev/null")
	}
}

// startOwnGateway starts a gateway and its node on the host.
func (a *attachedHost) startOwnGateway() {
	a.host.run(`printf 'nbd: 127.0.0.1:10809\niscsi: 127.0.0.1:3260\n' >/etc/weir/up.yaml; systemctl enable --now weir-up`)
	for _, p := range a.protocols {
		a.host.run("weir volume create " + p.name + " 32M >/dev/null")
	}
}

func (a *attachedHost) group() string { return a.protocols[0].name }

func (a *attachedHost) onBridge(script string) {
	a.t.Helper()
	_, err := harness.Run(a.ctx, "nsenter", "--target", a.gateway.pid, "--net", "sh", "-ec", script)
	check(a.t, err)
}

// powerOn starts the host unless it runs, and does not wait for it. As in bootAttachingHost, the
// host's clock counts instructions while it is busy.
func (a *attachedHost) powerOn() {
	if a.host != nil {
		return
	}

	if a.dir == "" {
		a.dir = a.t.TempDir()
		check(a.t, a.inCopy("host", a.dir, "serialshell.sh", "attachinghost.sh", "restartinghost.sh", "image.sh").Run())
	}

	args := []string{
		"qemu-system-x86_64", "-accel", "tcg", "-icount", "shift=1", "-nodefaults", "-display", "none", "-no-reboot",
		"-m", "1536", "-cpu", "qemu64,+rdrand" + guest.WithoutCX16, "-serial", "file:" + a.dir + "/console", "-serial", "stdio",
		"-drive", "if=none,id=root,format=raw,cache=unsafe,file=" + a.dir + "/disk", "-device", "nvme,drive=root,serial=root",
		"-netdev", "tap,id=link,ifname=tap0,script=no,downscript=no", "-device", "virtio-net-pci,netdev=link,romfile=",
		"-kernel", a.base + "/vmlinuz", "-append", kernelArguments + " net.ifnames=0 systemd.unit=multi-user.target",
	}

	attributes := &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if a.gateway == nil {
		attributes.Cloneflags = syscall.CLONE_NEWNET
	} else {
		args = slices.Concat([]string{"nsenter", "--target", a.gateway.pid, "--net"}, args)
	}

	cmd := exec.CommandContext(a.ctx, args[0], args[1:]...)
	cmd.SysProcAttr = attributes
	a.host = a.startEmulator("host", a.dir, cmd)
}

// powerOff shuts the host down, waits until it has switched itself off, and returns its log.
func (a *attachedHost) powerOff() string {
	a.t.Helper()
	_, _ = a.host.try("systemctl poweroff") // the shell may end before it answers
	_, _ = a.host.serial.out.ReadString(0)  // returns when the emulator has ended
	a.host = nil
	check(a.t, a.ctx.Err())

	console, err := os.ReadFile(filepath.Join(a.dir, "console"))
	check(a.t, err)
	if !strings.Contains(string(console), "reboot: Power down") {
		a.t.Fatal("the host has ended without a power-off")
	}

	testenv.Progress(a.t, "the host is off")
	return string(console)
}

// weir runs a command at the gateway.
func (a *attachedHost) weir(arguments string) {
	a.t.Helper()
	a.gatewayHost().run("weir " + arguments)
}

func (a *attachedHost) gatewayHost() *host {
	if a.gateway == nil {
		return a.host
	}
	return a.gateway
}

// steps returns what weir volume attach prints for a protocol.
func (a *attachedHost) steps(arguments string, p protocol) printed {
	a.t.Helper()
	out, err := a.gatewayHost().try("weir volume attach --for " + p.kind + " " + arguments)
	check(a.t, err)
	return printedBy(out)
}

// attach runs the printed steps that attach and mount some exports.
func (a *attachedHost) attach(exports string, p protocol) {
	a.t.Helper()
	a.host.run("printf '# a last line without its end' >>/etc/fstab")
	a.host.attachAsPrinted(a.steps(exports, p))
}

// detachCommands returns the printed commands that detach some exports.
func (a *attachedHost) detachCommands(exports string, p protocol) []string {
	a.t.Helper()
	return a.host.commandsOf(a.steps(exports+" --detach", p), toDetach)
}

// forEach returns a script that has one line for each volume. %[1]s stands for the volume's name.
func (a *attachedHost) forEach(format string) string {
	var script strings.Builder
	for _, p := range a.protocols {
		fmt.Fprintf(&script, format+"\n", p.name)
	}
	return script.String()
}

// awaitMounts boots the host if necessary, and waits until it has mounted all volumes by itself.
func (a *attachedHost) awaitMounts() {
	a.t.Helper()
	a.powerOn()
	a.host.run(a.forEach("until mountpoint -q /mnt/%[1]s; do sleep 5; done"))
	for _, p := range a.protocols {
		a.host.run("findmnt -no SOURCE /mnt/"+p.name, p.source)
	}
}

// powerOffBusy powers the host off while programs use each volume. They save the words as they
// stop.
func (a *attachedHost) powerOffBusy(words string, before func()) (log string) {
	a.t.Helper()
	a.host.run("echo " + words + " >/run/words; systemctl start " + strings.ReplaceAll(a.forEach("busy@%[1]s dependent@%[1]s"), "\n", " "))
	before()
	return a.powerOff()
}

// expectSaved checks in exported points, without any host, that each file system was unmounted and
// has the words. The gateway must have seen every logout.
func (a *attachedHost) expectSaved(words string) {
	a.t.Helper()
	for _, p := range a.protocols {
		a.gateway.run(fmt.Sprintf(`weir snapshot create %[1]s@%[2]s-%[1]s; weir snapshot export %[1]s@%[2]s-%[1]s /root/image
			if dumpe2fs -h /root/image 2>&1 | grep needs_recovery; then exit 1; fi
			for file in busy dependent; do debugfs -R "cat /$file" /root/image 2>/dev/null | grep -x %[2]s; done
			rm /root/image`, p.name, words))
	}

	for _, list := range []string{"session list", "session list --disconnected"} {
		if out := a.gateway.run("weir " + list); strings.Contains(out, hostAddress) {
			a.t.Error("the host has not logged out")
		}
	}
}
