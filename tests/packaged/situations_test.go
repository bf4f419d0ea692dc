package packaged

import (
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/guest"
	"github.com/weirstor/weir/tests/testenv"
)

var (
	situationFlag = flag.String("situations", "^remote$", "regular expression for the rows of TestHostSituations")
	protocolFlag  = flag.String("protocols", "", "regular expression for the protocols in TestHostSituations")
)

// situation is a row of TestHostSituations. It begins with all volumes mounted, unless the host is
// off, and it may leave the host off.
type situation struct {
	name       string
	ownGateway bool // the host runs the gateway
	run        func(*attachedHost)
}

// The order lets the boot that one row needs follow the power-off of the row before.
var situations = []situation{
	{"resize", false, resizeWhileFlushesWait},
	{"several", false, shareStepsBetweenVolumes},
	{"remote", false, powerOffWithRemoteGateway},
	{"points", false, restartWithClone},
	{"away", false, powerOffWithoutGateway},
	{"late", false, bootBeforeGateway},
	{"detach", false, detachWhileMountedElsewhere},
	{"local", true, powerOffWithOwnGateway},
}

// TestHostSituations runs the table of situations on an emulated Debian 13 that has followed the
// printed steps. The host has a volume for each protocol, so each row covers all of them with the
// same boots. By default, only one row runs; make test-vm runs all.
//
//weir:extra
//weir:no-race
func TestHostSituations(t *testing.T) {
	testenv.Need(t, "qemu-system-x86_64", "mke2fs")

	for name, ownGateway := range map[string]bool{"remote": false, "local": true} {
		rows := slices.DeleteFunc(slices.Clone(situations), func(s situation) bool {
			return s.ownGateway != ownGateway || !regexp.MustCompile(*situationFlag).MatchString(s.name)
		})
		if len(rows) > 0 {
			t.Run(name, func(t *testing.T) { runSituations(t, rows) })
		}
	}
}

// runSituations runs rows that have their gateway in the same place.
func runSituations(t *testing.T, rows []situation) {
	a := &attachedHost{lab: newLabOn(t, guest.AttachingRoot, time.Duration(15+15*len(rows))*time.Minute)}
	a.protocols = slices.DeleteFunc(slices.Clone(protocols), func(p protocol) bool {
		return !regexp.MustCompile(*protocolFlag).MatchString(p.name)
	})

	a.during("attaching the volumes", func() {
		if rows[0].ownGateway {
			a.powerOn()
			a.startOwnGateway()
		} else {
			a.startSites()
			a.powerOn()
		}

		for _, p := range a.protocols {
			a.attach(p.name, p)
		}
	})

	for _, row := range rows {
		testenv.Progress(t, "situation %s", row.name)
		a.during("in situation "+row.name, func() { row.run(a) })
	}
}

// shareStepsBetweenVolumes attaches, replaces and detaches two volumes with one recipe each time.
// The host removes its multipath maps with the steps for plain iSCSI, which Weir prints by default.
func shareStepsBetweenVolumes(a *attachedHost) {
	a.awaitMounts()
	for _, p := range a.protocols {
		one, two := p.name+"-one", p.name+"-two"
		both := one + " " + two
		forBoth := func(command string) string { return "for v in " + both + "; do " + command + "; done" }
		a.gateway.run(forBoth("weir volume create $v 16M --protect --nbd --host " + hostAddress + " --group " + a.group()))

		usual := p
		if p.kind == "multipath" {
			usual.kind = "linux-iscsi"
		}

		a.attach(both, p)
		a.host.run(forBoth("findmnt -no SOURCE /mnt/$v | grep ^" + p.source + "; echo $v >/mnt/$v/name; sync -f /mnt/$v"))

		a.host.paste(a.steps(both+" --replace", usual), toRemove)
		a.host.run(forBoth("if mountpoint -q /mnt/$v || ls /dev/disk/by-path | grep $v; then exit 1; fi"))
		a.host.attachAsPrinted(a.steps(both+" --replace", p))
		a.host.run(forBoth(`grep -x $v /mnt/$v/name; test "$(grep -c " /mnt/$v " /etc/fstab)" = 1`))

		a.host.runPrinted(a.detachCommands(both, usual))
		a.host.run(forBoth("if grep ^/.*/mnt/$v /etc/fstab /proc/mounts; then exit 1; fi"))
		if maps := a.host.number("dmsetup ls --target multipath | grep -c mpath || true"); maps > 1 {
			a.t.Errorf("%s: the host still has %d multipath maps", p.name, maps)
		}
	}
}

