//weir:race-soak-only
package appliance

import (
	"cmp"
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/gateway"
	"github.com/weirstor/weir/appliance/gateway/access"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/iscsi"
	"github.com/weirstor/weir/target/iscsi/initiator"
	"github.com/weirstor/weir/tests/testenv"
)

func loginTo(t *testing.T, s *System, volume, host, secret string) (*initiator.Session, error) {
	opt := initiator.Options{Name: host}
	if secret != "" {
		opt.User, opt.Secret = "alice", secret
	}
	i, err := initiator.Dial(t.Context(), s.Addresses().ISCSI, iscsi.IQN(volume), opt)
	if err == nil {
		t.Cleanup(func() { _ = i.Logout() })
	}
	return i, err
}

func chapAccess(secret string) api.Access {
	return api.Access{
		Users:       []api.AccessUser{{Name: "alice", Secret: secret}},
		Hosts:       []api.AccessEntry{{Name: "127.0.0.0/8"}},
		Sharing:     true,
		RequireAuth: new(true),
	}
}

// checkCHAP checks that two hosts can write to a volume with the secret, and that nobody gets in
// without it.
func checkCHAP(t *testing.T, s *System, volume, secret string) {
	t.Helper()
	if _, err := loginTo(t, s, volume, hostOne, ""); err == nil {
		t.Fatalf("%s admits an initiator without the secret", volume)
	}
	if rules, err := s.frontends.Access(t.Context(), volume); err != nil || rules.Admits(api.ProtocolNBD) {
		t.Fatalf("%s is open to hosts over NBD: %+v, %v", volume, rules, err)
	}

	for _, host := range []string{hostOne, hostTwo} {
		i, err := loginTo(t, s, volume, host, secret)
		if err != nil {
			t.Fatal(err)
		}
		defer i.Logout()
		if err := i.WriteAt(blockOf(9), 0, true); err != nil {
			t.Fatalf("%s cannot write: %v", host, err)
		}
	}
}

func (x *twoGateways) handOverShop(from *System) {
	ok := ending(x.t, nil)
	ok(from.migrations.StartMigration(x.t.Context(), "shop", api.MigrationStart{Handover: true}))
	ok(from.migrations.Cutover(x.t.Context(), "shop", quiet))
}

// restartAfter stops a daemon, calls change, and starts the daemon at the same provider address.
func restartAfter(t *testing.T, s *System, change func()) *System {
	c := s.proc.Config
	c.Listen = cmp.Or(s.Addresses().Provider, c.Listen)
	stop(t, s)
	change()
	return start(t, s.proc.Role, c)
}

func TestSettingsFollowTheGroup(t *testing.T) {
	x, ctx, ok := startTwoGateways(t), t.Context(), ending(t, nil)
	const first, second = "the first secret", "the second secret"
	ok(x.g1.frontends.SetAccess(ctx, "web", chapAccess(first)))
	host, err := loginTo(t, x.g1, "web", hostOne, first)
	ok(nil, err)
	reserve(t, host)
	ok(nil, host.Logout())
	ok(gateway.NewSettings(x.g1.groups).SetGroupMode(ctx, "shop", api.GroupMode{Mode: api.ModeSync}))
	ok(x.g1.volumes.SetWrites(ctx, "db", api.Writes{Writes: api.WritesCached}))
	ok(x.g1.scheduler.SetSchedule("shop", "nightly", api.ScheduleSet{Zone: "UTC", ExpireSeconds: 30 * 86400}))

	if _, err := rpc.NewClonesClient(x.g2.cluster.Conn).GroupSettings(ctx, &rpc.GroupSettingsRequest{Group: x.shops()[0].GetGroup()}); !errors.Is(err, rpc.ErrDenied) {
		t.Fatalf("a gateway that does not hold the group asks for its secrets: %v", err)
	}

	check := func(s *System, mode string, schedules int) {
		t.Helper()
		g, db, err := s.groups.Volume("db")
		ok(nil, err)
		if got := g.Record.Get().Schedules; g.Settings.Mode().Mode != mode || len(got) != schedules || !db.Cached() {
			t.Errorf("%s has mode %s, the schedules %v, and cached = %v", s.proc.CertName, g.Settings.Mode().Mode, got, db.Cached())
		}
		if rules := s.shared.Access.Rules(db.ID().UUID); !rules.Empty() || s.shared.Access.RulesLost(db.ID().UUID) {
			t.Errorf("a volume that had no rules has %+v, or counts as having lost them", rules)
		}
	}

	x.handOverShop(x.g1)
	ok(nil, x.restore())
	checkCHAP(t, x.g2, "web", first)
	check(x.g2, api.ModeSync, 1)

	ok(x.g2.volumes.CreateVolume(ctx, api.VolumeCreate{Name: "new", Size: 1 << 20, Group: "shop"}))
	for _, volume := range []string{"web", "new"} {
		ok(x.g2.frontends.SetAccess(ctx, volume, chapAccess(second)))
	}

	ok(gateway.NewSettings(x.g2.groups).SetGroupMode(ctx, "shop", api.GroupMode{Mode: api.ModeAsync}))
	ok(nil, x.g2.scheduler.DeleteSchedule("shop", "nightly"))
	x.handOverShop(x.g2)
	x.g1 = restartAfter(t, x.g1, func() {}) // the reservation is now only in its file
	ok(nil, (&twoGateways{t: t, g2: x.g1, from: "g2/shop"}).restore())
	checkCHAP(t, x.g1, "web", second)
	checkCHAP(t, x.g1, "new", second)
	check(x.g1, api.ModeAsync, 0)
}

