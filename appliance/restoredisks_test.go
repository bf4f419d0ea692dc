package appliance

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	adminclient "github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/workflow"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

// twoGateways is node n1 with the gateways g1 and g2. Group g1/shop has the volumes web and db,
// whose first blocks hold 1 and 2.
type twoGateways struct {
	t            *testing.T
	node, g1, g2 *System
	dir          string // has the standby disks, named like their volumes
	from         string // the name by which restore finds the group
}

func startTwoGateways(t *testing.T) *twoGateways {
	x, ok := &twoGateways{t: t, dir: t.TempDir(), from: "g1/shop"}, ending(t, nil)
	authority, err := certs.NewAuthority(filepath.Join(x.dir, "ca"), time.Now())
	ok(nil, err)

	configure := func(role certs.Role, name string) config.Config {
		c := testConfig(t)
		c.Certs = filepath.Join(x.dir, name)
		ok(authority.Issue(c.Certs, role, name, time.Now()))
		if c.Bootstrap = role == certs.Node; !c.Bootstrap {
			c.Providers = []string{x.node.Addresses().Provider}
		}
		return c
	}

	x.node = start(t, api.RoleProvider, configure(certs.Node, "n1"))
	x.g1, x.g2 = start(t, api.RoleGateway, configure(certs.Gateway, "g1")), start(t, api.RoleGateway, configure(certs.Gateway, "g2"))

	t.Cleanup(func() {
		for _, s := range []*System{x.g2, x.g1, x.node} {
			stop(t, s)
		}
	})

	ok(x.g1.gateway.CreateGroup(t.Context(), api.GroupCreate{Name: "shop"}))
	for i, v := range []string{"web", "db"} {
		ok(x.g1.volumes.CreateVolume(t.Context(), api.VolumeCreate{Name: v, Size: 1 << 20, Group: "shop"}))
		put(t, x.g1, v, blockOf(byte(i+1)), 0)
		ok(x.g1.verifier.Wait(t.Context(), v, quiet))
		ok(x.g1.standbyDisks.AddDisk(t.Context(), api.DiskAdd{Volume: v, Kind: "raw", Place: filepath.Join(x.dir, v)}))
		ok(x.g1.verifier.Wait(t.Context(), v, quiet))
	}

	ok(rpc.NewRightsClient(x.node.cluster.Conn).Grant(t.Context(), &rpc.GrantRequest{Group: x.shops()[0].GetGroup(), Gateway: "g2"}))
	return x
}

// restore restores g1/shop at g2 on disks, which are given as volume, file, volume, file.
func (x *twoGateways) restore(disks ...string) error {
	in := api.GroupAct{Act: api.ActRestore, From: x.from, Disks: map[string]string{}}
	for i := 0; i < len(disks); i += 2 {
		in.Disks[disks[i]] = filepath.Join(x.dir, disks[i+1])
	}

	d, err := adminclient.New(adminclient.Options{Data: x.g2.proc.Config.Data})
	if err != nil {
		return err
	}
	defer d.Close()

	decision, err := workflow.Decide(x.t.Context(), d, x.g2.overview.Status(), "shop", in)
	if err == nil {
		_, err = decision.Wait(x.t.Context(), func(workflow.Stage) {})
	}
	return err
}

// shops returns the cluster's groups that are called shop.
func (x *twoGateways) shops() (found []*rpc.GroupStatus) {
	st, err := x.node.cluster.Refresh(x.t.Context())
	ending(x.t, nil)(nil, err)
	for _, g := range st.GetGroups() {
		if g.GetName() == "shop" {
			found = append(found, g)
		}
	}
	return found
}

// A refused restore deletes its group right after creating it, while the group may still be
// registering with the cluster.
func TestGroupDeletedAtOnceIsNotListed(t *testing.T) {
	x, ok := startTwoGateways(t), ending(t, nil)
	for range 30 {
		ok(x.g2.gateway.CreateGroup(t.Context(), api.GroupCreate{Name: "shop"}))
		ok(nil, x.g2.gateway.DeleteGroup(t.Context(), "shop"))
	}
	if shops := x.shops(); len(shops) != 1 {
		t.Errorf("the cluster lists %d groups called shop, want only that of g1", len(shops))
	}
}

// A restore whose disks or volume names do not fit is refused before it takes the group.
func TestRefusedRestoreChangesNothing(t *testing.T) {
	x, ctx, ok := startTwoGateways(t), t.Context(), ending(t, nil)
	ok(x.g1.migrations.StartMigration(ctx, "shop", api.MigrationStart{}))
	ok(x.g1.migrations.Cutover(ctx, "shop", quiet))
	ok(nil, errors.Join(os.WriteFile(filepath.Join(x.dir, "copy"), make([]byte, 1<<20), 0o600), os.WriteFile(filepath.Join(x.dir, "small"), blockOf(0), 0o600)))

	term := x.shops()[0].GetTerm()
	refused := func(want string, disks ...string) {
		t.Helper()
		if err := x.restore(disks...); err == nil || !strings.Contains(err.Error(), want) {
			t.Fatalf("%v: %v, want %q", disks, err, want)
		}
		if now := x.shops(); len(now) != 1 || now[0].GetTerm() != term || x.g2.groups.Named("shop") != nil {
			t.Fatalf("%v: the cluster has %v, want one group at term %d, and none at g2", disks, now, term)
		}
	}

	refused("recorded to hold volume db", "web", "db", "db", "web")
	ok(x.g2.volumes.CreateVolume(ctx, api.VolumeCreate{Name: "db", Size: 1 << 20}))
	refused("must be unique on a gateway")
	ok(nil, x.g2.volumes.DeleteVolume(ctx, "db", true))
	refused("no disk is given for volume db", "web", "web")
	refused("the group's volumes are: web, db", "web", "web", "db", "db", "mail", "copy")
	refused("has 4096 bytes", "web", "web", "db", "small")
	refused("is given for both", "web", "copy", "db", "copy")

	ok(nil, x.restore("web", "web", "db", "db"))
	hasBlock(t, x.g2, "web", 1)
	hasBlock(t, x.g2, "db", 2)

	if now := x.shops(); len(now) != 1 {
		t.Errorf("the restore has left an empty group in the cluster: %v", now)
	}
}