func powerOffWithRemoteGateway(a *attachedHost) {
	a.awaitMounts()
	a.host.run(a.forEach("systemctl start contained@%[1]s; until [ -e /run/contained-%[1]s ]; do sleep 1; done"))
	a.powerOffBusy("remote", func() {})
	a.expectSaved("remote")
	a.gateway.run(a.forEach(`weir snapshot export %[1]s@remote-%[1]s /root/image
		debugfs -R "cat /contained" /root/image 2>/dev/null | grep -x remote; rm /root/image`))
}

// powerOffWithOwnGateway has no gateway to ask while the host is off. The kernel would report a
// file system that was not unmounted.
func powerOffWithOwnGateway(a *attachedHost) {
	a.awaitMounts()
	a.powerOffBusy("local", func() {})

	a.awaitMounts()
	a.host.run(a.forEach("grep -x local /mnt/%[1]s/busy; grep -x local /mnt/%[1]s/dependent"))
	a.host.run("if dmesg | grep -E 'EXT4-fs.*recover'; then exit 1; fi")
}

// powerOffWithoutGateway cuts the link, so that not even a refusal reaches the host. The shutdown
// must end, log the loss, and leave the synced data intact.
func powerOffWithoutGateway(a *attachedHost) {
	a.awaitMounts()
	a.host.run(a.forEach("echo synced >/mnt/%[1]s/earlier; sync /mnt/%[1]s/earlier /mnt/%[1]s"))
	log := a.powerOffBusy("away", func() { a.onBridge("ip link set tap0 nomaster") })
	a.onBridge("ip link set tap0 master eth0")

	for _, p := range a.protocols {
		report := map[string]string{
			"nbd":       `is not written.* export=nbd `,
			"iscsi":     `I/O error, dev sd\w+, sector \d+ op 0x1:\(WRITE\)`,
			"multipath": `I/O error, dev dm-\d+, sector \d+ op 0x1:\(WRITE\)`,
		}[p.name]
		if !regexp.MustCompile(report).MatchString(log) {
			a.t.Errorf("%s: the log has no line that matches %s", p.name, report)
		}
	}

	a.gateway.run(a.forEach(`weir snapshot create %[1]s@away-%[1]s; weir snapshot export %[1]s@away-%[1]s /root/image
		e2fsck -p /root/image; debugfs -R "cat /earlier" /root/image | grep -x synced; rm /root/image`))
}

// bootBeforeGateway starts the gateway after open-iscsi's own unit has given up. That unit then
// does nothing at the shutdown either, so the row ends with a power-off.
func bootBeforeGateway(a *attachedHost) {
	if a.host != nil {
		a.powerOff()
	}
	a.gateway.run("systemctl stop weir-gateway")
	a.powerOn()

	// The boot must finish without the gateway, so that users can log in.
	a.host.run(`until systemctl -q is-active multi-user.target; do sleep 5; done; systemctl is-active systemd-user-sessions
		until (($(cut -d . -f 1 /proc/uptime) > 200)); do sleep 5; done`)
	a.gateway.run("systemctl start weir-gateway")
	a.awaitMounts()

	a.powerOffBusy("late", func() {})
	a.expectSaved("late")
}

