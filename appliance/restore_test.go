package appliance

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/weirstor/weir/admin"
	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/internal/gate"
	"github.com/weirstor/weir/appliance/migrate"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/target"
)

// A restore that was cut off after it had put the group aside goes on with what it had filled, and what was put aside is
// known.
func TestRestoreCutOff(t *testing.T) {
	g := mainHome(t, t.TempDir())
	old, filled := createPath(t, g, api.DefaultGroup, "old"), createPath(t, g, "main.restoring", "new")
	if err := errors.Join(old.Close(), filled.Close()); err != nil {
		t.Fatal(err)
	}
	if err := g.record.change(func(f *groupFile) { f.Act, f.From = actRestore, filled.ID() }); err != nil {
		t.Fatal(err)
	}
	r := &restorer{home: g, proc: g.proc}
	if done, err := r.finishRestore(); done || err != nil {
		t.Fatalf("with the group in its place: %v, %v", done, err)
	}
	if err := r.putAside(); err != nil {
		t.Fatal(err)
	}
	next := mainHome(t, g.proc.cfg.Data) // what the next process finds
	if err := restoreIfDecided(t.Context(), next, nil); err != nil {
		t.Fatal(err)
	}
	group, err := g.openPath()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := group.Volume("new"); err != nil {
		t.Errorf("the group is not what was filled: %v", err)
	}
	if err := group.Close(); err != nil {
		t.Error(err)
	}
	if b := next.branches(); len(b) != 1 || b[0].Group != old.ID().String() {
		t.Errorf("branches: %+v", b)
	}
	if f := next.record.get(); f.Act != actRestored {
		t.Errorf("act %q after the restore", f.Act)
	}
}

