package system

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/harness/releasetest"
	"github.com/weirstor/weir/tests/testenv"
)

// networkSite has a node and gateways in the hub of a test network, and one other computer.
type networkSite struct {
	t    *testing.T
	ctx  context.Context
	dir  string
	net  *harness.Network
	node *harness.Daemon
}

// newNetworkSite starts the node. It returns nil after it has run the test in a new network.
func newNetworkSite(t *testing.T, binary string) *networkSite {
	machines := []string{"other"}
	network := harness.InHub(machines...)
	if network == nil {
		testenv.NeedRoot(t, "create network namespaces")
		testenv.Need(t, "ip", "nft", "qemu-io")
		inNetwork(t, machines)
		return nil
	}

	s := &networkSite{t: t, ctx: testContext(t, 5*time.Minute), dir: t.TempDir(), net: network}
	run(t, s.ctx, binary, "cluster", "init", "--out", filepath.Join(s.dir, "certs"), "--nodes", "p1", "--gateways", "gw1,gw2")
	s.node = s.start(binary, "p1", "provider", "--listen", "127.0.0.1:8481", "--bootstrap", "--serve-nbd", harness.HubAddress+":10810")
	return s
}

func (s *networkSite) start(binary, name string, args ...string) *harness.Daemon {
	return start(s.t, s.ctx, harness.Spec{
		Binary: binary,
		Args:   append(args, "--certs", filepath.Join(s.dir, "certs", name), "--admin", "127.0.0.1:0"),
		Data:   filepath.Join(s.dir, name),
		Log:    filepath.Join(s.dir, name+".log"),
	})
}

func (s *networkSite) startGateway(binary, name, host string, flags ...string) *harness.Daemon {
	args := []string{"gateway", "--providers", "127.0.0.1:8481", "--nbd", host + ":10809", "--iscsi", "off"}
	return s.start(binary, name, append(args, flags...)...)
}

func (s *networkSite) restart(d *harness.Daemon, binary string, flags ...string) *harness.Daemon {
	d.Spec.Binary = binary
	return restartWith(s.t, s.ctx, d, flags...)
}

// attach attaches an export from the other computer, and returns the server's reason if it is refused.
func (s *networkSite) attach(d *harness.Daemon, export string) error {
	uri := "nbd://" + d.Addresses.NBD + "/" + export
	_, err := harness.Run(s.ctx, s.net.On("other", "qemu-io", "-r", "-f", "raw", "-c", "read 0 4k", uri)...)
	return err
}

// expect checks whether the other computer can attach exports.
func (s *networkSite) expect(d *harness.Daemon, admitted bool, exports ...string) {
	s.t.Helper()
	for _, export := range exports {
		testenv.Eventually(s.t, export+" is served", func() error {
			err := s.attach(d, export)
			if err != nil && !strings.Contains(err.Error(), "closed to other computers") {
				return err
			}
			if (err == nil) != admitted {
				s.t.Fatalf("%s at %s: %v, want admitted = %v", export, d.Addresses.NBD, err, admitted)
			}
			return nil
		})
	}
}

// awaitAlert waits until the alert about an unconfirmed rule advises a command, or has no cause if
// command is empty.
func (s *networkSite) awaitAlert(d *harness.Daemon, subject, command string) {
	s.t.Helper()
	testenv.Eventually(s.t, fmt.Sprintf("the alert for %s advises %q", subject, command), func() error {
		st, err := d.Client.Status(s.ctx)
		i := slices.IndexFunc(st.Alerts, func(a api.Alert) bool {
			return a.Rule == api.RuleAccessUnconfirmed && a.Subject == subject && !a.Clearing
		})
		if err != nil || (i < 0 && command == "") || (i >= 0 && command != "" && strings.Contains(st.Alerts[i].Action, command)) {
			return err
		}
		return fmt.Errorf("the alerts are %+v", st.Alerts)
	})
}