// A failback takes the group some time before it reopens it. The gateway's outdated rules must not
// replace the newer ones meanwhile, nor after a failover that has interrupted the failback.
func TestReturningGatewaySendsNoOutdatedRules(t *testing.T) {
	x, ctx, ok := startTwoGateways(t), t.Context(), ending(t, nil)
	const secret = "the secret of the standby site"
	ok(x.g1.frontends.SetAccess(ctx, "web", chapAccess("the replaced secret")))
	g, err := x.g1.groups.Find("shop")
	ok(nil, err)
	x.handOverShop(x.g1)
	ok(nil, x.restore())
	ok(x.g2.frontends.SetAccess(ctx, "web", chapAccess(secret)))
	x.handOverShop(x.g2)

	ok(g.Remote.OpenSession(ctx, replicate.SessionRequest{
		Group:       g.Path.ID(),
		GroupName:   "shop",
		Gateway:     x.g1.shared.GatewayID,
		GatewayName: x.g1.proc.CertName,
		Takeover:    true,
		Replace:     true,
	}))

	syncAccess(t, x.g1, "shop")

	stop(t, x.g1)
	ok(x.node.failovers.Failover(ctx, api.FailoverRequest{Group: "g1/shop", Force: true}, quiet))
	x.g1 = start(t, x.g1.proc.Role, x.g1.proc.Config)
	syncAccess(t, x.g1, "shop")

	ok(nil, (&twoGateways{t: t, g2: x.g1, from: "g1/shop"}).restore())
	checkCHAP(t, x.g1, "web", secret)
}

// If the node's copy of the rules is damaged or lost after the handover, the returning gateway
// closes the volume, and does not admit the host that the other gateway has removed.
//
//weir:extra
func TestReturningGatewayDiscardsItsOutdatedRules(t *testing.T) {
	for _, damage := range []func(file string) error{
		func(file string) error { return os.WriteFile(file, []byte("damaged"), 0o600) },
		func(file string) error { return os.RemoveAll(filepath.Dir(filepath.Dir(file))) },
	} {
		x, ctx, ok := startTwoGateways(t), t.Context(), ending(t, nil)
		ok(x.g1.frontends.SetAccess(ctx, "web", api.Access{Hosts: []api.AccessEntry{{Name: "192.0.2.1"}}}))
		g, web, err := x.g1.groups.Volume("web")
		ok(nil, err)
		x.handOverShop(x.g1)
		ok(nil, x.restore())
		ok(x.g2.frontends.SetAccess(ctx, "web", api.Access{Hosts: []api.AccessEntry{{Name: "192.0.2.2"}}}))
		x.handOverShop(x.g2)
		stop(t, x.g2)

		file := filepath.Join(x.node.proc.Config.Data, "access", "groups", g.Path.ID().String())
		x.node = restartAfter(t, x.node, func() { ok(nil, damage(file)) })
		waitForNodes(t, x.g1, 1)
		ok(nil, (&twoGateways{t: t, g2: x.g1, from: "g2/shop"}).restore())
		g, err = x.g1.groups.Find("shop")
		ok(nil, err)
		testenv.Until(t, "the settings are loaded", func() bool { return !g.Record.Get().Arrival.Due })

		x.g1 = restartAfter(t, x.g1, func() {})
		removed := access.Client{Protocol: access.NBD, Addr: netip.MustParseAddr("192.0.2.1")}
		_, err = x.g1.shared.Access.Check(web.ID().UUID, "web", removed)
		if err == nil || !strings.Contains(err.Error(), "the provider does not have its access rules") {
			t.Errorf("the removed host: %v", err)
		}
	}
}

