package appliance

import (
	"bytes"
	"encoding/hex"
	"os"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/tests/testenv"
)

// startWithDefaults starts a new node without optional settings, and a gateway whose volumes web
// and db have a point.
func startWithDefaults(t *testing.T) (node, gateway *System) {
	nodeConfig, c := siteConfigs(t)
	nodeConfig.DiskPlaces = config.Default().DiskPlaces
	node = start(t, api.RoleProvider, nodeConfig)
	t.Cleanup(func() { stop(t, node) })

	c.Providers = []string{node.Addresses().Provider}
	c.Volumes = []config.Volume{{Name: "web", Size: 1 << 20}, {Name: "db", Size: 1 << 20}}
	gateway = start(t, api.RoleGateway, c)
	t.Cleanup(func() { stop(t, gateway) })

	for _, volume := range []string{"web", "db"} {
		put(t, gateway, volume, blockOf(1), 0)
		ending(t, nil)(gateway.verifier.Wait(t.Context(), volume, quiet))
	}

	return node, gateway
}

func TestNewNodeHasMinimumRetention(t *testing.T) {
	node, _ := startWithDefaults(t)
	if m, err := node.API().Locks.MinimumRetention(t.Context()); err != nil || m.Days != 7 {
		t.Errorf("the minimum retention is %d days, %v; want 7", m.Days, err)
	}
}

// A cluster takes the leaf key of its test, and otherwise a random one.
func TestLeafKeyOfANewCluster(t *testing.T) {
	keyWith := func(value string) string {
		c := testConfig(t)
		c.Volumes = []config.Volume{{Name: "web", Size: 1 << 20}}
		t.Setenv(testenv.LeafKeyVariable, value)
		s := start(t, api.RoleAll, c)
		defer stop(t, s)

		testenv.Until(t, "the gateway has the key", func() bool { return !s.main().Path.LeafKey().IsZero() })
		return hex.EncodeToString(s.main().Path.LeafKey().Bytes())
	}

	if want := testenv.LeafKey(t.Name()); keyWith(want) != want {
		t.Error("the cluster has not taken the key of the test")
	}
	if first, second := keyWith(""), keyWith(""); first == second {
		t.Error("two clusters have the same key")
	}
}

func TestRuleSaysThatTheMinimumKeepsTheJournal(t *testing.T) {
	node, gateway := startWithDefaults(t)
	withJournal := func(seconds uint32) api.RetentionSet {
		return api.RetentionSet{Retention: api.Retention{Daily: 7, JournalSeconds: seconds}}
	}

	for i, step := range []struct {
		at      *System
		in      api.RetentionSet
		seconds uint32
		longer  bool
	}{
		{gateway, withJournal(48 * 3600), 48 * 3600, false},
		{gateway, withJournal(0), 48 * 3600, true},
		{gateway, api.RetentionSet{Default: true}, 48 * 3600, true},
		{node, withJournal(0), 0, false},
	} {
		plan, err := step.at.policies.SetRetention(t.Context(), "main", step.in)
		if err != nil || plan.Retention.JournalSeconds != step.seconds || (plan.JournalNote() != "") != step.longer {
			t.Errorf("step %d: %+v, %v", i, plan, err)
		}

		now, err := node.policies.Retention(t.Context(), "main")
		if err != nil || now.Retention != plan.Retention || now.Default != plan.Default {
			t.Errorf("step %d has announced %+v, but the group has %+v: %v", i, plan, now, err)
		}
	}
}

func TestNewNodeLimitsPlacesOfDisks(t *testing.T) {
	ctx, ok, refused := t.Context(), ending(t, nil), ending(t, api.ErrInvalid)
	node, gateway := startWithDefaults(t)
	add := func(at *System, volume, place string) (api.Disk, error) {
		return at.standbyDisks.AddDisk(ctx, api.DiskAdd{Volume: volume, Kind: "raw", Place: place, Policy: "resync"})
	}

	images, standby := t.TempDir(), t.TempDir()
	unrelated, content := filepath.Join(images, "other.img"), noiseOf(1, 1<<20)
	ok(nil, os.WriteFile(unrelated, content, 0o600))

	// The gateway can choose neither an existing file, nor a new one, nor a server.
	refused(add(gateway, "web", unrelated))
	refused(add(gateway, "web", filepath.Join(images, "new.img")))
	refused(gateway.standbyDisks.AddDisk(ctx, api.DiskAdd{Volume: "web", Kind: "nbd", Place: "nbd+unix:///web?socket=" + images + "/socket"}))

	// The node's administrator can. The gateway may then add new files beside that disk, but still
	// overwrite nothing there.
	ok(add(node, "web", filepath.Join(images, "web.img")))
	ok(gateway.verifier.Wait(ctx, "web", quiet))
	ok(add(gateway, "db", filepath.Join(images, "db.img")))
	refused(add(gateway, "db", unrelated))

	refused(add(gateway, "db", filepath.Join(standby, "db.img")))
	ok(node.policies.SetDefaults(ctx, api.DefaultsSet{StandbyDirectory: &standby}))
	ok(add(gateway, "db", filepath.Join(standby, "db.img")))

	if got, err := os.ReadFile(unrelated); err != nil || !bytes.Equal(got, content) {
		t.Errorf("the unrelated image has changed: %v", err)
	}
}

// A disk that a node has used without limits stays usable under the default ones.
func TestExistingDiskStaysAllowed(t *testing.T) {
	ctx, ok := t.Context(), ending(t, nil)
	nodeConfig, c := siteConfigs(t)
	nodeConfig.Listen = testenv.Address(t)
	nodeConfig.MinimumDays, nodeConfig.DiskPlaces = 0, []string{"anywhere"}
	node := start(t, api.RoleProvider, nodeConfig)

	c.Providers = []string{nodeConfig.Listen}
	c.Volumes = []config.Volume{{Name: "web", Size: 1 << 20}}
	gateway := start(t, api.RoleGateway, c)
	defer stop(t, gateway)

	place := filepath.Join(t.TempDir(), "web.img")
	put(t, gateway, "web", blockOf(1), 0)
	ok(gateway.verifier.Wait(ctx, "web", quiet))
	ok(gateway.standbyDisks.AddDisk(ctx, api.DiskAdd{Volume: "web", Kind: "raw", Place: place}))
	stop(t, node)

	nodeConfig.MinimumDays = config.Default().MinimumDays
	nodeConfig.DiskPlaces = nil
	node = start(t, api.RoleProvider, nodeConfig)
	defer stop(t, node)

	put(t, gateway, "web", blockOf(2), 0)
	testenv.Until(t, "the disk has the new write", func() bool {
		got, _ := os.ReadFile(place)
		return bytes.HasPrefix(got, blockOf(2))
	})

	if m, err := node.API().Locks.MinimumRetention(ctx); err != nil || m.Days != 0 {
		t.Errorf("the existing cluster has got a minimum retention of %d days, %v", m.Days, err)
	}
}
