package appliance

import (
	"fmt"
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

// awaitSnapshots waits until the group main has exactly these snapshots, oldest first. A name
// counts up to its first dash.
func awaitSnapshots(t *testing.T, s *System, want string) (names []string) {
	t.Helper()
	testenv.Eventually(t, "the snapshots are "+want, func() error {
		list, err := s.points.Snapshots(t.Context(), api.DefaultGroup)
		var kinds []string
		names = nil
		for _, p := range slices.Backward(list) {
			if kind, _, _ := strings.Cut(p.Name, "-"); kind != "" {
				kinds, names = append(kinds, kind), append(names, p.Name)
			}
		}

		if err != nil || strings.Join(kinds, " ") != want {
			return fmt.Errorf("they are %q, %v", names, err)
		}
		return nil
	})

	return names
}

func TestRenameCanKeepTheExpiry(t *testing.T) {
	c := testConfig(t)
	c.Volumes = []config.Volume{{Name: "v", Size: 1 << 20, BlockSize: 512}}
	s := start(t, api.RoleAll, c)
	defer stop(t, s)

	created, err := s.points.TakeSnapshot(t.Context(), "main", api.SnapshotCreate{Name: "a", ExpireSeconds: 3600})
	if err != nil || created.Expires.IsZero() {
		t.Fatalf("%+v, %v", created, err)
	}

	for _, step := range []struct {
		point string
		in    api.SnapshotName
		want  time.Time
	}{
		{"a", api.SnapshotName{Name: "b", KeepExpiry: true}, created.Expires},
		{"b", api.SnapshotName{Name: "b", KeepExpiry: true}, created.Expires},
		{"b", api.SnapshotName{Name: "c"}, time.Time{}},
		{"c", api.SnapshotName{Name: "a", KeepExpiry: true}, time.Time{}},
	} {
		got, err := s.points.NameSnapshot(t.Context(), "main", step.point, step.in)
		if err != nil || got.Name != step.in.Name || !got.Expires.Equal(step.want) {
			t.Errorf("%s with %+v: %s expires at %v, want %v: %v", step.point, step.in, got.Name, got.Expires, step.want, err)
		}
	}
}

// TestSchedulesAndExpiry moves the clock through some weeks, with a restart and a failing hook.
func TestSchedulesAndExpiry(t *testing.T) {
	const day = 24 * 3600
	pass := testClock(t)
	c := testConfig(t)
	c.Volumes = []config.Volume{{Name: "v", Size: 1 << 20, BlockSize: 512}}
	s := start(t, api.RoleAll, c)
	defer func() { stop(t, s) }()

	ctx, ok := t.Context(), ending(t, nil)

	nightly := api.ScheduleSet{
		At:            time.Now().UTC().Add(12 * time.Hour).Format("15:04"),
		Zone:          "UTC",
		ExpireSeconds: 3 * day,
		Consistent:    true,
	}

	ending(t, api.ErrConflict)(s.scheduler.SetSchedule("main", "nightly", nightly))
	hook(t, c.Data, "freeze", `echo "$WEIR_POINT" >>`+filepath.Join(c.Data, "frozen"))
	hook(t, c.Data, "thaw", "")
	ok(s.scheduler.SetSchedule("main", "nightly", nightly))
	ok(s.points.CreateSnapshot(ctx, "main", "plain"))

	for _, name := range []string{"brief", "rescued", "deleted"} {
		if p, err := s.points.TakeSnapshot(ctx, "main", api.SnapshotCreate{Name: name, ExpireSeconds: day / 2}); err != nil || p.Expires.IsZero() {
			t.Fatalf("%+v, %v", p, err)
		}
	}

	ok(s.points.NameSnapshot(ctx, "main", "rescued", api.SnapshotName{Name: "rescued"}))
	ok(nil, s.points.DeleteSnapshot(ctx, "main", "deleted"))
	ok(s.points.CreateSnapshot(ctx, "main", "deleted"))
	ok(s.main().MakeSafetyPoint(ctx, "safety"))

	stop(t, s)
	s = start(t, api.RoleAll, c)
	pass(2) // two scheduled times pass, and give one snapshot

	first := awaitSnapshots(t, s, "plain rescued deleted safety nightly")[4]
	if b, err := os.ReadFile(filepath.Join(c.Data, "frozen")); err != nil || string(b) != first+"\n" {
		t.Errorf("the freeze hook ran for %q, want %s: %v", b, first, err)
	}

	// The snapshot can be listed before the thaw hook has ended, and its lifetime counts from then.
	testenv.Until(t, "the schedule has recorded its snapshot", func() bool {
		list, err := s.scheduler.Schedules("main")
		return err == nil && list[0].Last == first
	})

	hook(t, c.Data, "freeze", "exit 1")
	pass(31)
	awaitSnapshots(t, s, "plain rescued deleted nightly")

	testenv.Until(t, "the schedule reports its failure", func() bool {
		list, err := s.scheduler.Schedules("main")
		return err == nil && strings.Contains(list[0].Error, "hook freeze") && list[0].Last == first
	})

	ok(nil, s.scheduler.DeleteSchedule("main", "nightly"))
	awaitSnapshots(t, s, "plain rescued deleted")
}
