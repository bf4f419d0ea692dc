package system

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/harness/releasetest"
	"github.com/weirstor/weir/tests/testenv"
)

// TestReleasedBranchesAndAccessRules opens a node and three gateways of release 0.9.0. The volume
// old has an unkeyed snapshot and keyed points. The volume fix has a deleted branch before the
// snapshot after, and another branch in the snapshot branch. The volumes db and web were reverted,
// web while a host had not logged out. The volume arch was moved to gw2, and its former home gw4 is
// revoked.
//
//weir:extra
func TestReleasedBranchesAndAccessRules(t *testing.T) {
	const movedArch = "242c5a6970ae8ea2"
	served := map[string]string{
		"db":  "e3feb5fbccd2debf",
		"tmp": "f5c1b1e39e3b04a5",
		"old": "70244d5ee7f255b6",
		"fix": "ba4114868676517b",
		"web": "509e3edde0ba57f1",
	}
	points := map[string]string{
		"old@unkeyed":             "76a9e12da96c83ed",
		"fix@start":               "2fbbaf29ae8d8700",
		"fix@after":               "1258609b162079a2",
		"fix@branch":              "449646f7a4e2aa8b",
		"db@one":                  "ead73af8c289ef06",
		"db@two":                  "517c4f6b382d2627",
		"db@three":                "d2edd6194dc51f34",
		"db@2027-01-10T03:37:15Z": "f53f742438053f63",
		"db@latest":               "b9f99784a55399f7",
		"tmp@three":               served["tmp"],
		"web@good":                "8b6c4a0dbdc7cd64",
		"web@latest":              "e56d2da666d6ebfb",
		"arch@home":               "1afa44cfa39aafa3",
		"arch@latest":             "1aba2d3d1bc87eea",
	}

	s := unpackKeyedSites(t, "gw", "gw2", "gw4")
	if s == nil {
		return
	}

	// The journal counts back from the newest point, so it is read before a gateway commits
	// another.
	node := s.startNode()
	checkPoints(t, node, points)
	s.awaitUnfinishedConversion(node)
	minimum, err := client.Do(s.ctx, node.Client, calls.GetMinimumRetention, calls.None{})
	if err != nil || minimum.Days != 7 {
		t.Errorf("the minimum retention is %+v (%v), want 7 days", minimum, err)
	}
	if err := node.Stop(); err != nil {
		t.Fatal(err)
	}

	// Without the node, only the gateway's own records count.
	gateway := s.startGateway("gw")
	for volume, want := range served {
		s.checkServed(gateway, volume, want)
	}
	s.checkAccess(gateway)
	limit := weir(t, s.ctx, gateway, "group", "limit", "--all")
	wants(t, limit, "08:00-18:00 mon-fri 20Mbit; else 100Mbit", "Europe/Vienna")

	// The unsent writes arrive.
	node = s.startNode()
	newHome, oldHome := s.startGateway("gw2"), s.startGateway("gw4")
	for _, volume := range []string{"db", "web"} {
		waitDisks(t, s.ctx, gateway, volume)
		checkHash(t, s.dir+"/standby/"+volume+".raw", served[volume])
	}
	s.checkServed(newHome, "arch", movedArch)
	waitDisks(t, s.ctx, newHome, "arch")
	checkPoints(t, node, map[string]string{"arch@latest": movedArch})

	testenv.Until(t, "the access rule of the upgrade is still unconfirmed", func() bool {
		status, err := gateway.Client.Status(s.ctx)
		return err == nil && slices.ContainsFunc(status.Alerts, func(a api.Alert) bool {
			return a.Rule == api.RuleAccessUnconfirmed && a.Subject == "old" && !a.Clearing
		})
	})
	s.checkMoveStaysFinished(node)

	// A scrub of the node reads the volume big, and is left to TestReleasedUnfinishedConversion.
	verified(t, s.ctx, gateway)
	verified(t, s.ctx, newHome)

	if err := errors.Join(gateway.Stop(), newHome.Stop(), oldHome.Stop(), node.Stop()); err != nil {
		t.Fatal(err)
	}
	checkPoints(t, s.startRebuiltNode(), points)
}

// TestReleasedUnfinishedConversion opens the gateway gw3 of release 0.9.0, which has converted the
// first 1 GiB of the volume big to keyed leaves. The snapshot half and the unsent writes have
// changes on both sides of that boundary.
//
//weir:full-only
//weir:no-race
func TestReleasedUnfinishedConversion(t *testing.T) {
	const newest = "29d392adf2b70f7a"
	points := map[string]string{"big@unkeyed": "98156fa542bb7921", "big@half": "f378de3f07d2c8ee"}

	s := unpackKeyedSites(t, "gw3")
	if s == nil {
		return
	}

	// The gateway converts the rest as soon as it starts, so the node is read first.
	node := s.startNode()
	s.awaitUnfinishedConversion(node)
	checkPoints(t, node, points)
	testenv.Progress(t, "the node has the half-converted points")

	gateway := s.startGateway("gw3")
	awaitConversion(t, gateway.Data)
	waitDisks(t, s.ctx, gateway, "big")
	testenv.Progress(t, "the conversion has ended")

	s.checkServed(gateway, "big", newest)
	checkPoints(t, node, map[string]string{"big@latest": newest, "big@half": points["big@half"]})
	testenv.Progress(t, "the converted volume has its content")

	verified(t, s.ctx, gateway)
	weir(t, s.ctx, node, "scrub")
	testenv.Progress(t, "all copies are equal")

	if err := errors.Join(gateway.Stop(), node.Stop()); err != nil {
		t.Fatal(err)
	}
	checkPoints(t, s.startRebuiltNode(), points)
}

