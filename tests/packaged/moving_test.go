package packaged

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/appliance/lab/estimate"
	"github.com/weirstor/weir/tests/guest"
	"github.com/weirstor/weir/tests/guide"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// movingLine connects the two sites of TestMoveAndProtectAgain.
var movingLine = harness.LineShape{Mbit: 100, RoundTrip: 40 * time.Millisecond, Queue: 200 * time.Millisecond}

const webMiB = 32 // of random data

// siteMove is the state of TestMoveAndProtectAgain.
type siteMove struct {
	*lab
	p1, gw1 *host
	line    *harness.Line // its near end is gw1
	page    *guide.Reader

	secret, target string      // of the volume web
	server         *diskServer // nil in a short run
	volumes        []string

	random *rand.Rand
	victim *daemon       // is killed during the next command
	within time.Duration // from the start of that command; 0 means a few round trips
}

// daemon is a service of the package on a computer.
type daemon struct {
	*host
	service string
}

// TestMoveAndProtectAgain takes a site from the estimate to the protection in the other direction,
// over a line with delay. It follows moving.md and the printed steps. QEMU is the host of the
// volume web, and keeps its secret throughout.
//
// At full length, a daemon is killed in each step, and a Linux server moves too. It has a disk with
// partitions and one with LVM, each with its own mount point and options.
//
//weir:extra
//weir:no-race
func TestMoveAndProtectAgain(t *testing.T) {
	testenv.Need(t, "qemu-io", "qemu-system-x86_64", "mke2fs")

	m := &siteMove{
		lab:     newLabOn(t, guest.PlainRoot, 45*time.Minute),
		volumes: []string{"web"},
		random:  testenv.Rand(t),
	}
	m.during("moving the site", func() {
		m.start()
		m.bringIn(m.estimate())
		m.rehearse()
		m.cutOver()
		m.protectAgain(m.finish())
		m.checkBothSites()
		m.moveBack()
	})
}

func (m *siteMove) start() {
	if !testing.Short() {
		m.server = m.bootDiskServer()
		m.volumes = append(m.volumes, "wiki", "work")
	}

	m.startSites()
	if m.server != nil {
		m.server.connect(map[*host]string{m.gw1: gatewayAddress, m.p1: standbyAddress})
		m.server.handDisksTo(m.gw1)
	}
}

// startSites starts both hosts and their line. gw1 gets the image of the volume web.
func (m *siteMove) startSites() {
	m.p1 = m.startHost("p1")
	m.gw1 = m.startHost("gw1")
	line, err := harness.NewLineBetween(m.gw1.pid, m.p1.pid, "eth0", movingLine, m.random.Uint64())
	check(m.t, err)
	m.line = line
	m.t.Cleanup(func() { check(m.t, line.Close()) })
	m.p1.setAddress(standbyAddress)
	m.gw1.setAddress(gatewayAddress)

	m.gw1.run(fmt.Sprintf("umask 077; head -c %dM /dev/urandom >/srv/web.img", webMiB))

	m.page = guide.Follow(m.t, m.ctx, m.binary, "moving.md",
		"Try it on a clone", "Move the site", "Finish the move", "Protect the site again")
	for _, h := range []*host{m.p1, m.gw1} {
		h.shell = m.withKills(h)
		m.page.In(h.name, h.shell)
	}
}

// killNext has one of the daemons killed during the next command, unless the run is short.
func (m *siteMove) killNext(candidates ...daemon) {
	if !testing.Short() {
		m.victim = &candidates[m.random.IntN(len(candidates))]
	}
}

// withKills returns a shell that carries out killNext. systemd restarts the daemon, and a command
// that has failed is repeated, as the manual says.
func (m *siteMove) withKills(h *host) guide.Shell {
	return func(script string) (out string, code int, err error) {
		victim := m.victim
		if victim == nil {
			return h.execute(script)
		}
		m.victim = nil

		// A command takes several round trips, so the kill usually meets it at work.
		delay := time.Duration(m.random.Int64N(int64(cmp.Or(m.within, 5*movingLine.RoundTrip))))
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			out, code, err = h.execute(script)
		}()
		time.Sleep(delay)
		_, _, killErr := victim.execute("systemctl kill --signal KILL weir-" + victim.service)
		<-ended
		check(m.t, killErr)
		m.t.Logf("killed the %s of %s during %q, which has ended with exit code %d", victim.service, victim.name, script, code)

		testenv.Until(m.t, "the daemon has restarted", func() bool {
			status, _, err := victim.execute("sleep 1; weir status --json --service " + victim.service)
			return err == nil && !strings.Contains(status, `"starting"`)
		})
		if err != nil {
			testenv.Eventually(m.t, "the repeated command succeeds", func() error {
				m.t.Logf("repeating the command after:\n%s", out)
				out, code, err = h.execute("sleep 1; " + script)
				return err
			})
		}
		return out, code, err
	}
}

