package appliance

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/tests/testenv"
)

// A group whose directory or record is missing fails. Its configured volume is not created again,
// empty.
func TestMissingPartOfGroup(t *testing.T) {
	c, ctx, ok := withGroups(testConfig(t)), t.Context(), ending(t, nil)
	s := start(t, api.RoleAll, c)
	defer func() { stop(t, s) }()

	put(t, s, "web", blockOf(1), 0)
	ok(s.verifier.Wait(ctx, "web", quiet))
	c.Volumes[1].Group = "" // as if it had been moved to shop

	without := func(name string) (putBack func()) {
		stop(t, s)
		path, aside := filepath.Join(c.Data, name), filepath.Join(c.Data, "aside")
		ok(nil, errors.Join(os.RemoveAll(aside), os.Rename(path, aside), os.RemoveAll(path+".backup")))

		s = start(t, api.RoleAll, c)
		if _, _, err := s.groups.Volume("web"); err == nil {
			t.Fatalf("without %s, a volume web is served", name)
		}
		if g := shownGroup(s, "shop"); g.Health.State != api.HealthFailed || !strings.Contains(g.Health.Reason, path) {
			t.Errorf("without %s: %+v", name, g.Health)
		}

		return func() {
			stop(t, s)
			ok(nil, errors.Join(os.RemoveAll(path), os.Rename(aside, path)))
			s = start(t, api.RoleAll, c)
			hasBlock(t, s, "web", 1)
		}
	}

	without("group-records/shop.json")()
	without("groups")
	testenv.Until(t, "a restore", func() bool {
		_, err := s.gateway.DecideGroup(ctx, "shop", api.GroupAct{Act: api.ActRestore})
		return err == nil
	})

	awaitDecided(t, s, "shop")
	hasBlock(t, s, "web", 1)

	stop(t, s)
	dir := filepath.Join(c.Data, "groups", "mail")
	ok(nil, errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(filepath.Join(dir, "start-empty"), nil, 0o600)))
	s = start(t, api.RoleAll, c)
	ok(s.groups.Find("mail"))
}

// destaged waits until all writes to a volume are in its base, and returns the path of the base.
// Epochs are destaged in order, so it waits for a later write.
func destaged(t *testing.T, s *System, volume string) string {
	t.Helper()
	g, v, err := s.groups.Volume(volume)
	ending(t, nil)(nil, err)
	path := filepath.Join(g.Home.Dir(), "base-"+v.ID().String()+".raw")
	for i := range int64(2) {
		put(t, s, volume, blockOf(9), (100+i)*4096)
		testenv.Until(t, "the write is destaged", func() bool { return bytes.Equal(blockIn(t, path, 100+i), blockOf(9)) })
	}
	return path
}

// damageBase changes a byte in the first block of a volume's base, and returns the path of the
// base.
func damageBase(t *testing.T, s *System, volume string) string {
	t.Helper()
	path := destaged(t, s, volume)
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	_, err = f.WriteAt([]byte{0xff}, 9)
	ending(t, nil)(nil, errors.Join(err, f.Close()))
	return path
}

func blockIn(t *testing.T, path string, block int64) []byte {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	p := make([]byte, 4096)
	ending(t, nil)(f.ReadAt(p, block*4096))
	return p
}

// The scheduled scrub repairs a gateway's damaged block from the provider, although no host reads
// it.
func TestScheduledScrubRepairsVolume(t *testing.T) {
	c := withGroups(testConfig(t))
	c.ScrubEvery = config.Duration(300 * time.Millisecond)
	s := start(t, api.RoleAll, c)
	defer stop(t, s)
	put(t, s, "web", blockOf(1), 0)
	ending(t, nil)(s.verifier.Wait(t.Context(), "web", quiet))
	path := damageBase(t, s, "web")
	testenv.Until(t, "the repair", func() bool { return bytes.Equal(blockIn(t, path, 0), blockOf(1)) })
}

// A block without a good copy is listed by a scrub, and degrades the status until a host overwrites
// it.
func TestLostBlockIsReported(t *testing.T) {
	c, ctx := withGroups(testConfig(t)), t.Context()
	c.Replication = false
	s := start(t, api.RoleAll, c)
	defer stop(t, s)

	put(t, s, "web", blockOf(1), 0)
	damageBase(t, s, "web")
	r, err := s.scrubber.Scrub(ctx, 0, quiet)
	i := slices.IndexFunc(r.Volumes, func(v api.ScrubVolume) bool { return v.Volume == "web" })
	if err != nil || r.Sound || i < 0 || !slices.Equal(r.Volumes[i].Lost, []api.Range{{Len: 4096}}) {
		t.Fatalf("scrub: %+v, %v", r, err)
	}
	if h := s.overview.Health(); h.State != api.HealthDegraded || !strings.Contains(h.Reason, "4096 bytes of volume web are damaged") {
		t.Errorf("health: %+v", h)
	}

	put(t, s, "web", blockOf(2), 0)
	if r, err = s.scrubber.Scrub(ctx, 0, quiet); err != nil || !r.Sound || strings.Contains(s.overview.Health().Reason, "damaged") {
		t.Errorf("after the overwrite: %+v, %v, %+v", r, err, s.overview.Health())
	}
}

// Writes whose list of unsent blocks is lost are found by comparing the volume with the provider.
func TestLostShadowIsCompared(t *testing.T) {
	c, ctx, ok := withGroups(testConfig(t)), t.Context(), ending(t, nil)
	s := start(t, api.RoleAll, c)
	defer func() { stop(t, s) }()

	put(t, s, "web", bytes.Repeat(blockOf(1), 3), 0)
	ok(s.verifier.Wait(ctx, "web", quiet))
	stop(t, s)

	offline := c
	offline.Replication = false
	s = start(t, api.RoleAll, offline)
	put(t, s, "web", append(blockOf(2), make([]byte, 4096)...), 0)
	dir := filepath.Dir(destaged(t, s, "web"))
	stop(t, s)

	tables, err := filepath.Glob(filepath.Join(dir, "shadow-*.leaf"))
	if err != nil || len(tables) != 1 {
		t.Fatalf("shadows %v, %v", tables, err)
	}

	ok(nil, os.Remove(tables[0]))

	s = start(t, api.RoleAll, c)
	if r, err := s.verifier.Verify(ctx, "web", quiet); err != nil || !r.Equal {
		t.Errorf("%+v, %v", r, err)
	}

	hasBlock(t, s, "web", 2)
}