// Disks without a record of their volume are told apart by their content. A gateway does that before
// it takes the group.
func TestSwappedDisksWithoutSidecars(t *testing.T) {
	x, ctx, ok := startTwoGateways(t), t.Context(), ending(t, nil)
	ok(x.g1.migrations.StartMigration(ctx, "shop", api.MigrationStart{}))
	testenv.Until(t, "the node shows the migration", func() bool {
		return slices.ContainsFunc(x.node.overview.Status().Glances(), func(g api.Glance) bool { return g.Name == "shop" && g.Standing == api.Moving })
	})

	ok(x.g1.migrations.Cutover(ctx, "shop", quiet))
	web, db := filepath.Join(x.dir, "web"), filepath.Join(x.dir, "db")
	testenv.Eventually(t, "the node lists the disks of the cutover", func() error {
		m, err := x.node.migrations.Migration(ctx, "g1/shop")
		if err == nil && (len(m.Disks) != 2 || m.Disks[0].Place != web || m.Disks[1].Place != db) {
			t.Fatalf("%+v", m)
		}
		return err
	})

	ok(nil, errors.Join(os.Remove(web+".weir"), os.Remove(db+".weir")))
	term := x.shops()[0].GetTerm()
	_, here := x.g1.gateway.DecideGroup(ctx, "shop", api.GroupAct{Act: api.ActRestore, Disks: map[string]string{"web": db, "db": web}})

	for _, err := range []error{here, x.restore("web", "db", "db", "web")} {
		if !errors.Is(err, api.ErrConflict) || !strings.Contains(err.Error(), "seem to be swapped") {
			t.Fatalf("swapped disks: %v", err)
		}
	}

	if now := x.shops()[0].GetTerm(); now != term {
		t.Errorf("the term is %d, and was %d", now, term)
	}

	x.from = shownGroup(x.g1, "shop").ID
	ok(nil, x.restore("web", "web", "db", "db"))
	hasBlock(t, x.g2, "web", 1)

	// An overwrite cannot shrink a volume, and is refused before it takes the group.
	ok(x.g2.volumes.ResizeVolume(ctx, "web", 2<<20))
	ok(x.g2.verifier.Wait(ctx, "web", quiet))
	term = x.shops()[0].GetTerm()
	if _, err := x.g1.gateway.DecideGroup(ctx, "shop", api.GroupAct{Act: api.ActOverwrite}); err == nil || !strings.Contains(err.Error(), "has grown") ||
		x.shops()[0].GetTerm() != term {
		t.Errorf("overwrite of a larger volume: %v", err)
	}

	if list := x.g2.shared.File.Get().Unrestored; len(list) > 0 {
		t.Errorf("after the restore, %v is still recorded as not restored", list)
	}
}

// A restore that waits for the provider can be canceled, also after a restart. The group is then as
// it was.
func TestCancelRestore(t *testing.T) {
	s, ctx, ok := startTwoSites(t, "main/web"), t.Context(), ending(t, nil)
	defer func() { stop(t, s.gateway) }()

	cancel := api.GroupAct{Act: api.ActCancel}
	ending(t, api.ErrConflict)(s.gateway.gateway.DecideGroup(ctx, "main", cancel))
	ok(s.gateway.gateway.CreateGroup(ctx, api.GroupCreate{Name: "other"}))
	id := s.gateway.main().Path.ID()
	stop(t, s.node)
	ok(nil, s.gateway.main().Record.Change(func(f *group.Record) { f.Act, f.From = group.ActRestore, id }))
	stop(t, s.gateway)
	s.gateway = start(t, api.RoleGateway, s.gateway.proc.Config)

	if g := shownGroup(s.gateway, "main"); g.Deciding != api.ActRestore || g.Health.State != api.HealthStarting {
		t.Fatalf("the group is not being restored: %+v", g)
	}

	ok(s.gateway.gateway.DecideGroup(ctx, "main", cancel))
	testenv.Until(t, "the group is served", func() bool { return s.gateway.gateway.Serves("main") })
	hasBlock(t, s.gateway, "web", 'w')

	if g := shownGroup(s.gateway, "main"); g.Deciding != "" || len(g.Branches) > 0 {
		t.Errorf("after the cancellation: %+v", g)
	}
}