// qemu runs commands on a target with the secret of web, from the network of gw1.
func (m *siteMove) qemu(address, target string, commands ...string) error {
	args := []string{"nsenter", "--target", m.gw1.pid, "--net", "qemu-io", "-f", "raw"}
	for _, command := range commands {
		args = append(args, "-c", command)
	}
	_, err := harness.Run(m.ctx, append(args, fmt.Sprintf("iscsi://web%%%s@%s/%s/0", m.secret, address, target))...)
	return err
}

// estimate runs before any daemon does.
func (m *siteMove) estimate() (forecast estimate.Forecast) {
	command := fmt.Sprintf("weir plan /srv/*.img --link %gmbit", movingLine.Mbit)
	m.gw1.run(command, "FIRST COPY")
	check(m.t, json.Unmarshal([]byte(m.gw1.run(command+" --json 2>/dev/null")), &forecast))
	return forecast
}

func (m *siteMove) expectEstimated(what string, estimate, actual int64) {
	m.t.Helper()
	m.t.Logf("%s: estimated %d bytes, found %d", what, estimate, actual)
	if max(estimate-actual, actual-estimate) > actual/4 {
		m.t.Errorf("the estimate of %s is wrong by more than a quarter", what)
	}
}

// bringIn sets both sites up, and protects the existing disks.
func (m *siteMove) bringIn(forecast estimate.Forecast) {
	m.gw1.follow(m.p1.run("weir setup standby"), "weir setup source")
	web := m.gw1.run("weir volume create web --adopt /srv/web.img --protect")
	m.secret = chapSecret.FindStringSubmatch(web)[1]

	var created []string
	if m.server != nil {
		created = append(created, m.gw1.run("weir volume import work /srv/work.img --protect"))
		created = append(created, m.gw1.run("weir volume create wiki --adopt /srv/wiki.img --protect"))
	}

	m.killNext(daemon{m.gw1, "gateway"}, daemon{m.p1, "provider"})
	for _, volume := range m.volumes {
		m.gw1.run("weir wait " + volume)
	}

	m.expectEstimated("the standby disks", forecast.Space.StandbyDisks, int64(m.p1.number("du -sB1 /srv/standby | cut -f 1")))
	if testing.Short() { // after a kill, some data is sent again
		m.expectEstimated("the first copy", forecast.Links[0].Wire, m.line.Out.Bytes.Load())
	}

	m.target = targetName.FindString(m.gw1.follow(web, "weir volume attach"))
	check(m.t, m.qemu(gatewayAddress, m.target, "write -P 1 0 64k"))
	for _, out := range created {
		m.server.paste(printedBy(out), "To save the secret")
		m.server.attachAsPrinted(printedBy(m.gw1.follow(out, "weir volume attach")))
	}
	if m.server != nil {
		m.server.resume(gatewayAddress)
	}
}

func (m *siteMove) rehearse() {
	m.page.Run("snapshot create")
	m.page.Run("snapshot serve")

	m.killNext(daemon{m.p1, "provider"})
	clone := targetName.FindString(m.page.Run("volume attach"))
	check(m.t, m.qemu(standbyAddress+":3270", clone, "read -P 1 0 64k", "write -P 9 0 64k"))
	m.p1.await("weir clone delete trial-run --yes")
}

func (m *siteMove) cutOver() {
	if m.server != nil {
		m.server.detach(m.gw1)
	}

	m.p1.fails("weir migrate cutover", "name the gateway")
	m.p1.fails("weir migrate cutover p1", "weir group list")

	m.killNext(daemon{m.gw1, "gateway"}, daemon{m.p1, "provider"}, daemon{m.p1, "gateway"})
	m.p1.follow(m.page.Run("migrate cutover"), "weir volume attach")
	m.p1.run("weir migrate cutover web", "weir migrate finish gw1")
	check(m.t, m.qemu(standbyAddress, m.target, "read -P 1 0 64k", "write -P 2 64k 64k"))

	if m.server != nil { // the printed command also names the volume of QEMU
		m.server.attachAsPrinted(printedBy(m.p1.run("weir volume attach wiki work --replace")))
		m.server.resume(standbyAddress)
	}
}

var (
	listedLeftover = regexp.MustCompile(`volume \w+ +(/\S+)`)
	loggedLeftover = regexp.MustCompile(`outdated volumes are (/\S+)`)
)

