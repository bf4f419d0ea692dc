package system

import (
	"errors"
	"maps"
	"os"
	"testing"

	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/harness/releasetest"
	"github.com/weirstor/weir/tests/testenv"
)

// TestReleasedJournal opens an encrypted node and two gateways of release 0.7.0. The volume db has
// a journal of two segments, of which a kill ended the second. The gateway has given up old content
// of big. The volume old was cut over, and the standby site's gateway gw2 serves it.
func TestReleasedJournal(t *testing.T) {
	const newestDB, newestBig, servedOld = "89633c9406b8e271", "cf6b753d13bbd835", "9f3d6f8a2f13a777"
	points := map[string]string{
		"db@assembled":            "bc98c2052a598425",
		"db@latest":               "9385031e21fd7c7c",
		"big@latest":              "6b7c3d74f826eb2e",
		"db@2027-01-04T13:07:43Z": "25effbe16ecc5b1e",
		"db@2027-01-04T13:08:34Z": "9ee46528f28eda63",
	}

	testenv.Need(t, "qemu-io")
	s := unpackSites(t, "0.7.0", "/tmp/compat7")
	if s == nil {
		return
	}

	releasetest.Renew(t, s.dir, "p1/certs", "gw2/certs")

	settings := s.dir + "/p1.yaml"
	startNode := func() *harness.Daemon {
		node := s.start("p1", "provider", "--config", settings, "--listen", releasedNodeAddress)
		awaitSuccess(t, node, "snapshot", "list", "gw/main/db")
		return node
	}

	startGateway := func(name string) *harness.Daemon {
		return s.start(name, "gateway", "--providers", releasedNodeAddress, "--nbd", "127.0.0.1:0",
			"--iscsi", "127.0.0.1:0", "--log-budget", "48M", "--epoch-bytes", "4M")
	}

	// The journal counts back from the newest point, so it is read before the gateway commits
	// another.
	node := startNode()
	all := maps.Clone(points)
	all["db@2027-01-04T13:07:35Z"] = "a7131acd08eb7f58"
	all["db@2027-01-04T13:08:29Z"] = "62907f5fa02cd57d"
	checkPoints(t, node, all)
	wants(t, weir(t, s.ctx, node, "snapshot", "retention", "--group", "gw/main"), "2 last, a journal of 4 days")
	wants(t, weir(t, s.ctx, node, "cluster", "defaults"), "a journal of 2 days")
	weir(t, s.ctx, node, "scrub")

	if err := node.Stop(); err != nil {
		t.Fatal(err)
	}

	// Without the node, only the gateway's own records can keep the outdated volume closed.
	home := startGateway("gw")
	read := func(target string) error {
		uri := "iscsi://" + home.Addresses.ISCSI + "/iqn.2026-11.io.weir:" + target + "/0"
		_, err := harness.Run(s.ctx, "qemu-io", "-r", "-f", "raw", uri, "-c", "read 0 4k")
		return err
	}

	s.checkServed(home, "db", newestDB)
	s.checkServed(home, "big", newestBig)
	wants(t, weir(t, s.ctx, home, "session", "list", "--disconnected"), "iqn.2000-01.test:idle")

	if err := read("big:6414461ce12d821b"); err != nil {
		t.Error(err)
	}
	if read("old:9fef0106e4898e32") == nil {
		t.Error("a host can read the outdated volume")
	}

	// The writes whose old content was given up reach the standby disks, and do not count as
	// damage.
	node = startNode()
	standby := startGateway("gw2")

	for volume, want := range map[string]string{"db": newestDB, "big": newestBig} {
		waitDisks(t, s.ctx, home, volume)
		checkHash(t, s.dir+"/standby/"+volume+".raw", want)
		weir(t, s.ctx, home, "verify", volume)
	}

	weir(t, s.ctx, home, "scrub")
	s.checkServed(standby, "old", servedOld)

	// The released packs and journal suffice without the index and the standby disks.
	if err := errors.Join(home.Stop(), standby.Stop(), node.Stop()); err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(node.Data); err != nil {
		t.Fatal(err)
	}

	s.unpack()
	run(t, s.ctx, "rm", "-r", node.Data+"/provider/replica/index", s.dir+"/standby")
	run(t, s.ctx, weirBinary, "provider", "index", "rebuild", "--data", node.Data, "--config", settings)
	checkPoints(t, startNode(), points)
}
