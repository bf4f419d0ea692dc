package appliance

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/backup"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/tests/testenv"
)

// withGroups gives a gateway the volumes main/v, shop/web and mail/box.
func withGroups(c config.Config) config.Config {
	c.Volumes = []config.Volume{{Name: "v", Size: 1 << 20}, {
		Name:  "web",
		Group: "shop",
		Size:  1 << 20,
	}, {
		Name:  "box",
		Group: "mail",
		Size:  1 << 20,
	}}
	return c
}

// ending returns a function that takes the results of a call, and fails the test unless its error
// is want.
func ending(t *testing.T, want error) func(any, error) {
	return func(_ any, err error) {
		t.Helper()
		if !errors.Is(err, want) {
			t.Fatalf("%v, want %v", err, want)
		}
	}
}

func blockOf(b byte) []byte { return bytes.Repeat([]byte{b}, 4096) }

func hasBlock(t *testing.T, s *System, export string, b byte) {
	t.Helper()
	if got := get(t, s, export, 0, 4096); !bytes.Equal(got, blockOf(b)) {
		t.Errorf("%s has %d, want %d", export, got[0], b)
	}
}

func shownGroup(s *System, name string) api.Group {
	g, _ := s.groups.Named(name).Describe()
	return g
}

func awaitDecided(t *testing.T, s *System, name string) {
	t.Helper()
	testenv.Until(t, "group "+name+" follows", func() bool {
		g := shownGroup(s, name)
		return g.Deciding == "" && g.Health.State == api.HealthOK && !g.Moved
	})
}

// bystander writes to a volume over one connection until end is called. end fails the test if the
// writer was disturbed.
func bystander(t *testing.T, s *System, group, volume string) (end func()) {
	host, before := dial(t, s, volume), shownGroup(s, group)
	var writing daemon.Closers

	var last byte
	write := func(context.Context) {
		last++
		if err := host.WriteAt(blockOf(last), 0, true); err != nil {
			t.Errorf("a write to %s: %v", volume, err)
		}
	}

	writing.Every("writes", 20*time.Millisecond, write)

	return func() {
		t.Helper()
		ok := ending(t, nil)
		ok(nil, writing.Close())
		write(t.Context())
		ok(nil, host.Close())
		ok(s.points.CreateSnapshot(t.Context(), group, "afterwards"))
		hasBlock(t, s, volume+"@afterwards", last)
		if now := shownGroup(s, group); !now.Opened.Equal(before.Opened) || now.Timeline != before.Timeline || now.Migration != "" {
			t.Errorf("group %s was %+v, and is %+v", group, before, now)
		}
	}
}

// The settings, points, clones, hooks and reverts of one group do not affect another, also after a
// restart.
func TestGroupsKeepTheirOwn(t *testing.T) {
	c, ctx, ok := withGroups(testConfig(t)), t.Context(), ending(t, nil)
	c.Limit = "800Mbit"
	ran := filepath.Join(t.TempDir(), "ran")
	for _, name := range []string{"freeze", "thaw", "groups/shop/freeze", "groups/shop/thaw"} {
		hook(t, c.Data, name, "echo "+name+" $WEIR_GROUP >>"+ran)
	}

	s := start(t, api.RoleAll, c)
	defer func() { stop(t, s) }()

	put(t, s, "web", blockOf(1), 0)
	put(t, s, "box", blockOf(2), 0)
	ok(s.points.ConsistentSnapshot(ctx, "shop", "noon"))
	ending(t, api.ErrConflict)(s.points.ConsistentSnapshot(ctx, "mail", "noon"))

	if text, _ := os.ReadFile(ran); string(text) != "groups/shop/freeze shop\ngroups/shop/thaw shop\n" {
		t.Errorf("hooks that ran: %s", text)
	}

	ending(t, api.ErrNotFound)(s.points.Snapshot(ctx, "mail", "noon"))
	ok(s.clones.CreateClone(ctx, api.CloneCreate{Group: "shop", Point: "noon", Name: "test"}))
	ok(s.points.CreateSnapshot(ctx, "mail", "test"))
	hasBlock(t, s, "web@test", 1)
	hasBlock(t, s, "box@test", 2)

	end := bystander(t, s, "mail", "box")
	put(t, s, "web", blockOf(3), 0)
	ok(s.reverts.Revert(ctx, "shop", api.RevertRequest{Point: "noon", Yes: true}, quiet))
	hasBlock(t, s, "web", 1)

	on, objective, weight := true, 7.0, 300
	ok(s.groupControl.ChangeGroup(ctx, "shop", api.GroupChange{
		Throttle:  &on,
		Objective: &objective,
		Weight:    &weight,
		Limit:     &api.LimitChange{Schedule: "8Mbit"},
	}))

	ok(s.groupControl.SetGroupMode(ctx, "shop", api.GroupMode{Mode: api.ModeSync}))
	ok(s.policies.SetRetention(ctx, "shop", api.RetentionSet{Retention: api.Retention{Last: 7}}))
	ok(s.policies.SetQuota(ctx, "shop", api.QuotaSet{Bytes: 1}))
	end()

	stop(t, s)

	s = start(t, api.RoleAll, c)
	const usual = "async false 0 100 800Mbit true 300 0 false"
	for name, want := range map[string]string{
		"shop": "sync true 7 300 8Mbit false 7 1 true",
		"mail": usual,
		"main": usual,
	} {
		g := shownGroup(s, name)
		rule, _ := s.alerting.LagRule(name)
		kept, err := s.policies.Retention(ctx, name)
		ok(nil, err)
		quota, err := s.policies.Quota(ctx, name)
		ok(nil, err)
		got := fmt.Sprintln(g.Mode.Mode, g.Rates.Throttle, g.ObjectiveSeconds, g.Weight, g.Limit.InForce, s.groups.Named(name).Home.Traffic.Common.Load() != nil,
			rule.Limit, quota.Bytes, kept.Retention.Last == 7)
		if got != want+"\n" {
			t.Errorf("group %s: %swant %s", name, got, want)
		}
	}
}

