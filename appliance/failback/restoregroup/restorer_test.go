package restoregroup

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/weirstor/weir/admin"
	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
)

// deletedPoints is a cluster whose points are deleted before they can be pinned.
type deletedPoints struct{}

func (deletedPoints) Pin(context.Context, string, ...*rpc.Point) (func(), error) {
	return nil, apierr.FromCluster(rpc.ErrUnknown)
}

// A failback continues if retention deletes the newest point before the failback has pinned it.
func TestFailbackOutlivesAPoint(t *testing.T) {
	id := ident.GroupID{UUID: ident.NewUUID()}
	f := &failback{g: &group.Group{}, follower: newFollower(&group.Group{}, deletedPoints{}), from: id}
	gone := replicate.Head{Point: ident.Point{Group: id, Timeline: ident.Timeline{UUID: ident.NewUUID()}, End: 999}}
	if err := f.round(t.Context(), gone); err != nil || f.describe().Rounds != 0 {
		t.Errorf("%v, %+v", err, f.describe())
	}
}

// A restore that was interrupted after setting the old group aside resumes with the data it had
// fetched, and remembers the old group.
func TestRestoreCutOff(t *testing.T) {
	t.Run("between the renames", func(t *testing.T) { testRestoreCutOff(t, (*restorer).putAside) })
	t.Run("after both renames", func(t *testing.T) {
		testRestoreCutOff(t, func(r *restorer) error { return errors.Join(r.putAside(), r.renameFilled()) })
	})
}

func testRestoreCutOff(t *testing.T, untilCrash func(*restorer) error) {
	g := mainHome(t, t.TempDir())
	old, filled := createPath(t, g, api.DefaultGroup, "old"), createPath(t, g, "main.restoring", "new")
	if err := errors.Join(old.Close(), filled.Close()); err != nil {
		t.Fatal(err)
	}
	if err := g.Record.Change(func(f *group.Record) { f.Act, f.From = group.ActRestore, filled.ID() }); err != nil {
		t.Fatal(err)
	}

	r := &restorer{home: g, proc: g.Proc}
	if done, err := r.finishRestore(); done || err != nil {
		t.Fatalf("with the group in its place: %v, %v", done, err)
	}
	if err := untilCrash(r); err != nil {
		t.Fatal(err)
	}

	next := mainHome(t, g.Proc.Config.Data) // the state that the next process finds
	if _, err := RestoreIfDecided(t.Context(), next, nil); err != nil {
		t.Fatal(err)
	}

	path, err := g.OpenPath()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := path.Volume("new"); err != nil {
		t.Errorf("the group is not what was filled: %v", err)
	}
	if err := path.Close(); err != nil {
		t.Error(err)
	}
	if b := next.Branches(); len(b) != 1 || b[0].Group != old.ID().String() {
		t.Errorf("branches: %+v", b)
	}
	if f := next.Record.Get(); f.Act != group.ActRestored || f.Placing {
		t.Errorf("after the restore, the act is %q, and placing is %t", f.Act, f.Placing)
	}
}

// A restore that does not fit on the disk is abandoned instead of retried forever.
func TestHopeless(t *testing.T) {
	for _, c := range []struct {
		err  error
		want bool
	}{
		{fmt.Errorf("base at 0: %w", syscall.ENOSPC), true}, {fmt.Errorf("volume: %w", chain.ErrPartial), true},
		{fmt.Errorf("taking the group: %w", context.DeadlineExceeded), false},
	} {
		if got := isPermanent(c.err); got != c.want {
			t.Errorf("%v: %v, want %v", c.err, got, c.want)
		}
	}
}

// mainHome returns the home of group main in the data directory dir, without a running gateway.
func mainHome(t *testing.T, dir string) *group.Home {
	t.Helper()
	c := config.Default()
	c.Data, c.LogBudget = dir, 256<<20

	shared := group.NewShared(&daemon.Process{
		Config:   c,
		Log:      slog.New(slog.DiscardHandler),
		EventLog: admin.NewEventLog(),
	}, new(cluster.Client), nil, nil, nil, nil)

	if err := shared.Open(); err != nil {
		t.Fatal(err)
	}
	return group.NewEntry(shared, api.DefaultGroup, time.Now()).Home
}

// createPath creates a write path with one volume in the named directory below DATA/groups.
func createPath(t *testing.T, home *group.Home, dir, volume string) *intercept.Group {
	t.Helper()
	if err := os.MkdirAll(home.Shared.GroupDir(""), 0o700); err != nil {
		t.Fatal(err)
	}

	path, err := intercept.Create(home.Shared.GroupDir(dir), home.PathOptions())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := path.CreateVolume(intercept.VolumeSpec{Name: volume, Size: 1 << 20}); err != nil {
		t.Fatal(err)
	}
	return path
}
