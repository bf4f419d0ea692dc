package packaged

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/guest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// oldDisks lists the images of the site at gw1.
const oldDisks = "/srv/web.img /srv/app.qcow2 /srv/template.raw /srv/server.raw"

// wholeSite is the state of TestWholeSiteMoves.
type wholeSite struct{ *siteMove }

// TestWholeSiteMoves takes the running VM app, the stopped VM template, the server db and the volume
// web from the estimate to a restore in the other direction. From the move to the protection back,
// it runs only the five commands of moving.md, and kills a daemon during each of them.
//
//weir:full-only
func TestWholeSiteMoves(t *testing.T) {
	testenv.Need(t, guest.DiskTools...)
	testenv.Need(t, "qemu-io")

	s := wholeSite{&siteMove{lab: newLab(t), random: testenv.Rand(t)}}
	check(t, os.WriteFile(filepath.Join(s.share, "guest.raw"), countingGuest(), 0o600))
	s.during("moving the site", func() {
		s.startSites()
		s.createVMs()
		s.protect()
		s.rehearse()
		s.move()
		s.protectBack()
		s.restore()
	})
}

func (s wholeSite) createVMs() {
	s.gw1.run(`umask 077; cd /srv
		for name in app template; do { head -c 1M /mnt/guest.raw; head -c 7M /dev/urandom; } >$name.raw; done
		qemu-img convert -O qcow2 app.raw app.qcow2; rm app.raw
		for image in app.qcow2 template.raw; do
			virsh define /dev/stdin <<<"<domain type='qemu'><name>${image%.*}</name><memory unit='MiB'>64</memory>
				<os><type machine='pc'>hvm</type></os><features><acpi/></features><devices>
				<disk type='file'><driver type='${image#*.}'/><source file='/srv/$image'/><target dev='vda'/></disk></devices></domain>"
		done
		virsh 'autostart app; start app'`)
	s.gw1.expectCounters(1, 0)
}

// expectCounters waits until the guest of app has read these counters from its disk.
func (h *host) expectCounters(boots, shutdowns int) {
	h.t.Helper()
	h.await(fmt.Sprintf("virsh qemu-monitor-command app --hmp 'xp /2bx 0x8000' | grep ': 0x%02x 0x%02x'", shutdowns, boots))
}

func (s wholeSite) protect() {
	s.gw1.run("weir plan app template /srv/web.img --link 100mbit", "FIRST COPY")
	token := joinToken.FindString(s.p1.run("weir setup standby"))
	s.gw1.run("weir setup source --console " + token)

	s.buildServer(s.gw1.run("weir protect enroll db --gateway 10.0.2.2:8480"))
	s.bootServer()
	s.gw1.run("weir protect vm app template", "machine app", "machine template")
	web := s.gw1.run("weir volume create web --adopt /srv/web.img --protect")
	s.secret = chapSecret.FindStringSubmatch(web)[1]

	s.killNext(daemon{s.gw1, "gateway"}, daemon{s.p1, "provider"})
	s.gw1.run("weir wait web")
	s.gw1.awaitSlowly("weir protect list | grep -cE '(protected|shut off) .* ready' | grep -x 3")
	s.target = targetName.FindString(s.gw1.follow(web, "weir volume attach"))
	check(s.t, s.qemu(gatewayAddress, s.target, "write -P 1 0 64k"))
}

// serverScript notes each boot in /history. Weir's program is on a read-only disk, which the agent
// does not copy, so only the original has it.
const serverScript = `if ! mount -r -t ext4 /dev/vdb /mnt; then echo copy >>/history; sync; exit; fi
echo original >>/history
ip address add 10.0.2.15/24 dev eth0
mount -t bpf bpf /sys/fs/bpf
PATH=$PATH:/mnt
[ -e /etc/weir-protect.json ] || %s
sync
weir protect server --run`

// buildServer gives gw1 the disks of a Linux server that runs the printed command at its first boot.
func (s wholeSite) buildServer(enrolled string) {
	_, command, _ := strings.Cut(enrolled, "  echo ")
	command, _, _ = strings.Cut("echo "+strings.Replace(command, "sudo ", "", 1), "\n")

	srv, program := "/proc/"+s.gw1.pid+"/root/srv/", s.t.TempDir()
	check(s.t, guest.Disk{Script: fmt.Sprintf(serverScript, command)}.Build(s.ctx, s.cache, srv+"server.raw"))
	_, err := harness.Run(s.ctx, "sh", "-ec", `cp "$0" "$1/weir"; mke2fs -q -t ext4 -d "$1" "$2" 512M`, s.binary, program, srv+"program.img")
	check(s.t, err)
}

