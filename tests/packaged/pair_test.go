package packaged

import (
	"strings"
	"testing"

	"github.com/weirstor/weir/tests/guide"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// connectToSwitch puts hosts into one subnet, whose switch is in the first of them.
func connectToSwitch(hosts []*host, addresses ...string) {
	first := hosts[0]
	first.run("ip link add eth0 type bridge")
	for _, h := range hosts[1:] {
		_, err := harness.Run(h.ctx, "nsenter", "--target", first.pid, "--net",
			"ip", "link", "add", h.name, "master", "eth0", "up", "type", "veth", "peer", "eth0", "netns", h.pid)
		check(h.t, err)
	}

	for i, h := range hosts {
		h.run("ip address add " + addresses[i] + "/24 dev eth0; ip link set eth0 up; ip route add default dev eth0")
	}
}

// TestPairFromThePackage runs the commands of pair.md unchanged, after weir setup. The secondary
// gets the primary's settings, files, hooks and sandbox, and serves the volume after a switch.
//
//weir:heavy
func TestPairFromThePackage(t *testing.T) {
	l := newLab(t)
	standby, first, second := l.startHost("p1"), l.startHost("gw1"), l.startHost("gw2")
	connectToSwitch([]*host{standby, first, second}, "10.1.0.2", "10.1.0.11", "10.1.0.12")
	clusterToken := joinToken.FindString(standby.run("weir setup standby"))

	// The long timeout keeps a busy computer from causing takeovers.
	first.run(`printf '%s\n' 'nbd: 10.1.0.11:10809' 'rpo: 7m' 'pair: {timeout: 20s}' \
		'alerts: {smtp: [{server: "10.1.0.2:25", from: a@example.com, to: [b@example.com], user: a, password_file: /etc/weir/mail}]}' >/etc/weir/gateway.yaml
		install -m 600 -o weir /dev/stdin /etc/weir/mail <<<secret`)
	first.run("weir setup source " + clusterToken)
	first.run(`runuser -u weir -- sh -c 'cd /var/lib/weir/gateway; mkdir hooks; echo "#!/bin/sh" >hooks/freeze; chmod 700 hooks/freeze'`)
	first.run("weir volume create web 8M; weir volume access set web --user '' --host 10.1.0.0/24")
	first.run("qemu-io -f raw nbd://10.1.0.11/web -c 'write -P 7 0 1M'; weir wait web")

	page := guide.Follow(t, l.ctx, l.binary, "pair.md")
	page.Through("gw1", first.enter)
	page.Through("gw2", second.enter)
	next := func(words string) {
		l.during("running "+words, func() { page.Run(words) })
		testenv.Progress(t, "ran %s", words)
	}

	next("pair init")
	token := strings.TrimSpace(first.run("cat token.txt"))
	second.run("echo " + token + " >token.txt")
	first.fails("weir setup source - <token.txt", "has data of its own")
	second.run("weir setup source - --dry-run <token.txt; test ! -e /etc/weir/gateway.yaml", "rpo: 7m")

	next("setup source")
	page.Take("pair join") // only without the package
	page.Await("pair status", 0)
	second.run("cat /etc/weir/gateway.yaml; runuser -u weir -- cat /etc/weir/mail", "10.1.0.12:10809", "secret")
	second.run("weir setup source - <token.txt", "Nothing needs to be changed")
	second.run("weir setup source", "Nothing needs to be changed")

	next("pair switch")
	standby.run("qemu-io -f raw nbd://10.1.0.50/web -c 'read -P 7 0 1M' -c 'write -P 8 1M 1M'")
	second.run("install -m 600 /dev/stdin /root/import.raw < <(head -c 1M /dev/urandom); weir volume import imported /root/import.raw")
	next("pair verify")

	// The service manager brings a failed primary back as the secondary.
	second.run("systemctl kill --signal=KILL weir-gateway")
	first.await("weir pair status | grep 'gw1 *primary' && weir pair status | grep 'takeover possible'")
	standby.run("qemu-io -f raw nbd://10.1.0.50/web -c 'read -P 7 0 1M' -c 'read -P 8 1M 1M'")
	first.run("weir pair switch")
	next("pair remove")
}