// A gateway that was failed over still has the newest rules, so a change there must reach the
// nodes.
func TestFailedOverGatewaySendsItsRules(t *testing.T) {
	x, ctx, ok := startTwoGateways(t), t.Context(), ending(t, nil)
	const secret = "the secret after the failover"
	ok(x.g1.frontends.SetAccess(ctx, "web", chapAccess("the replaced secret")))
	syncAccess(t, x.g1, "shop")
	ok(x.node.failovers.Failover(ctx, api.FailoverRequest{Group: "g1/shop", Force: true}, quiet))
	syncAccess(t, x.g1, "shop")
	ok(x.g1.frontends.SetAccess(ctx, "web", chapAccess(secret)))
	syncAccess(t, x.g1, "shop")

	ok(nil, x.restore())
	checkCHAP(t, x.g2, "web", secret)
}

// syncAccess makes a gateway read the cluster's state, and send a group's rules as it does
// periodically.
func syncAccess(t *testing.T, s *System, group string) {
	ok := ending(t, nil)
	g, err := s.groups.Find(group)
	ok(nil, err)
	ok(s.cluster.Refresh(t.Context()))
	g.AccessSender.Sync(t.Context())
}

// A restored volume is closed while the node cannot supply its rules, also across a restart, and if
// the node has lost them.
//
//weir:extra
func TestVolumesAreClosedWithoutSettings(t *testing.T) {
	for _, lost := range []bool{false, true} {
		x, ctx, ok := startTwoGateways(t), t.Context(), ending(t, nil)
		const secret = "the first secret"
		ok(x.g1.frontends.SetAccess(ctx, "web", chapAccess(secret)))
		g, web, err := x.g1.groups.Volume("web")
		ok(nil, err)
		x.handOverShop(x.g1)
		stop(t, x.g1)
		file := filepath.Join(x.node.proc.Config.Data, "access", "groups", g.Path.ID().String())
		ok(nil, errors.Join(os.Rename(file, file+".aside"), os.Mkdir(file, 0o700))) // reading it fails
		ok(nil, x.restore())
		x.g2 = restartAfter(t, x.g2, func() {})

		for _, s := range []string{"", secret} {
			if _, err := loginTo(t, x.g2, "web", hostOne, s); err == nil {
				t.Fatal("a host has logged in before the rules were loaded")
			}
		}

		g, err = x.g2.groups.Find("shop")
		ok(nil, err)
		if h := x.g2.overview.Health(); !strings.Contains(h.Reason, "access rules have not been loaded") {
			t.Errorf("health: %+v", h)
		}

		x.node = restartAfter(t, x.node, func() {
			ok(nil, errors.Join(os.Remove(file), os.Rename(file+".aside", file)))
			if lost {
				ok(nil, os.RemoveAll(filepath.Join(x.node.proc.Config.Data, "access")))
			}
		})

		testenv.Until(t, "the settings are loaded", func() bool { return !g.Record.Get().Arrival.Due })
		g.AccessSender.Sync(ctx) // waits for the end of the loading
		if !lost {
			checkCHAP(t, x.g2, "web", secret)
			continue
		}

		x.g2 = restartAfter(t, x.g2, func() {})
		remote := access.Client{Protocol: access.NBD, Addr: netip.MustParseAddr("192.0.2.1")}
		if _, err := x.g2.shared.Access.Check(web.ID().UUID, "web", remote); err == nil {
			t.Error("a volume whose rules are lost is open")
		}

		ok(x.g2.frontends.SetAccess(ctx, "web", api.Access{Hosts: []api.AccessEntry{{Name: api.AllHosts}}}))
		ok(x.g2.shared.Access.Check(web.ID().UUID, "web", remote))
	}
}

// Nodes that join later get the settings, and a node that has missed a change does not bring the
// old secret back.
//
//weir:extra
func TestSettingsOfTheNewestNodeCount(t *testing.T) {
	x, ctx, ok := startTwoGateways(t), t.Context(), ending(t, nil)
	ok(x.g1.frontends.SetAccess(ctx, "web", chapAccess("the old secret")))
	g, err := x.g1.groups.Find("shop")
	ok(nil, err)
	authority, err := certs.OpenAuthority(filepath.Join(x.dir, "ca"))
	ok(nil, err)

	var last *System
	for _, name := range []string{"n2", "n3"} {
		c := testConfig(t)
		c.Certs = filepath.Join(x.dir, name)
		c.Join = x.node.Addresses().Provider
		ok(authority.Issue(c.Certs, certs.Node, name, time.Now()))
		last = start(t, api.RoleProvider, c)
		defer stop(t, last)
		testenv.Eventually(t, "the new node has the settings", func() error {
			_, err := os.Stat(filepath.Join(c.Data, "access", "groups", g.Path.ID().String()))
			return err
		})
	}

	waitForNodes(t, x.g1, 3)
	defer stop(t, restartAfter(t, last, func() {
		ok(x.g1.frontends.SetAccess(ctx, "web", chapAccess("the new secret")))
		x.handOverShop(x.g1)
		stop(t, x.g1)
	}))

	waitForNodes(t, x.g2, 3)
	ok(nil, x.restore())
	checkCHAP(t, x.g2, "web", "the new secret")
}
