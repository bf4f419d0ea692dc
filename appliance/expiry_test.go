package appliance

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/daemon/wallclock"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/tests/testenv"
)

// testClock returns a function that sets the clocks of the systems that start later to some days
// from now.
func testClock(t *testing.T) (pass func(days int)) {
	clock := filepath.Join(t.TempDir(), "clock")
	pass = func(days int) { ending(t, nil)(nil, durable.Replace(clock, fmt.Appendf(nil, "%dh", 24*days))) }
	pass(0)
	t.Setenv(wallclock.Variable, clock)
	return pass
}

func hasSnapshot(t *testing.T, s *System, group, name string) bool {
	list, err := s.points.Snapshots(t.Context(), group)
	ending(t, nil)(nil, err)
	return slices.ContainsFunc(list, func(p api.Snapshot) bool { return p.Name == name })
}

// Expiry keeps the newest snapshot of a schedule that really exists, and deletes a snapshot of
// several groups in all or none of them.
func TestExpiryKeepsWhatIsNeeded(t *testing.T) {
	const day = 24 * time.Hour
	pass, ctx, ok := testClock(t), t.Context(), ending(t, nil)
	s := start(t, api.RoleAll, withGroups(testConfig(t)))
	defer stop(t, s)

	ok(s.points.CreateMoment(ctx, api.MomentCreate{
		Name:          "both",
		Groups:        []string{"main", "shop"},
		ExpireSeconds: 3600,
	}))

	ok(s.clones.CreateClone(ctx, api.CloneCreate{Group: "shop", Point: "both", Name: "drill"}))
	for _, name := range []string{"older", "real"} {
		p, err := s.points.CreateSnapshot(ctx, "main", name)
		ok(nil, err)
		ok(nil, s.main().SetLifetime(name, ident.Seq(p.Point.End), group.Lifetime{Keep: time.Hour, Schedule: "nightly"}))
	}

	// The record also has a later snapshot that the provider never got, and a schedule that fails
	// because it has no hook.
	ok(nil, s.main().SetLifetime("discarded", s.main().Path.Ledger().Committed.End, group.Lifetime{Keep: 30 * day, Schedule: "nightly"}))
	ok(nil, s.main().Record.Change(func(r *group.Record) {
		r.Schedules = []group.Schedule{{
			Name:        "nightly",
			ScheduleSet: api.ScheduleSet{ExpireSeconds: 3600, Consistent: true},
			Since:       time.Now(),
		}}
	}))

	ok(s.points.TakeSnapshot(ctx, "main", api.SnapshotCreate{Name: "last", ExpireSeconds: 3600}))

	pass(2)
	testenv.Until(t, "the gateway has dealt with every expiry of main", func() bool { return !hasSnapshot(t, s, "main", "last") })

	for name, want := range map[string]bool{"older": false, "real": true, "both": true} {
		if got := hasSnapshot(t, s, "main", name); got != want {
			t.Errorf("snapshot %s exists: %v, want %v", name, got, want)
		}
	}

	testenv.Until(t, "the status shows the failing schedule", func() bool { return len(shownGroup(s, "main").FailingSchedules) == 1 })
	s.alerting.Evaluate(time.Now())
	s.alerting.Evaluate(time.Now().Add(6 * time.Minute))

	if list := s.alerting.Alerts().Items; !slices.ContainsFunc(list, func(a api.Alert) bool { return a.Rule == api.RuleSchedule && a.Group == "main" }) {
		t.Errorf("no alert for the schedule: %+v", list)
	}

	ok(nil, s.clones.DeleteClone(ctx, "drill", true))
	testenv.Until(t, "the snapshot of both groups expires", func() bool { return !hasSnapshot(t, s, "main", "both") && !hasSnapshot(t, s, "shop", "both") })
	if !hasSnapshot(t, s, "main", "real") {
		t.Error("the schedule has lost its only snapshot")
	}
}