// Two groups are cut over and taken back at the same time, by each decision, while a host writes to
// a third.
func TestDecisionsDisturbNoOtherGroup(t *testing.T) {
	ctx, ok := t.Context(), ending(t, nil)
	s := start(t, api.RoleAll, withGroups(testConfig(t)))
	defer stop(t, s)
	defer bystander(t, s, "mail", "box")()

	for i, act := range []string{api.ActTakeover, api.ActOverwrite, api.ActRestore} {
		put(t, s, "web", blockOf(byte(i+1)), 0)
		host := dial(t, s, "web")
		old, v, err := s.groups.Volume("web")
		ok(nil, err)

		for _, name := range []string{"shop", "main"} {
			ok(s.migrations.StartMigration(ctx, name, api.MigrationStart{Handover: true}))
		}

		for _, name := range []string{"shop", "main"} {
			ok(s.migrations.Cutover(ctx, name, quiet))
			if act == api.ActRestore { // it refuses an attached host
				_ = host.Close()
			}
			ok(s.gateway.DecideGroup(ctx, name, api.GroupAct{Act: act}))
		}

		awaitDecided(t, s, "shop")
		awaitDecided(t, s, "main")
		if list := s.frontends.Sessions(); len(list) != 1 || list[0].Volume != "box" {
			t.Errorf("sessions after %s: %+v", act, list)
		}

		_ = host.Close()
		hasBlock(t, s, "web", byte(i+1))
		if _, err := old.AwaitCommit(ctx, math.MaxUint64, quiet); err == nil || v.WriteAt(blockOf(9), 0, false) == nil {
			t.Error("a late call to the closed group succeeds")
		}
	}

	ending(t, api.ErrConflict)(s.gateway.DecideGroup(ctx, "shop", api.GroupAct{Act: api.ActRestore, From: "gateway/mail"}))
}

// A damaged group keeps the names of its volumes reserved. The other groups keep serving, also
// while it is restored.
func TestDamagedGroup(t *testing.T) {
	c, ctx, ok := withGroups(testConfig(t)), t.Context(), ending(t, nil)
	s := start(t, api.RoleAll, c)
	defer func() { stop(t, s) }()

	put(t, s, "web", blockOf(1), 0)
	ok(s.verifier.Wait(ctx, "web", quiet))

	damage := func(file string) {
		stop(t, s)
		ok(nil, errors.Join(os.WriteFile(filepath.Join(c.Data, file), []byte("junk"), 0o600), os.RemoveAll(filepath.Join(c.Data, file+".backup"))))
		s = start(t, api.RoleAll, c)
		if h := s.overview.Health(); h.State != api.HealthDegraded || !strings.Contains(h.Reason, "shop") || shownGroup(s, "shop").Health.State != api.HealthFailed {
			t.Errorf("health with a damaged %s: %+v", file, h)
		}
		if _, err := s.volumes.CreateVolume(ctx, api.VolumeCreate{Name: "web", Size: 1 << 20}); err == nil || len(s.overview.Status().Volumes) != 2 {
			t.Fatalf("with a damaged %s an empty volume has the name of its volume", file)
		}
	}

	c.Volumes[1].Group = "" // as if it had been moved to shop
	damage("groups/shop/checkpoint")
	ending(t, api.ErrUnavailable)(s.verifier.Verify(ctx, "", quiet))
	end := bystander(t, s, "mail", "box")
	ok(s.gateway.DecideGroup(ctx, "shop", api.GroupAct{Act: api.ActRestore}))
	awaitDecided(t, s, "shop")
	end()
	hasBlock(t, s, "web", 1)
	damage("group-records/shop.json")
	put(t, s, "box", blockOf(2), 0)
}