// keyedSites is the node p1 and some of the gateways of release 0.9.0, in a network with the host
// that their records name.
type keyedSites struct{ releasedSites }

const (
	keyedSitesHost    = "host"
	keyedSitesAddress = "192.0.2.1" // of the gateways, as the host reaches them
)

// unpackKeyedSites unpacks only the given gateways, because gw3 alone takes 1 GiB. It returns nil
// if it has run the test in another process.
func unpackKeyedSites(t *testing.T, gateways ...string) *keyedSites {
	const dir = "/tmp/compat9"
	testenv.Need(t, "nbdcopy", "qemu-img", "qemu-io", "nft")
	if !releasetest.Isolate(t, weirBinary, dir, keyedSitesHost) {
		return nil
	}

	ctx := testContext(t, 15*time.Minute)
	s := &keyedSites{releasedSites{t: t, ctx: ctx, version: "0.9.0", dir: dir}}
	s.unpackDaemons(append(gateways, "p1")...)
	releasetest.Unpack(t, s.version, "sites", dir, "standby")

	run(t, ctx, "ip", "address", "add", keyedSitesAddress+"/24", "dev", "br0")
	run(t, ctx, harness.InHub().On(keyedSitesHost, "ip", "address", "add", "192.0.2.2/24", "dev", "eth0")...)
	return s
}

func (s *keyedSites) unpackDaemons(names ...string) {
	releasetest.Unpack(s.t, s.version, "sites", s.dir, names...)

	var identities []string
	for _, name := range names {
		identities = append(identities, name+"/certs")
	}
	releasetest.Renew(s.t, s.dir, "p1/certs", identities...)
}

func (s *keyedSites) startNode() *harness.Daemon {
	node := s.start("p1", "provider", "--listen", releasedNodeAddress, "--disk-places", s.dir+"/standby")
	awaitSuccess(s.t, node, "snapshot", "list", "gw/main/db")
	return node
}

// startRebuiltNode starts the stopped node from the released packs and journal, without the index
// and the standby disks.
func (s *keyedSites) startRebuiltNode() *harness.Daemon {
	data := s.dir + "/p1"
	if err := os.RemoveAll(data); err != nil {
		s.t.Fatal(err)
	}

	s.unpackDaemons("p1")
	run(s.t, s.ctx, "rm", "-r", data+"/provider/replica/index", s.dir+"/standby")
	run(s.t, s.ctx, weirBinary, "provider", "index", "rebuild", "--data", data)
	return s.startNode()
}

func (s *keyedSites) startGateway(name string) *harness.Daemon {
	return s.start(name, "gateway", "--providers", releasedNodeAddress, "--nbd", "0.0.0.0:0",
		"--iscsi", "127.0.0.1:0", "--log-budget", "48M", "--epoch-bytes", "4M")
}

func (s *keyedSites) awaitUnfinishedConversion(node *harness.Daemon) {
	testenv.Eventually(s.t, "one volume is not converted yet", func() error {
		status, err := node.Client.Status(s.ctx)
		if err == nil && (status.Conversion == nil || status.Conversion.Volumes != 1) {
			return fmt.Errorf("the conversion is %+v", status.Conversion)
		}
		return err
	})
}

// checkAccess checks the access rules of the gateway gw, and the generation of the volume web.
func (s *keyedSites) checkAccess(gateway *harness.Daemon) {
	t, ctx := s.t, s.ctx
	_, port, _ := strings.CutLast(gateway.Addresses.NBD, ":")
	readFromHost := func(export string) []string {
		return harness.InHub().On(keyedSitesHost, "qemu-io", "-r", "-f", "raw", "-c", "read 0 4k",
			"nbd://"+keyedSitesAddress+":"+port+"/"+export)
	}

	wants(t, fails(t, ctx, readFromHost("web")...), "must attach it again")
	run(t, ctx, readFromHost("web+1")...)
	wants(t, weir(t, ctx, gateway, "volume", "show", "web", "--json"), "web:1e92063329a48542:gen:1")

	run(t, ctx, readFromHost("old")...)
	wants(t, fails(t, ctx, readFromHost("db")...), "closed to other computers")

	content := filepath.Join(t.TempDir(), "vault")
	copyVault := func(credentials string) []string {
		uri := "iscsi://" + credentials + gateway.Addresses.ISCSI + "/iqn.2026-11.io.weir:vault:7646966524e288cd/0"
		return []string{"qemu-img", "convert", "-f", "raw", "-O", "raw", uri, content}
	}
	wants(t, fails(t, ctx, copyVault("")...), "Authentication failure")
	wants(t, weir(t, ctx, gateway, "volume", "access", "show", "vault"), "NBD is open only to privileged clients")
	fails(t, ctx, readFromHost("vault")...)
	run(t, ctx, copyVault("kvm%compat-secret-1@")...)
	checkHash(t, content, "eabc089f045bd352")
}

// checkMoveStaysFinished checks that the former home gw4 cannot get its group back.
func (s *keyedSites) checkMoveStaysFinished(node *harness.Daemon) {
	for subject, reason := range map[string]string{"gw4": "not found", "gw2/moved": "no volume is served there"} {
		wants(s.t, fails(s.t, s.ctx, weirBinary, "failback", subject, "--data", node.Data), reason)
	}

	certificates, err := node.Client.Certificates(s.ctx)
	revoked := func(c api.Certificate) bool { return c.Name == "gw4" && c.State == "revoked" }
	if err != nil || !slices.ContainsFunc(certificates.Items, revoked) {
		s.t.Errorf("gw4 is not revoked: %+v (%v)", certificates, err)
	}
}
