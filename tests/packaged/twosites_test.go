package packaged

import (
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/guest"
	"github.com/weirstor/weir/tests/guide"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// The addresses on the page.
const (
	gatewayAddress = "10.1.0.2"
	standbyAddress = "10.2.0.2"
	hostAddress    = "10.1.0.5"
)

// twoSites is the state of TestTwoSites. The volume web is attached over iSCSI with dm-multipath,
// and db over NBD.
type twoSites struct {
	*lab
	page                  *guide.Reader
	standby, source, host *host
	web, db               *writer
}

// TestTwoSites runs the commands of two-sites.md on two fresh Debian systems without libvirt. A
// third one, with a kernel of its own, attaches the volumes by running the printed steps, and
// writes to them throughout. The test gives that host no setting of its own.
//
//weir:extra
//weir:no-race
func TestTwoSites(t *testing.T) {
	testenv.Need(t, "qemu-system-x86_64", "mke2fs", "losetup")

	s := &twoSites{lab: newLabOn(t, guest.PlainRoot, 40*time.Minute)}
	s.during("following the page", func() {
		s.start()
		s.protectFirstVolume()
		s.adoptDisk()
		s.addVolumeOverNBD()
		s.restartServices()
		s.grow()
		s.failOver()
		s.returnHomeGateway()
		s.failBack()
	})
}

// start boots the three computers, and connects them to a bridge in the emulator's network
// namespace.
func (s *twoSites) start() {
	s.host = s.bootAttachingHost("host")
	s.standby = s.startHost("p1")
	s.source = s.startHost("gw1")
	s.host.run("modprobe -a virtio_pci virtio_net; systemctl is-active systemd-udevd multipathd")
	s.onBridge("ip link add br0 up type bridge; ip link set tap0 up master br0")

	for _, h := range []*host{s.standby, s.source} {
		s.onBridge(fmt.Sprintf("ip link add %s up master br0 type veth peer eth0 netns %s", h.name, h.pid))
	}

	s.standby.setAddress(standbyAddress)
	s.source.setAddress(gatewayAddress)
	s.host.setAddress(hostAddress)

	s.page = guide.Follow(s.t, s.ctx, s.binary, "two-sites.md")
	s.page.Through("p1", s.standby.enter)
	s.page.Through("gw1", s.source.enter)

	s.page.In("host", func(text string) (string, int, error) {
		out, err := s.host.try(text)
		if err != nil {
			return out, 1, err
		}
		return out, 0, nil
	})

	s.page.Replace("20G", "64M")
	s.page.Replace("10G", "32M")
}

func (s *twoSites) onBridge(script string) {
	s.t.Helper()
	_, err := harness.Run(s.ctx, "nsenter", "--target", s.host.pid, "--net", "sh", "-ec", script)
	check(s.t, err)
}

// next runs the next command of the page.
func (s *twoSites) next(words string) printed {
	s.t.Helper()
	return printedBy(s.page.Run(words))
}

func (s *twoSites) protectFirstVolume() {
	token := joinToken.FindString(s.page.Run("setup standby"))
	s.page.Replace("TOKEN", "'> "+token[:70]+"\n> "+token[70:]+"'") // as a reply to a mail quotes it
	s.next("setup source")
	s.host.paste(s.next("create web"), "To save the secret")
	s.host.attachAsPrinted(s.next("attach web"))
	s.expectOnlyPath(gatewayAddress)
	s.host.run("echo first >/mnt/web/note; sync")
	s.next("wait web")
	s.next("verify web")
	s.web = s.host.startWriter("web")
}

// expectOnlyPath checks that web is mounted from a multipath device, and that the host knows it at
// one gateway only.
func (s *twoSites) expectOnlyPath(address string) {
	s.t.Helper()
	s.host.run("findmnt -no SOURCE /mnt/web", "/dev/mapper/")
	for _, list := range []string{"session", "node"} {
		if out := s.host.run("iscsiadm -m "+list, address); strings.Count(out, "\n") != 1 {
			s.t.Fatalf("the host must have exactly one iSCSI %s", list)
		}
	}
}

// adoptDisk gives the gateway a block device with the owner and mode that udev gives to a LUN.
func (s *twoSites) adoptDisk() {
	content, image := make([]byte, 4<<20), filepath.Join(s.t.TempDir(), "lun")
	rand.Read(content)
	check(s.t, os.WriteFile(image, content, 0o600))
	out, err := harness.Run(s.ctx, "losetup", "--find", "--show", image)
	check(s.t, err)
	device := strings.TrimSpace(out)
	holder, err := os.Open(device)
	check(s.t, exec.Command("losetup", "--detach", device).Run()) // which takes effect at the last close, also if the test is killed
	check(s.t, err)
	s.t.Cleanup(func() { _ = holder.Close() })

	number, err := os.ReadFile("/sys/block/" + filepath.Base(device) + "/dev")
	check(s.t, err)
	major, minor, _ := strings.Cut(strings.TrimSpace(string(number)), ":")
	s.source.run(fmt.Sprintf("mkdir /dev/vg0; mknod -m 660 /dev/vg0/archive b %s %s; chgrp disk /dev/vg0/archive", major, minor))

	s.next("--adopt")
	s.source.run("weir wait archive")
	s.standby.run("sha256sum /srv/standby/archive-*.img", fmt.Sprintf("%x", sha256.Sum256(content)))
}

func (s *twoSites) addVolumeOverNBD() {
	s.next("setup standby --nbd")
	s.host.attachAsPrinted(s.next("create db"))
	s.db = s.host.startWriter("db")
}

func (s *twoSites) awaitWrites() (web, db int) {
	s.t.Helper()
	return s.web.awaitWrites(), s.db.awaitWrites()
}

// restartServices restarts the host's units first, because only the gateway's restart shows whether
// they still watch their devices.
func (s *twoSites) restartServices() {
	s.host.run("systemctl restart weir-attach@db iscsid multipathd")
	s.awaitWrites()
	s.source.run("systemctl stop weir-gateway")
	// Once the only path has failed, dm-multipath's defaults would fail the requests.
	s.host.run("until dmsetup status --target multipath | grep ' F '; do sleep 2; done")
	s.source.run("systemctl start weir-gateway")
	s.awaitWrites()
}

func (s *twoSites) grow() {
	s.next("resize web")
	s.next("--rescan")
	s.next("multipathd resize")
	s.next("resize2fs")
	s.source.run("weir volume resize db +32M")
	s.host.run(`disk=$(findmnt -no SOURCE /mnt/db); until [ $(blockdev --getsize64 $disk) = $((96 << 20)) ]; do sleep 1; done; resize2fs $disk`)
	s.expectGrown()
	s.awaitWrites()
	s.host.run("! dmesg | grep -E 'EXT4-fs (error|warning)|Buffer I/O error|I/O error, dev (dm-|nbd)'")
}

func (s *twoSites) expectGrown() {
	s.t.Helper()
	for _, volume := range []string{"web", "db"} {
		if size := s.host.number("df -m --output=size /mnt/" + volume + " | tail -n 1"); size <= 64 {
			s.t.Errorf("the file system of %s has only %d MiB", volume, size)
		}
	}
}

// failOver cuts the source site off while the host writes. The host must find every write that had
// been replicated.
func (s *twoSites) failOver() {
	sentWeb, sentDB := s.awaitWrites()
	s.source.run("weir wait web")
	s.onBridge("ip link set gw1 nomaster")
	s.source.run("systemctl kill --signal KILL weir-gateway; systemctl stop weir-gateway")
	s.standby.await("weir status | grep unreachable")
	lastWeb, lastDB := s.web.abandon(), s.db.abandon()

	s.next("failover")
	steps := s.next("--replace")
	s.web.removeAttachment(steps.below(withMultipath))
	s.db.removeAttachment(steps.below(overNBD))
	s.attach(steps)
	s.expectOnlyPath(standbyAddress)
	s.host.expectHistory("web", sentWeb, lastWeb+1) // a write may have arrived without its acknowledgement
	s.host.expectHistory("db", sentDB, lastDB+1)
	s.host.run("echo standby >/mnt/web/note; echo standby >/mnt/db/note")
	s.web, s.db = s.host.startWriter("web"), s.host.startWriter("db")
}

// attach attaches and mounts both volumes, which have file systems.
func (s *twoSites) attach(steps printed) {
	s.t.Helper()
	s.host.attachAsPrinted(steps.below(withMultipath))
	s.host.attachAsPrinted(steps.below(overNBD))
}

// returnHomeGateway starts the outdated gateway where the host can reach it. The writers would
// notice a read of its data.
func (s *twoSites) returnHomeGateway() {
	s.onBridge("ip link set gw1 master br0")
	s.source.run("systemctl start weir-gateway")
	s.source.await("weir group show web | grep -i 'failed over'")
	s.awaitWrites()
	s.expectOnlyPath(standbyAddress)
	s.host.run("! ss -Htn state established dst " + gatewayAddress + " | grep .")
}

func (s *twoSites) failBack() {
	s.next("forget web")
	s.next("forget db")
	s.next("--hold")
	s.next("--yes")
	steps := s.next("--detach")
	s.awaitWrites()
	lastWeb, lastDB := s.web.stop(), s.db.stop()
	s.host.paste(steps, "Linux over iSCSI", toDetach)
	s.host.paste(steps, overNBD, toDetach)
	s.next("failback web")

	s.attach(s.next("attach web db"))
	s.expectOnlyPath(gatewayAddress)
	s.host.expectHistory("web", lastWeb, lastWeb)
	s.host.expectHistory("db", lastDB, lastDB)
	s.host.run("cat /mnt/web/note /mnt/db/note", "standby\nstandby\n")
	s.expectGrown()
	s.host.run("echo home >/mnt/web/note; umount /mnt/web /mnt/db")
	s.source.run("weir wait web; weir verify web; weir verify db", "on 1 disk")
}