// Writes that a cutover holds without having come to its fence fail when the system stops, so that the frontends can close.
func TestHeldWritesEndAtStop(t *testing.T) {
	c := config.Default()
	c.Data, c.LogBudget = t.TempDir(), 256<<20
	shared := newCommon(&process{cfg: c, log: slog.New(slog.DiscardHandler), journal: admin.NewJournal()}, nil, nil, nil, nil, nil)
	if err := shared.open(); err != nil {
		t.Fatal(err)
	}
	g, err := recoverGroup(newEntry(shared, api.DefaultGroup, time.Now()).home, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	defer g.close()
	v, err := g.path.CreateVolume(intercept.VolumeSpec{Name: "v", Size: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	g.path.Hold()
	x := &migration{g: g, m: &migrate.Migration{ID: "m", State: migrate.Fenced}}
	written := make(chan error, 1)
	go func() { written <- v.WriteAt(make([]byte, 4096), 0, false) }()
	g.attach("migration", x)
	if err := g.release(); err != nil {
		t.Fatal(err)
	}
	if err := <-written; !errors.Is(err, target.ErrFenced) {
		t.Errorf("a held write: %v", err)
	}
	if _, _, _, err := x.begin(t.Context()); !errors.Is(err, api.ErrUnavailable) {
		t.Errorf("a cutover after that: %v", err)
	}
}

// What a running cutover serves is not withdrawn by a decision that is then refused.
func TestWithdrawnWhileRunning(t *testing.T) {
	s := start(t, api.RoleAll, testConfig(t))
	defer stop(t, s)
	g := s.main()
	if _, err := s.volumes.CreateVolume(t.Context(), api.VolumeCreate{Name: "v", Size: 1 << 20}); err != nil {
		t.Fatal(err)
	}
	if _, err := s.verifier.Wait(t.Context(), "v", quiet); err != nil {
		t.Fatal(err)
	}
	_, end, err := g.gate.Begin(t.Context(), gate.Op{Kind: gate.Cutover})
	if err != nil {
		t.Fatal(err)
	}
	defer end()
	_, err = s.gateway.DecideGroup(t.Context(), api.DefaultGroup, api.GroupAct{Act: api.ActRestore, From: g.path.ID().String()})
	if !errors.Is(err, api.ErrConflict) || !strings.Contains(err.Error(), "cutover") {
		t.Errorf("while a cutover runs: %v", err)
	}
}

// A restore for which the disk has no room is given up instead of being fetched again and again.
func TestHopeless(t *testing.T) {
	for _, c := range []struct {
		err  error
		want bool
	}{
		{fmt.Errorf("base at 0: %w", syscall.ENOSPC), true}, {fmt.Errorf("volume: %w", chain.ErrPartial), true},
		{fmt.Errorf("taking the group: %w", context.DeadlineExceeded), false},
	} {
		if got := hopeless(c.err); got != c.want {
			t.Errorf("%v: %v, want %v", c.err, got, c.want)
		}
	}
}

// TestRestoreOnUsedDisk: a disk that somebody uses is refused before the group is taken from its holder; so is one that is not there.
func TestRestoreOnUsedDisk(t *testing.T) {
	c := testConfig(t)
	c.Volumes = []config.Volume{{Name: "v", Size: 4 << 20, BlockSize: 4096}}
	s := start(t, api.RoleAll, c)
	defer stop(t, s)
	disk := filepath.Join(t.TempDir(), "v.img")
	if err := os.WriteFile(disk, make([]byte, 4<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	used, err := vfs.OS{}.Claim(disk)
	if err != nil {
		t.Fatal(err)
	}
	defer used.Close()
	for path, want := range map[string]error{disk: api.ErrConflict, disk + ".none": api.ErrInvalid} {
		a := api.GroupAct{Act: api.ActRestore, From: s.main().path.ID().String(), Disks: map[string]string{"v": path}}
		if _, err := s.gateway.DecideGroup(t.Context(), api.DefaultGroup, a); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", path, err, want)
		}
	}
	put(t, s, "v", make([]byte, 4096), 0) // it holds the group still
	if f := s.main().record.get(); f.Act != actNone {
		t.Errorf("it was decided to %s", f.Act)
	}
}

// A group whose volumes a host writes to is not replaced by another one: the command was meant for another gateway.
func TestRestoreOverUsedVolumes(t *testing.T) {
	c := testConfig(t)
	c.Volumes = []config.Volume{{Name: "v", Size: 4 << 20, BlockSize: 4096}}
	s := start(t, api.RoleAll, c)
	defer stop(t, s)
	host := dial(t, s, "v")
	defer func() { _ = host.Close() }()
	_, err := s.gateway.DecideGroup(t.Context(), api.DefaultGroup, api.GroupAct{Act: api.ActRestore, From: "gw1/main"})
	if !errors.Is(err, api.ErrConflict) {
		t.Errorf("restore over a volume in use: %v, want %v", err, api.ErrConflict)
	}
	if err := errors.Join(host.WriteAt(make([]byte, 4096), 0, false), host.Flush()); err != nil {
		t.Errorf("the host can not go on: %v", err)
	}
}

// mainHome returns the home of group main in the data directory dir, without a running gateway.
func mainHome(t *testing.T, dir string) *groupHome {
	t.Helper()
	c := config.Default()
	c.Data, c.LogBudget = dir, 256<<20
	shared := newCommon(&process{cfg: c, log: slog.New(slog.DiscardHandler), journal: admin.NewJournal()}, nil, nil, nil, nil, nil)
	if err := shared.open(); err != nil {
		t.Fatal(err)
	}
	return newEntry(shared, api.DefaultGroup, time.Now()).home
}

// createPath creates a write path with one volume in the named directory below DATA/groups.
func createPath(t *testing.T, home *groupHome, dir, volume string) *intercept.Group {
	t.Helper()
	if err := os.MkdirAll(home.shared.groupFolder(""), 0o700); err != nil {
		t.Fatal(err)
	}
	path, err := intercept.Create(home.shared.groupFolder(dir), home.pathOptions())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := path.CreateVolume(intercept.VolumeSpec{Name: volume, Size: 1 << 20}); err != nil {
		t.Fatal(err)
	}
	return path
}
