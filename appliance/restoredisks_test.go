package appliance

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	adminclient "github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/workflow"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/internal/group"
	"github.com/weirstor/weir/replicate/rpc"
)

// twoGateways is node n1 with the gateways g1 and g2. Group g1/shop has the volumes web and db, whose first blocks hold 1 and 2.
type twoGateways struct {
	t            *testing.T
	node, g1, g2 *System
	dir          string // has the standby disks, named like their volumes
}

func startTwoGateways(t *testing.T) *twoGateways {
	x, ok := &twoGateways{t: t, dir: t.TempDir()}, ending(t, nil)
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
	return x
}

// restore restores g1/shop at g2 on disks, which are given as volume, file, volume, file.
func (x *twoGateways) restore(disks ...string) error {
	in := api.GroupAct{Act: api.ActRestore, From: "g1/shop", Disks: map[string]string{}}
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

// A restore whose disks or volume names do not fit is refused before it takes the group, whether or not the gateway can see the group's volumes.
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
	record := x.g2.groups.Named(api.DefaultGroup).Record // a real volume would cost g2 the right to take a group without a grant
	ok(nil, record.Change(func(f *group.Record) { f.Volumes = []group.RecordedVolume{{Name: "db"}} }))
	refused("a gateway has each name once")
	ok(nil, record.Change(func(f *group.Record) { f.Volumes = nil }))
	ok(rpc.NewRightsClient(x.node.cluster.Conn).Grant(ctx, &rpc.GrantRequest{Group: x.shops()[0].GetGroup(), Gateway: "g2"}))
	refused("recorded to hold volume db", "web", "db", "db", "web")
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