// finish returns the paths of the outdated disks.
func (m *siteMove) finish() (oldDisks []string) {
	m.p1.fails("weir volume create new 1M --protect", "not a source host")

	m.killNext(daemon{m.p1, "provider"}, daemon{m.p1, "gateway"})
	leftovers := listedLeftover.FindAllStringSubmatch(m.page.Run("migrate finish"), -1)
	if !testing.Short() && len(leftovers) < len(m.volumes) { // the list was lost with the interrupted command
		leftovers = loggedLeftover.FindAllStringSubmatch(m.gw1.run("weir events"), -1)
	}
	if len(leftovers) != len(m.volumes) {
		m.t.Fatalf("the outdated disks of %v are %q", m.volumes, leftovers)
	}
	for _, match := range leftovers {
		oldDisks = append(oldDisks, match[1])
	}

	return oldDisks
}

// protectAgain makes gw1 the standby host, while the hosts write.
func (m *siteMove) protectAgain(oldDisks []string) {
	// The old gateway may not know of its revocation yet, and must still not remain in its old role.
	setUp := m.page.Run("setup standby")
	if !strings.Contains(setUp, "its former cluster has revoked") {
		m.t.Fatal("the old gateway has not joined the new cluster")
	}

	m.p1.await("weir status | grep 'one computer has all copies of group.* p1/web'")
	m.p1.run("weir status; ! weir status | grep 'weir failback'")
	m.p1.run("weir volume create new 1M --protect")

	token := joinToken.FindString(setUp)
	m.page.Replace("TOKEN", token)
	m.gw1.run("weir seed list", oldDisks...)

	// QEMU writes before and after the restart of its gateway, in one session.
	written := make(chan error, 1)
	go func() {
		written <- m.qemu(standbyAddress, m.target, "write -P 3 128k 64k", "sleep 30000", "write -P 4 192k 64k")
	}()
	m.p1.await("weir session list | grep web")
	before := m.line.Back.Bytes.Load()
	m.killNext(daemon{m.gw1, "provider"})
	m.page.Run("setup source")
	check(m.t, <-written)

	m.killNext(daemon{m.p1, "gateway"}, daemon{m.gw1, "provider"})
	m.page.Await("status --check", 0)
	for _, volume := range m.volumes {
		m.p1.run("weir wait "+volume, "on 1 disk")
	}
	if bytes := m.line.Back.Bytes.Load() - before; bytes > webMiB<<20/4 {
		m.t.Errorf("%d bytes have crossed the line, although the seeds have nearly all data", bytes)
	}

	m.p1.run("weir setup source --dry-run --replace-standby "+token, unchanged)
	m.gw1.run("weir setup standby --dry-run", unchanged)
}

// checkBothSites compares the new standby disks with what the hosts have written.
func (m *siteMove) checkBothSites() {
	check(m.t, m.qemu(standbyAddress, m.target, "read -P 1 0 64k", "read -P 2 64k 64k", "read -P 3 128k 64k", "read -P 4 192k 64k"))
	if m.server != nil {
		m.server.awaitWrites()
		m.server.detach(m.p1)
	}

	for _, volume := range m.volumes {
		m.p1.run(fmt.Sprintf("weir wait %[1]s; weir verify %[1]s", volume), "equal")
	}
	m.gw1.run("cat /srv/standby/web-*.img | cksum", m.p1.run("cat /srv/standby/web-*.img | cksum"))
	if m.server != nil {
		m.server.expectOnStandbyDisks(m.gw1)
	}

	for _, h := range []*host{m.p1, m.gw1} {
		h.await("weir status --check")
		h.run("weir status; ! weir report | grep 'one computer'")
	}
}

// moveBack lets the former home take the volumes in turn. At full length, p1 then becomes the standby
// host again, although it still has the data of its first node.
func (m *siteMove) moveBack() {
	m.gw1.run("weir migrate cutover p1")
	check(m.t, m.qemu(gatewayAddress, m.target, "read -P 4 192k 64k", "write -P 5 0 64k"))
	if testing.Short() {
		return
	}

	m.gw1.run("weir migrate finish p1 --yes")
	m.p1.follow(m.p1.run("! weir setup standby", "nothing was changed"), "mv")
	m.gw1.run("weir setup source --replace-standby " + joinToken.FindString(m.p1.run("weir setup standby")))

	// The old disks of p1 still have the usual names.
	m.gw1.await("weir status --check; weir disk list | grep 'web.* clean '")
	m.p1.run("cat /srv/standby/2*/web-*.img | cksum", m.gw1.run("cat /srv/standby/web-*.img | cksum"))
}
