package appliance

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/target/iscsi/initiator"
	"github.com/weirstor/weir/tests/testenv"
)

// refusedWith checks that err is a conflict whose text or advice contains each of parts.
func refusedWith(t *testing.T, err error, parts ...string) {
	t.Helper()
	if !errors.Is(err, api.ErrConflict) {
		t.Fatalf("%v, want a conflict", err)
	}
	text := err.Error() + "\n" + api.ProblemOf(err).Action
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("the refusal lacks %q:\n%s", part, text)
		}
	}
}

func TestSettingsThatAPairRefuses(t *testing.T) {
	base := testConfig(t)
	base.Providers = []string{"127.0.0.1:1"}

	for advice, change := range map[string]func(*config.Config){
		"set writes to stable":     func(c *config.Config) { c.Writes = config.WritesCached },
		"remove the setting certs": func(c *config.Config) { c.Certs = c.Data + "-certs" },
		"move that directory":      func(c *config.Config) { c.Certs = c.Data + "/pair/certs" },
		"over TCP":                 func(c *config.Config) { c.NBD += ",unix:/run/nbd" },
	} {
		c := base
		change(&c)
		_, err := StartOn(t.Context(), api.RoleGateway, c, slog.New(slog.DiscardHandler), Storage{InPair: true})
		refusedWith(t, err, advice)
	}

	refusedWith(t, joinObstacles(PairConfigObstacles(api.RoleAll, base)), "weir up", "weir provider")
	base.Certs = base.Data + "/other"
	if found := PairConfigObstacles(api.RoleGateway, base); found != nil {
		t.Errorf("certificates in the data directory: %v", found)
	}
}

// Each obstacle is reported with advice that removes it, and cannot come back while the gateway is
// one of a pair.
func TestObstaclesToPairing(t *testing.T) {
	c, ctx, ok := pairConfig(t), t.Context(), ending(t, nil)
	s := startOn(t, c, Storage{})
	defer stop(t, s)

	outside := t.TempDir()
	image, link := filepath.Join(outside, "image"), filepath.Join(c.Data, "elsewhere")
	ok(nil, errors.Join(os.WriteFile(image, blockOf(1), 0o600), os.Symlink(outside, link)))
	ok(s.points.CreateSnapshot(ctx, api.DefaultGroup, "one"))
	cache := func() error { return second(s.volumes.SetWrites(ctx, "v", api.Writes{Writes: api.WritesCached})) }

	adopt := func(name string) error {
		return second(s.volumes.CreateVolume(ctx, api.VolumeCreate{Name: name, Adopt: image}))
	}

	clone := func() error {
		return second(s.clones.CreateClone(ctx, api.CloneCreate{
			Group:    api.DefaultGroup,
			Point:    "one",
			Name:     "c",
			Writable: true,
			Places:   map[string]string{"v": filepath.Join(outside, "clone")},
		}))
	}

	ok(nil, errors.Join(cache(), clone(), adopt("adopted")))
	protectMachine(t, s) // its cached writes are no obstacle
	refusedWith(t, s.EnterPair(), "4 things", "weir volume writes v stable", "weir volume move adopted", "weir clone delete c", link)

	if s.proc.InPair() {
		t.Fatal("the gateway is one of a pair despite the refusal")
	}

	ok(s.volumes.SetWrites(ctx, "v", api.Writes{Writes: api.WritesStable}))
	ok(s.gateway.CreateGroup(ctx, api.GroupCreate{Name: "shop"}))
	ok(s.verifier.Wait(ctx, "adopted", quiet))
	refusedWith(t, second(s.regrouper.RegroupVolume(ctx, "adopted", api.VolumeMove{Group: "main", CopyImage: true}, quiet)), "weir group create")
	ok(s.regrouper.RegroupVolume(ctx, "adopted", api.VolumeMove{Group: "shop", CopyImage: true}, quiet))
	ok(nil, errors.Join(s.clones.DeleteClone(ctx, "c", false), os.Remove(link)))
	testenv.Eventually(t, "the link to the image is removed", s.EnterPair)

	refusedWith(t, cache(), "a takeover would lose")
	refusedWith(t, adopt("again"), "weir volume import")
	refusedWith(t, clone(), "without --place")
	refusedWith(t, second(s.gateway.DecideGroup(ctx, "shop", api.GroupAct{Act: api.ActRestore, Disks: map[string]string{"adopted": image}})), "without --disk")

	if found := s.PairObstacles(); found != nil {
		t.Errorf("refused requests have left obstacles: %v", found)
	}

	ok(nil, s.LeavePair())
	ok(nil, cache())
}

// A host that was fenced before or after pairing stays fenced in a takeover, even without APTPL. A
// single gateway forgets that.
func TestPairKeepsReservationsWithoutAPTPL(t *testing.T) {
	c, ok := pairConfig(t), ending(t, nil)
	s := startOn(t, c, Storage{})
	defer func() { stop(t, s) }()

	rule(t, s, api.Access{Sharing: true})
	holder, err := login(t, s, initiator.Options{Name: hostOne})
	ok(nil, err)
	reserveWith(t, holder, 0)
	ok(nil, s.EnterPair())

	for _, inPair := range []bool{true, false} {
		stop(t, s)
		s = startOn(t, c, Storage{InPair: inPair})
		other, err := login(t, s, initiator.Options{Name: hostTwo})
		ok(nil, err)
		if err := other.WriteAt(blockOf(1), 0, false); (err != nil) != inPair {
			t.Errorf("in a pair: %v; the write of the fenced host: %v", inPair, err)
		}
	}
}

func TestLogBudgetInAPair(t *testing.T) {
	c, ok := pairConfig(t), ending(t, nil)
	c.LogBudget = config.Default().LogBudget
	s := startOn(t, c, Storage{InPair: true})
	defer stop(t, s)

	for _, step := range []struct {
		do   func() error
		want int64
	}{{func() error { return nil }, 1 << 30}, {s.LeavePair, 4 << 30}, {s.EnterPair, 1 << 30}} {
		ok(nil, step.do())
		if got := shownGroup(s, api.DefaultGroup).Log.BudgetBytes; got != step.want {
			t.Errorf("the budget is %d, want %d", got, step.want)
		}
	}

	if c.SetByFlag("log_budget"); c.LogBudgetInPair() != c.LogBudget {
		t.Errorf("a budget that was given became %v", c.LogBudgetInPair())
	}
}