// resizeWhileFlushesWait keeps the node away until an NBD request has timed out on all four
// connections, and each host has tried to follow the resize.
func resizeWhileFlushesWait(a *attachedHost) {
	a.awaitMounts()
	a.weir("group mode sync " + a.group())
	a.node.run("systemctl stop weir-provider")
	a.host.run(a.forEach("(echo waited >/mnt/%[1]s/flushed && sync /mnt/%[1]s/flushed && touch /run/flushed-%[1]s) >/dev/null 2>&1 &") + "sleep 5")
	a.gateway.run(a.forEach("weir volume resize %[1]s 64M"))

	// These are the commands of two-sites.md. Resizing a map waits for its requests.
	a.host.run(`(iscsiadm -m session --rescan || true
		if disk=$(findmnt -no SOURCE /mnt/multipath); then multipathd resize map "${disk##*/}" || true; fi
		touch /run/rescanned) >/run/rescan.log 2>&1 &
		sleep 150`)
	a.host.run(a.forEach("test ! -e /run/flushed-%[1]s"))

	a.node.run("systemctl start weir-provider")
	a.host.run(a.forEach("until [ -e /run/flushed-%[1]s ]; do sleep 2; done") + "until [ -e /run/rescanned ]; do sleep 2; done; cat /run/rescan.log")
	a.host.run(a.forEach(`disk=$(findmnt -no SOURCE /mnt/%[1]s)
		until [ $(blockdev --getsize64 $disk) = $((64 << 20)) ]; do sleep 2; done; resize2fs $disk`))
	a.host.run("if dmesg | grep -E 'EXT4-fs (error|warning)|Buffer I/O error|I/O error, dev (dm-|nbd)'; then exit 1; fi")
	a.weir("group mode async " + a.group())
}

// restartWithClone mounts a read-only point of each mounted volume, and restarts the host while a
// writable clone of each is mounted.
func restartWithClone(a *attachedHost) {
	a.awaitMounts()
	a.host.run(a.forEach("echo old >/mnt/%[1]s/state; sync /mnt/%[1]s/state /mnt/%[1]s")) // the file is only in the journal
	a.weir("snapshot create " + a.group() + "@before")
	a.weir("snapshot serve " + a.group() + "@before --all-volumes --writable --name rescue")
	a.host.run(a.forEach("echo live >/mnt/%[1]s/state"))

	for _, p := range a.protocols {
		a.attach(p.name+"@before", p)
		a.host.run(fmt.Sprintf("grep -x old /mnt/%s@before/state", p.name))
		a.host.runPrinted(a.detachCommands(p.name+"@before", p))

		a.attach(p.name+"@rescue", p)
		a.host.run(fmt.Sprintf("grep -x old /mnt/%[1]s@rescue/state; echo clone >/mnt/%[1]s@rescue/state", p.name))
	}

	a.powerOff()
	a.awaitMounts()
	a.host.run(a.forEach("grep -x live /mnt/%[1]s/state"))

	// Which of two equal file systems wins is a race, so the clone must not be there at all.
	if sessions := a.gateway.run("weir session list"); strings.Contains(sessions, "@") {
		a.t.Error("the host has attached a point or a clone at its boot")
	}
}

// detachWhileMountedElsewhere runs the printed steps that detach a volume, first while it has
// another mount point than the printed one. They must then change nothing.
func detachWhileMountedElsewhere(a *attachedHost) {
	a.awaitMounts()
	a.host.run(a.forEach("umount /mnt/%[1]s; mkdir -p /srv/%[1]s; mount $(grep ' /mnt/%[1]s ' /etc/fstab | cut -d ' ' -f 1) /srv/%[1]s"))

	for _, p := range a.protocols {
		detach := a.detachCommands(p.name, p)

		a.host.run(fmt.Sprintf("echo cached >/srv/%s/unsynced; cp /etc/fstab /run/fstab", p.name))
		out, err := a.host.try("set +o pipefail\n" + strings.Join(detach, "\n"))
		if err == nil {
			a.t.Fatalf("%s: the steps have detached a mounted volume:\n%s", p.name, out)
		}
		a.host.run(fmt.Sprintf("cmp /etc/fstab /run/fstab; sync /srv/%[1]s/unsynced; umount /srv/%[1]s", p.name))

		a.host.runPrinted(detach)
		a.host.run(fmt.Sprintf("if grep '^/.* /mnt/%s ' /etc/fstab; then exit 1; fi", p.name))
	}

	a.gateway.run(a.forEach(`weir snapshot create %[1]s@detached-%[1]s; weir snapshot export %[1]s@detached-%[1]s /root/image
		debugfs -R "cat /unsynced" /root/image | grep -x cached; rm /root/image`))
}
