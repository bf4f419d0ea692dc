package packaged

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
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

// twoSites is the state of TestTwoSites. The Linux host attaches the volume web over iSCSI with
// dm-multipath, and db over NBD. Both are in one group. QEMU is the host of the adopted volume
// archive, which has a group of its own.
type twoSites struct {
	*lab
	page                  *guide.Reader
	advice                *guide.Advice
	standby, source, host *host
	web, db               *writer

	secrets map[string]string // by volume
	archive []byte            // the content that this volume must have
}

// TestTwoSites runs the commands of two-sites.md on two fresh Debian systems without libvirt, and
// then migrates a group and brings it back. It also runs every step that those commands print as
// advice. A third system, with a kernel of its own, attaches the volumes by running the printed
// steps, and writes to them throughout. The test gives that host no setting of its own.
//
//weir:extra
//weir:no-race
func TestTwoSites(t *testing.T) {
	testenv.Need(t, "qemu-system-x86_64", "qemu-io", "mke2fs", "losetup")

	s := &twoSites{lab: newLabOn(t, guest.PlainRoot, 40*time.Minute), secrets: map[string]string{}}
	s.during("following the page", func() {
		s.start()
		s.setUpSites()
		s.protectFirstVolume()
		s.adoptDisk()
		s.addVolumeOverNBD()
		s.restartServices()
		s.grow()

		s.failOver()
		s.administerAtStandby()
		s.returnHomeGateway()
		s.failBack()

		s.migrate()
		s.returnFromMigration()
		s.undoCutover()
		s.releaseDisks()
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
	s.page.Replace("20G", "64M")
	s.page.Replace("10G", "32M")

	s.advice = guide.NewAdvice(s.t)
	s.addComputer(s.standby)
	s.addComputer(s.source, "each source host")
	s.addComputer(s.host, "the host")
	s.advice.Template("weir volume create NAME SIZE --protect")
	s.listAlternatives()
}

// listAlternatives names the steps that exclude the usual way. undoCutover and releaseDisks run
// them.
func (s *twoSites) listAlternatives() {
	s.advice.Alternative("weir group takeover *", "it undoes a cutover or a failover")
	s.advice.Alternative("weir failover gw1* --serve", "the disks can also stay unserved")
	s.advice.Alternative("weir migrate cutover gw1/*", "a cutover can also be undone")
	s.advice.Omit("weir migrate finish gw1", "it excludes the failback; TestMoveAndProtectAgain runs it")
	s.advice.Alternative("weir migrate close *", "it leaves moved data unprotected")
	s.advice.Alternative("weir group standby none *", "it leaves a group without standby disks")
	s.advice.Alternative("weir failover gw1", "it releases the disks without serving them")
	s.advice.Alternative("weir cluster revoke gw1", "it retires the gateway")
	s.advice.Transient("weir alert list", "a node advises it only while it relays a gateway's alert")
	s.advice.Transient("weir failback * --status", "the status offers it only until the failback has cleaned up")
}

// addComputer lets the advice see everything that the page or the test runs on a computer.
func (s *twoSites) addComputer(h *host, descriptions ...string) {
	h.shell = s.advice.Computer(h.name, h.execute, descriptions...)
	s.page.In(h.name, h.shell)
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

// setUpSites also opens both consoles to the network, and creates their users.
func (s *twoSites) setUpSites() {
	token := joinToken.FindString(s.page.Run("setup standby"))
	s.addConsoleUser("--service provider")
	s.addConsoleUser("--service gateway")

	s.source.run("weir setup source --dry-run " + token)
	s.page.Replace("TOKEN", token)
	s.next("setup source")
	s.addConsoleUser("--service gateway")

	s.advice.Follow("setup source --console")
	s.advice.Follow("setup standby --console")
	s.advice.Follow("on each source host")
}

func (s *twoSites) addConsoleUser(words string) {
	const password = "correct horse 7"
	s.advice.Type(password, password)
	s.advice.Follow(words)
}

var (
	chapSecret = regexp.MustCompile(`(?m)^CHAP secret +(\S+)`)
	loginStep  = regexp.MustCompile(`-T iqn\S+ -p \S+ --login`) // only it is sure to have the generation
	targetName = regexp.MustCompile(`iqn\.[\w.:-]+`)
)

// create runs the page's command that creates a volume with a secret.
func (s *twoSites) create(volume string) printed {
	out := s.page.Run("create " + volume)
	s.secrets[volume] = chapSecret.FindStringSubmatch(out)[1]
	s.advice.Follow("volume attach " + volume)
	return printedBy(out)
}

func (s *twoSites) protectFirstVolume() {
	s.host.paste(s.create("web"), "To save the secret")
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
	image := filepath.Join(s.t.TempDir(), "lun")
	s.archive = make([]byte, 4<<20)
	rand.Read(s.archive)
	check(s.t, os.WriteFile(image, s.archive, 0o600))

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

	s.create("archive")
	s.writeArchive(gatewayAddress, 1)
	s.source.run("weir wait archive")
	s.expectArchive(s.standby, "/srv/standby/archive-*.img")
}

// writeArchive fills one MiB of the volume archive with the number of that MiB. QEMU logs in with
// the volume's secret, from the network of the computer that has the address.
func (s *twoSites) writeArchive(address string, mib int) {
	s.t.Helper()
	gateway := map[string]*host{gatewayAddress: s.source, standbyAddress: s.standby}[address]
	target := targetName.FindString(loginStep.FindString(gateway.run("weir volume attach archive")))
	uri := fmt.Sprintf("iscsi://archive%%%s@%s/%s/0", s.secrets["archive"], address, target)

	write := fmt.Sprintf("write -P %[1]d %[1]dM 1M", mib)
	_, err := harness.Run(s.ctx, "nsenter", "--target", gateway.pid, "--net", "qemu-io", "-f", "raw", "-c", write, uri)
	check(s.t, err)
	copy(s.archive[mib<<20:], bytes.Repeat([]byte{byte(mib)}, 1<<20))
}

func (s *twoSites) expectArchive(h *host, path string) {
	s.t.Helper()
	h.run("sha256sum "+path, fmt.Sprintf("%x", sha256.Sum256(s.archive)))
}

func (s *twoSites) addVolumeOverNBD() {
	s.next("setup standby --nbd")
	s.advice.Follow("on each source host")

	s.host.attachAsPrinted(s.next("create db"))
	s.advice.Follow("volume attach db")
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
	s.loseSource()
	lastWeb, lastDB := s.web.abandon(), s.db.abandon()

	s.advice.Follow("--dry-run")
	s.next("failover")
	s.advice.Follow("--replace")

	steps := s.next("--replace")
	s.web.removeAttachment(steps.below(withMultipath))
	s.db.removeAttachment(steps.below(overNBD))
	s.attach(steps)
	s.expectOnlyPath(standbyAddress)
	s.host.expectHistory("web", sentWeb, lastWeb+1) // a write may have arrived without its acknowledgement
	s.host.expectHistory("db", sentDB, lastDB+1)
	s.resumeWrites("standby")
}

// loseSource returns when the node has noticed the loss, and has printed its advice.
func (s *twoSites) loseSource() {
	s.onBridge("ip link set gw1 nomaster")
	s.source.run("systemctl kill --signal KILL weir-gateway; systemctl stop weir-gateway")
	s.standby.await("weir status | grep 'if its site is lost'")
	s.standby.run("weir status")
}

// resumeWrites leaves a note on both volumes, and starts their writers.
func (s *twoSites) resumeWrites(note string) {
	s.host.run("echo " + note + " | tee /mnt/web/note >/mnt/db/note")
	s.web = s.host.startWriter("web")
	s.db = s.host.startWriter("db")
}

// administerAtStandby runs a gateway's commands on the computer that also has the node.
func (s *twoSites) administerAtStandby() {
	s.standby.run("weir session list", hostAddress, "web", "db")
	s.standby.run("weir volume list", "web", "db", "archive")
	s.standby.run("weir volume show web", "attach iSCSI")
	s.standby.run("weir wait web", "is committed")
	s.standby.run("weir verify web", "equal")
	s.standby.run("weir volume access show db", hostAddress)
	s.standby.run("weir volume resize db +8M")

	// The secret of archive is lost. The host of web still has its own, which must keep working.
	s.secrets["archive"] = "a-new-secret-123"
	for volume, secret := range s.secrets {
		s.standby.run("echo " + secret + " >" + volume + ".secret")
		s.advice.Follow("access set " + volume)
	}
	s.writeArchive(standbyAddress, 2)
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
	s.source.run("weir status")
	s.awaitWrites()
	s.expectOnlyPath(standbyAddress)
	s.host.run("! ss -Htn state established dst " + gatewayAddress + " | grep .")
}

// lastWrites has the last numbers that the host has written.
type lastWrites struct{ web, db int }

// detach stops the writers, and runs the printed steps that detach both volumes.
func (s *twoSites) detach(steps printed) lastWrites {
	s.t.Helper()
	last := lastWrites{web: s.web.stop(), db: s.db.stop()}
	s.host.paste(steps, overISCSI, toDetach)
	s.host.paste(steps, overNBD, toDetach)
	return last
}

// expectData checks that the host finds all of its writes at the gateway with the address.
func (s *twoSites) expectData(address string, last lastWrites, note string) {
	s.t.Helper()
	s.expectOnlyPath(address)
	s.host.expectHistory("web", last.web, last.web)
	s.host.expectHistory("db", last.db, last.db)
	s.host.run("cat /mnt/web/note /mnt/db/note", note+"\n"+note+"\n")
}

// failBack returns all three volumes with one command at each site. Nobody is asked about the host
// that was attached when the gateway was lost.
func (s *twoSites) failBack() {
	last := s.detach(s.next("--detach"))
	s.next("failback gw1")

	s.advice.Type("y")
	out := s.page.Run("failback gw1")
	if strings.Count(out, "[y/N]") != 1 || strings.Contains(out, "You confirm") {
		s.t.Error("the authorization must ask once, and not about the host")
	}

	s.advice.Follow("attach the volumes at home")
	s.attach(s.next("attach web db"))
	s.expectData(gatewayAddress, last, "standby")
	s.expectGrown()
	s.expectArchive(s.source, "/dev/vg0/archive")
	s.writeArchive(gatewayAddress, 3) // with the secret that was set at the standby site

	s.resumeWrites("home")
	s.source.run("weir wait web; weir verify web; weir verify db; weir verify archive", "on 1 disk")
}

// migrate moves the group of web and db to the standby site. After the first command, the printed
// advice leads the way.
func (s *twoSites) migrate() {
	s.source.run("weir migrate start web --wait")
	last := s.detach(printedBy(s.source.run("weir volume attach web db --detach")))
	s.advice.Follow("migrate cutover")
	s.source.run("weir status --check")

	s.advice.Follow("migrate cutover gw1/web")
	s.advice.Follow("--replace")
	s.advice.Follow("access show db")
	s.attach(printedBy(s.standby.run("weir volume attach web db --replace --for multipath"))) // nothing is left to remove

	s.expectData(standbyAddress, last, "home")
	s.resumeWrites("moved")
}

// returnFromMigration copies the changes home while the host writes.
func (s *twoSites) returnFromMigration() {
	s.standby.run("weir failback web --hold")
	s.advice.Type("y")
	held := s.advice.Follow("to authorize")
	s.awaitWrites()

	s.advice.Follow("--detach")
	last := s.detach(printedBy(held))
	s.advice.Follow("to move the volumes home")

	s.advice.Follow("attach the volumes at home")
	s.source.run("weir wait web; weir verify web; weir verify db", "on 1 disk")
	s.expectExported("web", last.web)
	s.expectExported("db", last.db)

	if !testing.Short() { // the host has attached at home once before
		s.attach(printedBy(s.source.run("weir volume attach web db --for multipath")))
		s.expectData(gatewayAddress, last, "moved")
		s.host.run("umount /mnt/web /mnt/db")
	}
}

// expectExported checks the history of a volume in its newest point at home, without the host.
func (s *twoSites) expectExported(volume string, last int) {
	s.t.Helper()
	s.source.run(fmt.Sprintf(`weir snapshot export %[1]s@latest /root/%[1]s.img
		debugfs -R "cat /history" /root/%[1]s.img | cmp - <(seq %[2]d)`, volume, last))
}

// undoCutover takes the other way that a cutover offers.
func (s *twoSites) undoCutover() {
	s.source.run("weir migrate start archive --wait")
	s.advice.Follow("migrate cutover archive")
	s.source.run("weir status --check")
	s.advice.Follow("migrate close archive")
	s.advice.Follow("group takeover archive")
	s.advice.Follow("group standby none archive")

	// Only the administrator knows whether the released disk may be overwritten.
	s.advice.Template("weir disk add archive raw /path/to/archive.img")
	s.source.run("weir disk add archive raw /srv/standby/new.img")

	s.writeArchive(gatewayAddress, 0)
	s.source.run("weir wait archive; weir verify archive", "on 1 disk")
	s.expectArchive(s.source, "/dev/vg0/archive")
}

// releaseDisks takes the other ways that the node offers for a lost gateway.
func (s *twoSites) releaseDisks() {
	s.loseSource()
	s.advice.Follow("--dry-run")
	s.standby.run("weir failover gw1")
	s.advice.Follow("domain --failover gw1/web")
	s.advice.Follow("domain --failover gw1/archive")
	s.advice.Follow("cluster revoke")
}
