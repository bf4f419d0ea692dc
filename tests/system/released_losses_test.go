package system

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/harness/releasetest"
	"github.com/weirstor/weir/tests/testenv"
)

// TestReleasedLossesAndGatewayFailback opens a node and three gateways of release 0.8.0. The journal
// of db has the times of the first writes, and that of logs has lost a part. The volume inst had an
// instant cutover, whose clone has filled a new disk. The standby site's gateway gw2 serves web and
// mail, whose failback to gw3 is authorized and held.
//
//weir:extra
func TestReleasedLossesAndGatewayFailback(t *testing.T) {
	const newestDB, filledInst = "3fa2bd3e1ef14cef", "0700ab2e3a277455"
	returning := map[string]string{"web": "02e03f4e91646041", "mail": "3e2233d3615b37aa"}
	points := map[string]string{
		"db@2027-01-05T11:28:44Z": "e3737f9c2f79e32f",
		"db@2027-01-05T11:28:52Z": "175ab0f97ab4cc90",
		"db@2027-01-05T11:28:59Z": "ca175ba93cad583e",
		"db@latest":               "39aa22dd7b0cb40b",
		"logs@latest":             "82e39e98d901cfc6",
	}

	s := unpackSites(t, "0.8.0", "/tmp/compat8")
	if s == nil {
		return
	}

	releasetest.Renew(t, s.dir, "p1/certs", "gw2/certs", "gw3/certs")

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
	checkPoints(t, node, points)
	exported := filepath.Join(t.TempDir(), "db")
	wants(t, weir(t, s.ctx, node, "snapshot", "export", "db@2027-01-05T11:28:52Z", exported), "nothing changed until then")
	testenv.Until(t, "the status of the group still has the loss", func() bool {
		status := weir(t, s.ctx, node, "status", "--json")
		return strings.Contains(status, `"journal_loss"`) && strings.Contains(status, `"cause": "thinning"`)
	})
	weir(t, s.ctx, node, "scrub")

	gateway, standby, home := startGateway("gw"), startGateway("gw2"), startGateway("gw3")
	s.checkServed(gateway, "db", newestDB)
	waitDisks(t, s.ctx, gateway, "db")
	checkHash(t, s.dir+"/standby/db.raw", newestDB)

	// The volume also has an older standby disk, which lacks the write to the clone.
	weir(t, s.ctx, node, "failover", "gw/quick", "--serve")
	s.checkServed(standby, "inst", filledInst)

	testenv.Until(t, "the failback is held, and knows the protocol of the host", func() bool {
		status := weir(t, s.ctx, node, "failback", "gw3", "--status")
		return strings.Contains(status, "gateway gw3: held") && strings.Contains(status, "Linux over NBD")
	})

	s.checkServed(standby, "web", returning["web"])
	weir(t, s.ctx, standby, "session", "forget", "web") // the host has never logged out
	weir(t, s.ctx, node, "failback", "gw3")
	for volume, want := range returning {
		testenv.Eventually(t, "the home site serves "+volume, func() error {
			_, err := harness.Run(s.ctx, "nbdcopy", nbdURI(home, volume), "null:")
			return err
		})
		s.checkServed(home, volume, want)
	}
	wants(t, weir(t, s.ctx, home, "volume", "access", "show", "web"), "127.0.0.0/8")

	// The released packs and journal suffice without the index and the standby disks.
	if err := errors.Join(gateway.Stop(), standby.Stop(), home.Stop(), node.Stop()); err != nil {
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