// TestUpgradeKeepsOpenVolumes upgrades the node and then the gateway, goes back, and upgrades again.
// Another computer can attach the volume, its snapshot and its clone at the node throughout.
//
//weir:extra
//weir:no-race
func TestUpgradeKeepsOpenVolumes(t *testing.T) {
	old := releasetest.Binary(t)
	s := newNetworkSite(t, old)
	if s == nil {
		return
	}

	gateway := s.startGateway(old, "gw1", harness.HubAddress, "--volume", "web:4M")
	weir(t, s.ctx, gateway, "snapshot", "create", "web@noon")
	testenv.Eventually(t, "the node serves the snapshot", func() error {
		_, err := s.node.Client.CreateClone(s.ctx, api.CloneCreate{Group: "main", Point: "noon", Name: "test", Writable: true})
		return err
	})

	// The way back stays open only while a daemon has not been upgraded.
	weir(t, s.ctx, s.startGateway(old, "gw2", "127.0.0.1", "--volume", "other:4M"), "wait", "other")

	stillOpen := func() {
		t.Helper()
		s.expect(gateway, true, "web", "web@noon")
		s.expect(s.node, true, "web@test")
	}

	s.node = s.restart(s.node, weirBinary)
	weir(t, s.ctx, gateway, "volume", "access", "set", "web", "--sharing", "on")
	stillOpen()
	s.awaitAlert(s.node, "web@test", "weir volume access set web@test --host "+s.net.Address("other"))

	// A volume that the first start of the new release creates has never been open.
	narrow := "weir volume access set web --host " + s.net.Address("other")
	gateway = s.restart(gateway, weirBinary, "--volume", "fresh:4M")
	stillOpen()
	s.expect(gateway, false, "fresh")
	s.awaitAlert(gateway, "web", narrow)

	gateway = s.restart(gateway, weirBinary)
	s.expect(gateway, false, "fresh")

	// The old release opens the volume without rules, so the next upgrade must keep that one open too.
	for _, binary := range []string{old, weirBinary} {
		s.node = s.restart(s.node, binary)
		gateway = s.restart(gateway, binary)
		stillOpen()
		s.expect(gateway, true, "fresh")
	}

	s.awaitAlert(gateway, "web", narrow)
	weir(t, s.ctx, gateway, strings.Fields(narrow)[1:]...)
	stillOpen()
	s.awaitAlert(gateway, "web", "")
	s.awaitAlert(s.node, "web@test", "")

	s.awaitAlert(gateway, "fresh", "weir volume access set fresh --host all")
	weir(t, s.ctx, gateway, "volume", "access", "set", "fresh", "--host", "all")
	s.awaitAlert(gateway, "fresh", "")
	s.expect(gateway, true, "fresh")
}

// A volume that only its gateway's own computer could reach stays closed at a gateway that listens on
// the network, whichever release it comes from.
//
//weir:extra
//weir:no-race
func TestAnotherGatewayWidensNoAccess(t *testing.T) {
	old := releasetest.Binary(t)
	s := newNetworkSite(t, weirBinary)
	if s == nil {
		return
	}

	home := s.startGateway(old, "gw1", "127.0.0.1", "--volume", "upgraded/a:4M", "--volume", "old/b:4M")
	weir(t, s.ctx, home, "wait", "b") // a new cluster refuses the old release if its first session is of this one
	away := s.startGateway(weirBinary, "gw2", harness.HubAddress)
	move := func(group, volume, refusal string) {
		t.Helper()
		weir(t, s.ctx, home, "wait", volume)
		awaitSuccess(t, s.node, "group", "grant", "gw1/"+group, "--to", "gw2")
		if err := home.Stop(); err != nil {
			t.Fatal(err)
		}

		weir(t, s.ctx, away, "group", "restore", group, "--from", "gw1/"+group)
		testenv.Eventually(t, volume+" is refused", func() error {
			err := s.attach(away, volume)
			if err == nil {
				t.Fatalf("another computer has attached %s", volume)
			}
			if strings.Contains(err.Error(), refusal) {
				return nil
			}
			return err
		})
	}

	move("old", "b", "has no access rules")

	home = s.startGateway(weirBinary, "gw1", "127.0.0.1")
	weir(t, s.ctx, home, "group", "create", "new")
	weir(t, s.ctx, home, "volume", "create", "new/c", "4M")
	weir(t, s.ctx, home, "snapshot", "create", "a@noon") // the rules reach the node before the point
	move("upgraded", "a", "cannot be attached from")

	home = s.startGateway(weirBinary, "gw1", "127.0.0.1")
	move("new", "c", "has no access rules")
}
