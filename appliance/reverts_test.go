package appliance

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/gateway/access"
	"github.com/weirstor/weir/appliance/restore/revert/reverter"
	"github.com/weirstor/weir/intercept/leaf/leaftest"
	"github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/tests/testenv"
)

const revertBytes = 4 << 20 // size of each volume; together they are twice the log

// revertSite has the volumes a and b, a standby disk of a, and the points "old" and "new", which is
// the present state.
type revertSite struct {
	*System
	t   *testing.T
	dir string
}

func startRevertSite(t *testing.T, dir string) *revertSite {
	t.Helper()
	c := testConfig(t)
	c.Data, c.KeepLast, c.LogBudget, c.EpochBytes = filepath.Join(dir, "data"), -1, 4<<20, 1<<20

	c.Volumes = []config.Volume{{
		Name:      "a",
		Size:      revertBytes,
		BlockSize: 512,
	}, {
		Name:      "b",
		Size:      revertBytes - 512,
		BlockSize: 512,
	}}

	c.Disks = []config.Disk{{Volume: "a", Kind: "raw", Place: filepath.Join(dir, "a.img")}}
	return &revertSite{start(t, api.RoleAll, c), t, dir}
}

func newRevertSite(t *testing.T) *revertSite {
	t.Helper()
	s := startRevertSite(t, t.TempDir())
	t.Cleanup(func() { stop(t, s.System) })
	for _, point := range []string{"old", "new"} {
		put(t, s.System, "a", revertContent("a", point), 0)
		put(t, s.System, "b", revertContent("b", point), 0)
		if _, err := s.points.CreateSnapshot(t.Context(), api.DefaultGroup, point); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

// revertContent returns a volume's content at a point. Each point has zeroes where the other has
// data.
func revertContent(volume, point string) []byte {
	b := make([]byte, revertBytes-512)
	_, _ = rand.NewChaCha8([32]byte{volume[0], point[0]}).Read(b)
	clear(b[int(point[0])<<14:][:10_000])
	return b
}

func (s *revertSite) revert(in api.RevertRequest) api.Revert {
	s.t.Helper()
	out, err := s.reverts.Revert(s.t.Context(), api.DefaultGroup, in, func(api.Progress) {})
	if err != nil {
		s.t.Fatal(err)
	}
	return out
}

// shows checks that the volumes and the standby disk match the named points.
func (s *revertSite) shows(a, b string) {
	s.t.Helper()
	for volume, point := range map[string]string{"a": a, "b": b} {
		if want := revertContent(volume, point); !bytes.Equal(get(s.t, s.System, volume, 0, len(want)), want) {
			s.t.Errorf("volume %s is not that of point %s", volume, point)
		}
	}

	if _, err := s.verifier.Wait(s.t.Context(), "a", func(api.Progress) {}); err != nil {
		s.t.Fatal(err)
	}
	if disk, err := os.ReadFile(filepath.Join(s.dir, "a.img")); !bytes.HasPrefix(disk, revertContent("a", a)) {
		s.t.Errorf("the standby disk is not that of point %s: %v", a, err)
	}
	if left, _ := filepath.Glob(filepath.Join(s.shared.GroupDir(api.DefaultGroup), "revert-patch-*")); len(left) > 0 {
		s.t.Errorf("%v is left", left)
	}
}

// noMixture checks that each point since "new" equals either "new" or "old" entirely.
func (s *revertSite) noMixture() {
	s.t.Helper()
	points, err := s.points.Snapshots(s.t.Context(), api.DefaultGroup)
	if err != nil {
		s.t.Fatal(err)
	}

	states := map[string]string{}
	for _, p := range points {
		states[p.Name] = fmt.Sprint(p.Volumes)
	}

	for i := 0; points[i].Name != "new"; i++ {
		if state := fmt.Sprint(points[i].Volumes); state != states["old"] && state != states["new"] {
			s.t.Errorf("point %d holds a part of a revert", points[i].Point.End)
		}
	}
}

// revertKill is the variable that gives a child process the directory to revert, and the step and
// percentage at which to die.
const revertKill = "WEIR_TEST_REVERT"

// killAt runs a revert to "old" in a child process that dies at the given step. The site is stopped
// on return.
func (s *revertSite) killAt(step string, percent int) {
	s.t.Helper()
	stop(s.t, s.System)
	child := exec.CommandContext(s.t.Context(), os.Args[0], "-test.run=^TestRevertIsKilled$")
	child.Env = append(os.Environ(), fmt.Sprintf("%s=%q %q %d", revertKill, s.dir, step, percent), "TMPDIR="+s.dir)
	if out, err := child.CombinedOutput(); err == nil || child.ProcessState.Exited() {
		s.t.Fatalf("not killed at %s: %v\n%s", step, err, out)
	}
}

func revertUntilKilled(t *testing.T, order string) {
	var dir, step string
	var percent int64
	if _, err := fmt.Sscanf(order, "%q %q %d", &dir, &step, &percent); err != nil {
		t.Fatal(err)
	}

	_, err := startRevertSite(t, dir).reverts.Revert(t.Context(), api.DefaultGroup, api.RevertRequest{Point: "old"}, func(p api.Progress) {
		if p.What == step && 100*p.Done >= percent*p.Total {
			_ = syscall.Kill(os.Getpid(), syscall.SIGKILL)
			select {}
		}
	})
	t.Fatal(err)
}

// TestRevertIsKilled kills the process at each step of a two-volume revert. After a restart both
// volumes are unchanged or, once writing has begun, both are reverted. No point ever holds another
// state.
//
//weir:extra
func TestRevertIsKilled(t *testing.T) {
	if order := os.Getenv(revertKill); order != "" {
		revertUntilKilled(t, order)
	}

	s := newRevertSite(t)
	for _, c := range []struct {
		step    string
		percent int
		want    string
	}{
		{reverter.StepKeep, 0, "new"}, {reverter.StepFetch, 100, "new"},
		{reverter.StepWrite, 0, "old"}, {reverter.StepWrite, 60, "old"}, {reverter.StepWrite, 100, "old"}, {reverter.StepCommit, 0, "old"},
	} {
		testenv.Progress(t, "killed at %d %% of %s", c.percent, c.step)
		s.killAt(c.step, c.percent)
		*s = *startRevertSite(t, s.dir)
		testenv.Until(t, "a revert that has ended", func() bool { return !s.main().Reverter.Busy() })
		s.shows(c.want, c.want)
		s.revert(api.RevertRequest{Point: "new"})
	}

	s.noMixture()
}

// If a crash loses the fetched data halfway through a revert, the volumes stay closed, health
// reports it, and its advice works.
//
//weir:extra
func TestRevertStopsHalfWay(t *testing.T) {
	s := newRevertSite(t)
	s.killAt(reverter.StepWrite, 60)
	patches, _ := filepath.Glob(filepath.Join(s.shared.GroupDir(api.DefaultGroup), "revert-patch-*"))
	if len(patches) != 1 || os.Truncate(patches[0], 100) != nil {
		t.Fatalf("patches: %v", patches)
	}

	*s = *startRevertSite(t, s.dir)
	testenv.Until(t, "health that tells", func() bool { return strings.Contains(s.overview.Health().Reason, "half way") })
	if _, err := client.Dial(s.Addresses().NBD, "b"); err == nil || !strings.Contains(err.Error(), "being reverted") {
		t.Fatalf("a host attaches a volume that is half written: %v", err)
	}
	if _, err := s.points.CreateSnapshot(t.Context(), api.DefaultGroup, "mixture"); !errors.Is(err, api.ErrConflict) {
		t.Errorf("a point of it: %v", err)
	}

	advice := s.overview.Health().Action
	s.revert(api.RevertRequest{Volume: "a", Point: advice[strings.LastIndex(advice, "--at ")+len("--at "):]})
	s.shows("new", "new")
	s.noMixture()
}

// A time selects the newest point up to that time, and a name takes precedence. A refused or
// interrupted revert changes nothing.
func TestRevertChooses(t *testing.T) {
	s := newRevertSite(t)
	old := s.revert(api.RevertRequest{Point: "old", Time: time.Now(), DryRun: true}).To
	if got := s.revert(api.RevertRequest{
		Point:  "14:00",
		Time:   old.Time,
		DryRun: true,
	}).To; old.Name != "old" || got.Name != "old" {
		t.Errorf("by name %+v, by time %+v", old, got)
	}

	for in, want := range map[api.RevertRequest]error{
		{Point: "none"}:                  api.ErrNotFound,
		{Point: "old", Volume: "c"}:      api.ErrNotFound,
		{Time: old.Time.Add(-time.Hour)}: api.ErrNotFound,
		{Time: old.Time.Add(time.Hour)}:  api.ErrInvalid,
	} {
		if _, err := s.reverts.Revert(t.Context(), api.DefaultGroup, in, func(api.Progress) {}); !errors.Is(err, want) {
			t.Errorf("%+v: %v, want %v", in, err, want)
		}
	}

	if _, err := s.migrations.StartMigration(t.Context(), api.DefaultGroup, api.MigrationStart{Handover: true}); err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()

	_, err := s.reverts.Revert(ctx, api.DefaultGroup, api.RevertRequest{Point: "old"}, func(p api.Progress) {
		if p.What == reverter.StepFetch {
			if _, err := s.migrations.Cutover(t.Context(), api.DefaultGroup, func(api.Progress) {}); !errors.Is(err, api.ErrConflict) {
				t.Errorf("a cutover during a revert: %v", err)
			}
			cancel()
		}
	})
	if err == nil {
		t.Error("it was not interrupted")
	}

	s.shows("new", "new")
}

// In sync mode, a revert blocks hosts of other volumes only with confirmation, and their concurrent
// writes are not lost.
//
//weir:extra
func TestRevertInModeSync(t *testing.T) {
	s := newRevertSite(t)
	if _, err := s.groupControl.SetGroupMode(t.Context(), api.DefaultGroup, api.GroupMode{Mode: api.ModeSync}); err != nil {
		t.Fatal(err)
	}

	host, flushed := dial(t, s.System, "b"), make(chan error, 1)
	in := api.RevertRequest{Volume: "a", Point: "old"}
	if _, err := s.reverts.Revert(t.Context(), api.DefaultGroup, in, func(api.Progress) {}); !errors.Is(err, api.ErrConflict) {
		t.Fatalf("without yes: %v", err)
	}

	in.Yes = true
	_, err := s.reverts.Revert(t.Context(), api.DefaultGroup, in, func(p api.Progress) {
		if p.What == reverter.StepWrite && p.Done == 0 {
			go func() { flushed <- errors.Join(host.WriteAt(revertContent("b", "third"), 0, true), host.Close()) }()
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := <-flushed; err != nil {
		t.Error(err)
	}

	s.shows("old", "third")
}

// A grown volume keeps its size, with zeroes after the old end. A deleted volume is restored with
// its access rules.
//
//weir:extra
func TestRevertGrownAndDeleted(t *testing.T) {
	s := newRevertSite(t)
	if _, err := s.volumes.ResizeVolume(t.Context(), "b", 2*revertBytes); err != nil {
		t.Fatal(err)
	}

	put(t, s.System, "b", bytes.Repeat([]byte{1}, 1<<16), revertBytes-512)
	s.revert(api.RevertRequest{Volume: "b", Point: "old"})
	s.shows("new", "old")

	if !bytes.Equal(get(t, s.System, "b", revertBytes-512, 1<<16), make([]byte, 1<<16)) {
		t.Error("no zeroes behind the old end")
	}

	v, _ := s.main().Volume("b")
	_, err := s.shared.Access.Set(t.Context(), v.ID().UUID, "b", access.Rules{ReadOnly: true})
	if err := errors.Join(err, s.volumes.DeleteVolume(t.Context(), "b", true)); err != nil {
		t.Fatal(err)
	}

	s.revert(api.RevertRequest{Volume: "b", Point: "new"})
	s.shows("new", "new")
	if v, _ = s.main().Volume("b"); !s.shared.Access.Rules(v.ID().UUID).ReadOnly {
		t.Error("it has come back without its rules")
	}
}

// A deleted volume is not created during the fetch, so a failure or crash at that stage leaves no
// empty volume.
func TestRevertOfDeletedFails(t *testing.T) {
	s := newRevertSite(t)
	if err := s.volumes.DeleteVolume(t.Context(), "b", true); err != nil {
		t.Fatal(err)
	}

	absent := func(when string) {
		if _, err := s.main().Volume("b"); err == nil {
			t.Errorf("the volume is there %s the fetch", when)
		}
	}

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()

	_, err := s.reverts.Revert(ctx, api.DefaultGroup, api.RevertRequest{Volume: "b", Point: "old"}, func(p api.Progress) {
		if p.What == reverter.StepFetch {
			absent("during")
			cancel()
		}
	})
	if err == nil {
		t.Error("it was not interrupted")
	}

	absent("after")
}

// If one deleted volume cannot be recreated, none is, and the volume that took its name stays.
//
//weir:extra
func TestRevertFindsNameTaken(t *testing.T) {
	s := newRevertSite(t)
	if err := errors.Join(s.volumes.DeleteVolume(t.Context(), "a", true), s.volumes.DeleteVolume(t.Context(), "b", true)); err != nil {
		t.Fatal(err)
	}

	_, err := s.reverts.Revert(t.Context(), api.DefaultGroup, api.RevertRequest{Point: "old"}, func(p api.Progress) {
		if p.What == reverter.StepFetch {
			_, _ = s.volumes.CreateVolume(t.Context(), api.VolumeCreate{Name: "b", Size: 1 << 20}) // succeeds once
		}
	})
	if left := s.main().Path.Volumes(); err == nil || len(left) != 1 || left[0].Size() != 1<<20 {
		t.Errorf("%d volumes are left: %v", len(left), err)
	}
}

// In sync mode, a host that attaches during the fetch is not blocked without confirmation either.
func TestRevertMindsLateHost(t *testing.T) {
	s := newRevertSite(t)
	if _, err := s.groupControl.SetGroupMode(t.Context(), api.DefaultGroup, api.GroupMode{Mode: api.ModeSync}); err != nil {
		t.Fatal(err)
	}

	var host *client.Client
	_, err := s.reverts.Revert(t.Context(), api.DefaultGroup, api.RevertRequest{Volume: "a", Point: "old"}, func(p api.Progress) {
		if p.What == reverter.StepFetch && host == nil {
			host = dial(t, s.System, "b")
		}
	})
	if !errors.Is(err, api.ErrConflict) || host == nil {
		t.Fatalf("with a host that came late: %v", err)
	}

	_ = host.Close()
	s.shows("new", "new")
}

// TestCollidingBlockIsReplicatedAndReverted checks G6. A host replaces a block with another that has
// the same leaf, and changes nothing else.
func TestCollidingBlockIsReplicatedAndReverted(t *testing.T) {
	s := startRevertSite(t, t.TempDir())
	defer stop(t, s.System)

	holds := func(when string, want []byte) {
		t.Helper()
		if _, err := s.verifier.Wait(t.Context(), "a", func(api.Progress) {}); err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(get(t, s.System, "a", 0, len(want)), want) {
			t.Errorf("%s, the volume has the other block", when)
		}
		if disk, err := os.ReadFile(filepath.Join(s.dir, "a.img")); !bytes.HasPrefix(disk, want) {
			t.Errorf("%s, the standby disk has the other block: %v", when, err)
		}
	}

	first, second := leaftest.Colliding(t)
	points := []struct {
		name  string
		block []byte
	}{{"first", first}, {"second", second}}

	for _, p := range points {
		put(t, s.System, "a", p.block, 0)
		if _, err := s.points.CreateSnapshot(t.Context(), api.DefaultGroup, p.name); err != nil {
			t.Fatal(err)
		}
		holds("after the "+p.name+" write", p.block)
	}

	for _, p := range points {
		if !bytes.Equal(get(t, s.System, "a@"+p.name, 0, len(p.block)), p.block) {
			t.Errorf("the %s snapshot has the other block", p.name)
		}
	}

	for _, p := range points {
		s.revert(api.RevertRequest{Volume: "a", Point: p.name, Yes: true})
		holds("after the revert to the "+p.name+" snapshot", p.block)
	}
}