// bootServer emulates the server without libvirt. Its network ends at the loopback interface of gw1.
func (s wholeSite) bootServer() {
	s.gw1.run(`systemd-run --unit server --collect -p StandardOutput=journal qemu-system-x86_64 -nodefaults -display none -m 512 \
		-serial stdio -uuid 00000000-0000-4000-8000-000000000135 -nic user,model=virtio-net-pci \
		-drive if=virtio,format=raw,file=/srv/server.raw -drive if=virtio,format=raw,readonly=on,file=/srv/program.img`)
}

func (s wholeSite) awaitServerOff() { s.gw1.await("! systemctl is-active server") }

// rebootOldHost ends and starts the VMs and the services of gw1. libvirt then starts the VMs that
// have autostart, as it does once after each boot.
func (s wholeSite) rebootOldHost() {
	s.gw1.run(`systemctl stop weir-gateway
		for name in $(virsh list --name); do virsh destroy $name; done
		systemctl stop libvirtd; rm -f /run/libvirt/qemu/autostarted; systemctl start libvirtd weir-gateway
		test -z "$(virsh list --name)$(virsh list --all --autostart --name)"`)
}

func (s wholeSite) move() {
	s.p1.fails("weir migrate cutover gw1", "gw1/app: its machine is shut down", "gw1/db: the server is frozen and powered off")
	s.gw1.expectCounters(1, 0)

	all := []daemon{{s.gw1, "gateway"}, {s.p1, "provider"}, {s.p1, "gateway"}}
	s.within = 10 * time.Second
	s.killNext(all...)
	s.p1.follow(s.page.Run("migrate cutover"), "weir volume attach")
	s.awaitServerOff()
	s.p1.expectCounters(2, 1)
	s.p1.run("virsh domstate template; virsh domstate db; ! weir recovery list | grep move", "shut off\n\nrunning")
	check(s.t, s.qemu(standbyAddress, s.target, "read -P 1 0 64k", "write -P 2 64k 64k"))

	// Nothing runs at its old place, even if it is switched on.
	s.rebootOldHost()
	s.bootServer()
	s.awaitServerOff()

	s.within = 2 * time.Second
	s.killNext(all[1:]...)
	s.page.Run("migrate finish")
	s.rebootOldHost()
	s.gw1.await("weir status --check | grep retired")
}

func (s wholeSite) protectBack() {
	checksums := s.gw1.run("cksum " + oldDisks)
	before := s.line.Back.Bytes.Load()

	s.killNext(daemon{s.gw1, "gateway"})
	s.page.Replace("TOKEN", joinToken.FindString(s.page.Run("setup standby")))
	s.killNext(daemon{s.gw1, "provider"})
	s.page.Run("setup source")
	s.killNext(daemon{s.p1, "gateway"}, daemon{s.gw1, "provider"})
	s.page.Await("status --check", 0)

	s.p1.await("weir disk list | grep -c ' clean ' | grep -x 4")
	s.gw1.run("cksum "+oldDisks, checksums)
	s.gw1.await("weir status --check")

	bytes := s.line.Back.Bytes.Load() - before
	s.t.Logf("%d bytes have crossed the line", bytes)
	if bytes > 4<<20 {
		s.t.Error("that is too much, because the old disks have nearly all data")
	}
}

// restore gets the data of each kind back from the new standby host.
func (s wholeSite) restore() {
	s.p1.run("weir snapshot create app-vda@good; weir snapshot create web@good; virsh reset app")
	s.p1.expectCounters(3, 1)
	s.p1.run("virsh reset app")
	s.p1.expectCounters(4, 1)
	check(s.t, s.qemu(standbyAddress, s.target, "write -P 3 0 128k"))

	s.killNext(daemon{s.gw1, "provider"})
	s.p1.run("weir restore app --at good --stop --start --yes")
	s.p1.expectCounters(3, 1)
	s.p1.run("weir restore web --at good --yes")
	target := targetName.FindString(s.p1.run("weir volume attach web"))
	check(s.t, s.qemu(standbyAddress, target, "read -P 1 0 64k", "read -P 2 64k 64k"))

	s.gw1.run("cmp /srv/template.raw /srv/standby/template-vda.raw")
	s.p1.await("cd; rm -f history; weir snapshot get db@latest /history --out history; xargs <history | grep -x 'original copy'")
}
