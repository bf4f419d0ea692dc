package packaged

import (
	"fmt"
	"regexp"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/guest"
	"github.com/weirstor/weir/tests/guide"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// TestMoveAndProtectAgain follows moving.md from the rehearsal to the protection in the other
// direction. QEMU is the host, and keeps its secret throughout.
//
//weir:extra
//weir:no-race
func TestMoveAndProtectAgain(t *testing.T) {
	testenv.Need(t, "qemu-io")
	l := newLabOn(t, guest.PlainRoot, 25*time.Minute)
	p1, gw1 := l.startSites()
	gw1.run("weir setup source " + joinToken.FindString(p1.run("weir setup standby")))

	const dataMiB = 32
	gw1.run(fmt.Sprintf("head -c %dM /dev/urandom >/srv/web.img", dataMiB))
	secret := chapSecret.FindStringSubmatch(gw1.run("weir volume create web --adopt /srv/web.img --protect"))[1]
	gw1.run("weir wait web")

	// qemu runs commands on the target that the steps of a computer name.
	qemu := func(at *host, steps, address string, commands ...string) error {
		args := []string{"nsenter", "--target", at.pid, "--net", "qemu-io", "-f", "raw"}
		for _, command := range commands {
			args = append(args, "-c", command)
		}
		_, err := harness.Run(l.ctx, append(args, fmt.Sprintf("iscsi://web%%%s@%s/%s/0", secret, address, targetName.FindString(steps)))...)
		return err
	}
	check(t, qemu(gw1, gw1.run("weir volume attach web"), gatewayAddress, "write -P 1 0 64k"))

	page := guide.Follow(t, l.ctx, l.binary, "moving.md", "Try it on a clone", "Move the volumes", "Finish the move", "Protect the volumes again")
	page.Through("p1", p1.enter)
	page.Through("gw1", gw1.enter)

	page.Run("snapshot create")
	page.Run("snapshot serve")
	check(t, qemu(gw1, page.Run("volume attach"), standbyAddress+":3270", "read -P 1 0 64k", "write -P 9 0 64k"))
	p1.await("weir clone delete trial-run --yes")

	page.Run("migrate cutover")
	p1.run("weir migrate cutover web", "weir migrate finish gw1")
	steps := p1.run("weir volume attach web --replace")
	check(t, qemu(gw1, steps, standbyAddress, "read -P 1 0 64k", "write -P 2 64k 64k"))

	p1.fails("weir volume create new 1M --protect", "not a source host")
	oldDisk := regexp.MustCompile(`volume web +(\S+)`).FindStringSubmatch(page.Run("migrate finish"))[1]
	p1.await("weir status | grep 'one computer has all copies of group p1/web'")
	p1.run("weir status; weir volume create new 1M --protect")

	gw1.await("weir status --json | grep '\"revoked\": true'")
	token := joinToken.FindString(page.Run("setup standby"))
	page.Replace("TOKEN", token)
	page.Replace("OLD-DISK", oldDisk)
	page.Run("seed add")

	// The host writes before and after the restart of its gateway, in one session.
	const sent = "cat /sys/class/net/eth0/statistics/tx_bytes"
	before := p1.number(sent)
	written := make(chan error, 1)
	go func() {
		written <- qemu(gw1, steps, standbyAddress, "write -P 3 128k 64k", "sleep 30000", "write -P 4 192k 64k")
	}()
	p1.await("weir session list | grep web")
	page.Run("setup source")
	check(t, <-written)

	page.Run("disk add")
	page.Run("wait web")
	if bytes := p1.number(sent) - before; bytes > dataMiB<<20/4 {
		t.Errorf("%d bytes have crossed the link, although the seed has nearly all data", bytes)
	}

	check(t, qemu(gw1, steps, standbyAddress, "read -P 1 0 64k", "read -P 2 64k 64k", "read -P 3 128k 64k", "read -P 4 192k 64k"))
	p1.run("weir verify web", "equal")
	gw1.run("cksum </srv/standby/web.img", p1.run("cat /srv/standby/web-*.img | cksum"))
	for _, h := range []*host{p1, gw1} {
		h.await("weir status --check")
		h.run("weir status; ! weir report | grep 'one computer'")
	}

	p1.run("weir setup source --dry-run --replace-standby "+token, unchanged)
	gw1.run("weir setup standby --dry-run", unchanged)

	// The former home can take the volumes in turn.
	gw1.run("weir migrate cutover p1")
	check(t, qemu(gw1, steps, gatewayAddress, "read -P 4 192k 64k"))
}
