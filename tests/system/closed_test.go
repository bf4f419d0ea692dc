package system

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/durable/recordfile"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/tests/harness"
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
func newNetworkSite(t *testing.T) *networkSite {
	machines := []string{"other"}
	network := harness.InHub(machines...)
	if network == nil {
		testenv.NeedRoot(t, "create network namespaces")
		testenv.Need(t, "ip", "nft", "qemu-io")
		inNetwork(t, machines)
		return nil
	}

	s := &networkSite{t: t, ctx: testContext(t, 5*time.Minute), dir: t.TempDir(), net: network}
	run(t, s.ctx, weirBinary, "cluster", "init", "--out", filepath.Join(s.dir, "certs"), "--nodes", "p1", "--gateways", "gw1,gw2")
	s.node = s.start("p1", "provider", "--listen", "127.0.0.1:8481", "--bootstrap", "--serve-nbd", harness.HubAddress+":10810")
	return s
}

func (s *networkSite) start(name string, args ...string) *harness.Daemon {
	return start(s.t, s.ctx, harness.Spec{
		Binary: weirBinary,
		Args:   append(args, "--certs", filepath.Join(s.dir, "certs", name), "--admin", "127.0.0.1:0"),
		Data:   filepath.Join(s.dir, name),
		Log:    filepath.Join(s.dir, name+".log"),
	})
}

func (s *networkSite) startGateway(name, host string, flags ...string) *harness.Daemon {
	args := []string{"gateway", "--providers", "127.0.0.1:8481", "--nbd", host + ":10809", "--iscsi", "off"}
	return s.start(name, append(args, flags...)...)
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

// restartUnconverted restarts a daemon without its note that the access rules are converted. Its
// data then says what that of release 0.8.0 says: a volume without rules is open.
func (s *networkSite) restartUnconverted(d *harness.Daemon, flags ...string) *harness.Daemon {
	s.t.Helper()
	if err := d.Stop(); err != nil {
		s.t.Fatal(err)
	}

	var err error
	if d == s.node {
		err = os.Remove(filepath.Join(d.Data, "closes-clones"))
	} else {
		err = forgetClosesVolumes(recordfile.File(filepath.Join(d.Data, "gateway.json")))
	}
	if err != nil {
		s.t.Fatal(err)
	}

	spec := d.Spec
	spec.Args = append(slices.Clone(spec.Args), flags...)
	return start(s.t, s.ctx, spec)
}

func forgetClosesVolumes(file recordfile.File) error {
	object, err := file.Read()
	if err != nil {
		return err
	}

	var record group.GatewayFile
	if err := file.Decode(object, &record); err != nil {
		return err
	}
	record.ClosesVolumes = false
	return file.Write(durable.On(vfs.OS{}), record)
}

// TestUpgradeKeepsOpenVolumes converts the access rules of a node and of a gateway. Another computer
// can then attach the volume, its snapshot and its clone at the node, which had no rules.
//
//weir:extra
//weir:no-race
func TestUpgradeKeepsOpenVolumes(t *testing.T) {
	s := newNetworkSite(t)
	if s == nil {
		return
	}

	gateway := s.startGateway("gw1", harness.HubAddress, "--volume", "web:4M")
	weir(t, s.ctx, gateway, "snapshot", "create", "web@noon")
	testenv.Eventually(t, "the node serves the snapshot", func() error {
		_, err := s.node.Client.CreateClone(s.ctx, api.CloneCreate{Group: "main", Point: "noon", Name: "test", Writable: true})
		return err
	})
	s.expect(gateway, false, "web")

	stillOpen := func() {
		t.Helper()
		s.expect(gateway, true, "web", "web@noon")
		s.expect(s.node, true, "web@test")
	}

	s.node = s.restartUnconverted(s.node)
	s.expect(s.node, true, "web@test")
	s.awaitAlert(s.node, "web@test", "weir volume access set web@test --host "+s.net.Address("other"))

	// A volume that the converting start creates has never been open.
	narrow := "weir volume access set web --host " + s.net.Address("other")
	gateway = s.restartUnconverted(gateway, "--volume", "fresh:4M")
	stillOpen()
	s.expect(gateway, false, "fresh")
	s.awaitAlert(gateway, "web", narrow)

	gateway = restartWith(t, s.ctx, gateway)
	s.expect(gateway, false, "fresh")

	gateway = s.restartUnconverted(gateway)
	stillOpen()
	s.expect(gateway, true, "fresh")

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
// the network, whether or not its rules were converted.
//
//weir:extra
//weir:no-race
func TestAnotherGatewayWidensNoAccess(t *testing.T) {
	s := newNetworkSite(t)
	if s == nil {
		return
	}

	home := s.restartUnconverted(s.startGateway("gw1", "127.0.0.1", "--volume", "upgraded/a:4M"))
	away := s.startGateway("gw2", harness.HubAddress)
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

	weir(t, s.ctx, home, "group", "create", "new")
	weir(t, s.ctx, home, "volume", "create", "new/c", "4M")
	weir(t, s.ctx, home, "snapshot", "create", "a@noon") // the rules reach the node before the point
	move("upgraded", "a", "cannot be attached from")

	home = s.startGateway("gw1", "127.0.0.1")
	move("new", "c", "has no access rules")
}