func TestCreateAndDeleteGroups(t *testing.T) {
	c, ctx, ok, conflict := testConfig(t), t.Context(), ending(t, nil), ending(t, api.ErrConflict)
	s := start(t, api.RoleAll, c)
	defer func() { stop(t, s) }()

	web := api.VolumeCreate{Name: "web", Size: 1 << 20, Group: "shop"}
	ending(t, api.ErrNotFound)(s.volumes.CreateVolume(ctx, web))
	ending(t, api.ErrInvalid)(s.gateway.CreateGroup(ctx, api.GroupCreate{Name: "../shop"}))
	conflict(s.gateway.CreateGroup(ctx, api.GroupCreate{Name: "main"}))
	conflict(nil, s.gateway.DeleteGroup(ctx, "main"))

	create := func() {
		ok(s.gateway.CreateGroup(ctx, api.GroupCreate{Name: "shop"}))
		ok(s.volumes.CreateVolume(ctx, web))
		put(t, s, "web", blockOf(1), 0)
		ok(s.points.CreateSnapshot(ctx, "shop", "noon"))
	}

	create()
	conflict(s.volumes.CreateVolume(ctx, api.VolumeCreate{Name: "web", Size: 1 << 20}))
	conflict(nil, s.gateway.DeleteGroup(ctx, "shop"))
	var saved bytes.Buffer
	ok(nil, s.overview.Backup(&saved))

	if files, err := backup.Load(&saved, t.TempDir()); !slices.Contains(files, "group-records/shop.json") {
		t.Errorf("a backup has %v: %v", files, err)
	}

	ok(nil, s.volumes.DeleteVolume(ctx, "web", true))
	hasBlock(t, s, "web@noon", 1)
	old, err := s.groups.Find("shop")
	ok(nil, errors.Join(err, s.gateway.DeleteGroup(ctx, "shop")))
	ending(t, api.ErrNotFound)(nil, old.Settings.ChangeWeight(5))

	if _, err := old.MakePoint(ctx, "late", old.Path.Seal); err == nil {
		t.Error("a point of a deleted group was made")
	}

	create()
	ok(s.migrations.StartMigration(ctx, "shop", api.MigrationStart{Handover: true}))
	ok(s.migrations.Cutover(ctx, "shop", quiet))
	ok(nil, s.gateway.DeleteGroup(ctx, "shop"))
	stop(t, s)

	// The leftovers of a crash during a creation, and during a deletion before and after the
	// directory is removed.
	for file, text := range map[string]string{
		"group-records/new.json": "{}",
		"group-records/a.json":   `{"deleted":{}}`,
		"groups/a/checkpoint":    "",
		"group-records/b.json":   `{"deleted":{"aside":"b.branch-1"}}`,
	} {
		path := filepath.Join(c.Data, file)
		ok(nil, errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)))
	}

	s = start(t, api.RoleAll, c)
	left, _ := filepath.Glob(filepath.Join(c.Data, "groups", "*", "checkpoint"))
	if len(s.groups.All()) != 2 || s.groups.Named("new").Current().Group == nil || len(left) != 3 || !strings.Contains(left[2], "shop.branch-") {
		t.Errorf("%d groups, and the folders %v; want main, new, and shop's put aside", len(s.groups.All()), left)
	}

	for i := len(s.groups.All()); i < config.GroupsMax; i++ {
		s.groups.AddLocked(group.NewEntry(s.shared, fmt.Sprint("g", i), time.Now()))
	}

	conflict(s.gateway.CreateGroup(ctx, api.GroupCreate{Name: "onemore"}))
}

// If a restore brings a volume with the name of another group's volume, the existing volume stays
// available to its hosts.
func TestNameStaysWithItsVolume(t *testing.T) {
	c, ok := withGroups(testConfig(t)), ending(t, nil)
	s := start(t, api.RoleAll, c)
	put(t, s, "web", blockOf(1), 0)
	mail, err := s.groups.Find("mail")
	ok(nil, err)
	ok(mail.Path.CreateVolume(intercept.VolumeSpec{Name: "web", Size: 1 << 20}))
	stop(t, s)
	s = start(t, api.RoleAll, c)
	defer stop(t, s)

	hasBlock(t, s, "web", 1)
	if g := shownGroup(s, "mail"); !strings.Contains(g.Error, "so has group shop") {
		t.Errorf("the group that came later: %+v", g.Health)
	}
}