// The status lists a deleted volume while points contain it. Its unnamed points expire after the
// period of the retention rule, unless a revert has brought the volume back.
func TestPointsOfDeletedVolumesExpire(t *testing.T) {
	pass, ctx, ok := testClock(t), t.Context(), ending(t, nil)
	s := start(t, api.RoleAll, withGroups(testConfig(t)))
	defer stop(t, s)

	for group, volume := range map[string]string{"shop": "web", "mail": "box"} {
		put(t, s, volume, blockOf(1), 0)
		ok(s.points.CreateSnapshot(ctx, group, "noon"))
		put(t, s, volume, blockOf(2), 0)
		ok(s.verifier.Wait(ctx, volume, quiet))
		ok(nil, s.volumes.DeleteVolume(ctx, volume, true))
	}

	pointsWith := func(group, volume string) (n int) {
		list, err := s.points.Snapshots(ctx, group)
		ok(nil, err)
		for _, p := range list {
			if slices.ContainsFunc(p.Volumes, func(v api.SnapshotVolume) bool { return v.Name == volume }) {
				n++
			}
		}
		return n
	}

	awaitListed := func(group string, points int) (v api.DeletedVolume) {
		t.Helper()
		testenv.Eventually(t, fmt.Sprintf("group %s lists %d points of a deleted volume", group, points), func() error {
			list := shownGroup(s, group).DeletedVolumes
			if v = append(list, api.DeletedVolume{})[0]; v.Points != points {
				return fmt.Errorf("%+v", list)
			}
			return nil
		})
		return v
	}

	web, box := pointsWith("shop", "web"), pointsWith("mail", "box")
	if v := awaitListed("shop", web); v.Name != "web" || v.Snapshots != 1 || web < 2 || v.Expires.Sub(v.Deleted).Round(24*time.Hour) != 9*24*time.Hour {
		t.Errorf("%+v", v)
	}

	awaitListed("mail", box)

	pass(8)
	ok(s.reverts.Revert(ctx, "mail", api.RevertRequest{Volume: "box", Point: "noon"}, quiet))
	awaitListed("mail", 0)

	if got := pointsWith("shop", "web"); got != web {
		t.Errorf("after 8 days, %d of %d points are left", got, web)
	}

	pass(10)
	awaitListed("shop", 1)
	hasBlock(t, s, "web@noon", 1)

	if web, now := pointsWith("shop", "web"), pointsWith("mail", "box"); web != 1 || now <= box {
		t.Errorf("web is in %d points, want 1; box is in %d, want more than %d", web, now, box)
	}
}

// The points of a deleted volume also hold the history of the group's other volumes. A group that
// gets a point every few days loses none of them. Once it is idle, they expire, and the newest
// point stays.
func TestDeletedVolumeInActiveGroup(t *testing.T) {
	pass, ctx, ok := testClock(t), t.Context(), ending(t, nil)
	s := start(t, api.RoleAll, withGroups(testConfig(t)))
	defer stop(t, s)

	write := func(volume string, b byte) {
		put(t, s, volume, blockOf(b), 0)
		ok(s.verifier.Wait(ctx, volume, quiet))
	}

	ok(s.volumes.CreateVolume(ctx, api.VolumeCreate{Name: "scratch", Group: "mail", Size: 1 << 20}))
	write("scratch", 1)
	write("box", 2)

	newest := func() string {
		return fmt.Sprintf("box@%d", s.groups.Named("mail").Current().Group.Path.Ledger().Committed.End)
	}

	history := newest()
	ok(nil, s.volumes.DeleteVolume(ctx, "scratch", true))

	awaitExpiry := func(days int) {
		t.Helper()
		testenv.Eventually(t, fmt.Sprintf("the points expire %d days after the deletion", days), func() error {
			list := shownGroup(s, "mail").DeletedVolumes
			if len(list) != 1 || list[0].Expires.Sub(list[0].Deleted).Round(24*time.Hour) != time.Duration(days)*24*time.Hour {
				return fmt.Errorf("%+v", list)
			}
			return nil
		})
	}

	awaitExpiry(9)

	pass(7)
	testenv.Until(t, "the clock has moved", func() bool { return time.Until(s.proc.Clock.Now()) > 6*24*time.Hour })
	write("box", 3)
	pass(12)
	awaitExpiry(16)
	hasBlock(t, s, history, 2)

	pass(17)
	testenv.Until(t, "the points have expired", func() bool { return len(shownGroup(s, "mail").DeletedVolumes) == 0 })
	hasBlock(t, s, newest(), 3)
}
