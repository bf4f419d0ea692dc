package system

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/harness/releasetest"
	"github.com/weirstor/weir/tests/testenv"
)

// TestReleasedDeltasAndServedGroup opens a node and two gateways of release 0.6.0. The snapshots of
// db are stored as deltas. The volume ds was failed over, and was then written at the standby
// site's gateway gw2.
func TestReleasedDeltasAndServedGroup(t *testing.T) {
	const newestDB, servedDS = "4bb252c825a9c96a", "71a3dcccd722b561"
	testenv.Need(t, "qemu-img")
	s := unpackSites(t, "0.6.0", "/tmp/compat6")
	if s == nil {
		return
	}

	releasetest.Renew(t, s.dir, "p1/certs", "gw2/certs")
	startNode := func() *harness.Daemon {
		node := s.start("p1", "provider", "--listen", releasedNodeAddress)
		awaitSuccess(t, node, "snapshot", "list", "gw/main/db")
		return node
	}

	startGateway := func(name string) *harness.Daemon {
		return s.start(name, "gateway", "--providers", releasedNodeAddress, "--nbd", "127.0.0.1:0", "--iscsi", "127.0.0.1:0", "--log-budget", "32M", "--epoch-bytes", "4M")
	}

	checkSnapshots := func(node *harness.Daemon) {
		for i, want := range []string{"3d48af3e087bbe45", "75c49b9b7bba715b", "ba8290928203d5f7", "68e50ae620f5b357"} {
			file := filepath.Join(t.TempDir(), "db")
			weir(t, s.ctx, node, "snapshot", "export", fmt.Sprint("gw/main/db@s", i), file)
			checkHash(t, file, want)
		}
	}

	copyOfDS := filepath.Join(t.TempDir(), "ds")
	readDS := func(gateway *harness.Daemon, login string) error {
		uri := "iscsi://" + login + gateway.Addresses.ISCSI + "/iqn.2026-11.io.weir:ds:733666fc143b8c25/0"
		_, err := harness.Run(s.ctx, "qemu-img", "convert", "-f", "raw", "-O", "raw", uri, copyOfDS)
		return err
	}

	const login = "kvm%compat-secret-1@"

	node := startNode()
	checkSnapshots(node)
	home := startGateway("gw")
	s.checkServed(home, "db", newestDB)
	waitDisks(t, s.ctx, home, "db")
	checkHash(t, s.dir+"/standby/db.raw", newestDB)

	standby := startGateway("gw2")
	if readDS(standby, "") == nil {
		t.Error("the served volume can be read without its secret")
	}

	testenv.Eventually(t, "the standby site serves ds", func() error { return readDS(standby, login) })
	checkHash(t, copyOfDS, servedDS)

	weir(t, s.ctx, node, "failback", "gw/shop")
	weir(t, s.ctx, home, "failback", "ds", "--yes")

	testenv.Eventually(t, "the failback is done", func() error {
		status, err := node.Client.Status(s.ctx)
		if err == nil && len(status.Failbacks) > 0 {
			return fmt.Errorf("%+v", status.Failbacks)
		}
		return err
	})

	testenv.Eventually(t, "the home site serves ds", func() error { return readDS(home, login) })
	checkHash(t, copyOfDS, servedDS)

	for _, daemon := range []*harness.Daemon{home, standby, node} {
		if err := daemon.Stop(); err != nil {
			t.Fatal(err)
		}
	}

	if err := os.RemoveAll(s.dir + "/p1/provider/replica/index"); err != nil {
		t.Fatal(err)
	}

	run(t, s.ctx, weirBinary, "provider", "index", "rebuild", "--data", node.Data)
	checkSnapshots(startNode())
}
