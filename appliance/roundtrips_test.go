package appliance

import (
	"context"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

// roundTripAttempts is large because some limits leave no slack, and an overloaded computer spoils several
// attempts in a row. The first attempt normally suffices.
const roundTripAttempts = 20

// wantRoundTrips fails unless an operation makes at most the given number of calls in sequence. On a busy
// computer, a call may be answered before a concurrent one has begun. That only raises the count, so one
// attempt within the limit is proof. prepare precedes each attempt.
func wantRoundTrips(t *testing.T, what string, most int, prepare func(name string), do func(ctx context.Context, name string) error) {
	t.Helper()

	var counts []int
	for i := range roundTripAttempts {
		name := fmt.Sprint(what, i)
		prepare(name)

		var account rpc.Account
		if err := do(rpc.WithAccount(t.Context(), &account), name); err != nil {
			t.Fatal(err)
		}

		counts = append(counts, account.RoundTrips())
		if counts[i] > 0 && counts[i] <= most {
			t.Logf("%s: %v round trips", what, counts)
			return
		}
		testenv.Progress(t, "%s has taken %d round trips", what, counts[i])
	}
	t.Errorf("%s took %v round trips, want at most %d", what, counts, most)
}

// revertOnce reverts with ctx, and then deletes the snapshot of the earlier state. That snapshot is
// named after the second, so the next attempt would otherwise need a further call to find a free name.
func revertOnce(ctx context.Context, t *testing.T, s *System, in api.RevertRequest) error {
	out, err := s.reverts.Revert(ctx, api.DefaultGroup, in, quiet)
	if err != nil {
		return err
	}
	return s.points.DeleteSnapshot(t.Context(), api.DefaultGroup, out.Before)
}

// The groups of a moment share their round trips.
func TestMomentRoundTrips(t *testing.T) {
	const size = 16
	c := testConfig(t)
	var groups []string
	for i := range size {
		groups = append(groups, fmt.Sprint("g", i))
		c.Groups = append(c.Groups, config.Group{Name: groups[i]})
		c.Volumes = append(c.Volumes, config.Volume{Name: fmt.Sprint("v", i), Group: groups[i], Size: 1 << 20})
	}

	s := start(t, api.RoleAll, c)
	defer stop(t, s)

	create := func(name string) {
		for _, v := range c.Volumes {
			put(t, s, v.Name, blockOf(1), 0)
		}
		ending(t, nil)(s.points.CreateMoment(t.Context(), api.MomentCreate{Name: name, Groups: groups}))
	}

	wantRoundTrips(t, "show", size, create, func(ctx context.Context, name string) error {
		moment, err := s.points.Moment(ctx, groups[0], name)
		if err == nil && len(moment.Points) != size {
			t.Errorf("the moment has %d points, want %d", len(moment.Points), size)
		}
		return err
	})
	wantRoundTrips(t, "delete", 2*size, create, func(ctx context.Context, name string) error {
		return s.points.DeleteMoment(ctx, groups[0], name)
	})
}

// A revert of all volumes lists their changes together, and waits for their standby disks together.
func TestRevertRoundTrips(t *testing.T) {
	const size = 32
	c := testConfig(t)
	for i := range size {
		c.Volumes = append(c.Volumes, config.Volume{Name: fmt.Sprint("v", i), Size: 1 << 20})
	}

	s := start(t, api.RoleAll, c)
	defer stop(t, s)

	change := func(name string) {
		put(t, s, "v0", blockOf(1), 0)
		ending(t, nil)(s.points.CreateSnapshot(t.Context(), api.DefaultGroup, name))
		put(t, s, "v0", blockOf(2), 0)
	}

	wantRoundTrips(t, "preview", size/2, change, func(ctx context.Context, name string) error {
		_, err := s.reverts.Revert(ctx, api.DefaultGroup, api.RevertRequest{Point: name, DryRun: true}, quiet)
		return err
	})
	wantRoundTrips(t, "revert", size, change, func(ctx context.Context, name string) error {
		return revertOnce(ctx, t, s, api.RevertRequest{Point: name})
	})
}

// The volumes of a verification share their round trips, within a group and across groups.
func TestVerifyRoundTrips(t *testing.T) {
	const size, callsPerVolume = 12, 4
	c := testConfig(t)
	for i := range size {
		volume := config.Volume{Name: fmt.Sprint("v", i), Size: 1 << 20}
		if i >= size/2 {
			volume.Group = fmt.Sprint("g", i)
			c.Groups = append(c.Groups, config.Group{Name: volume.Group})
		}
		c.Volumes = append(c.Volumes, volume)
	}

	s := start(t, api.RoleAll, c)
	defer stop(t, s)
	for _, v := range c.Volumes {
		put(t, s, v.Name, blockOf(1), 0)
		ending(t, nil)(s.verifier.Wait(t.Context(), v.Name, quiet))
	}

	wantRoundTrips(t, "verify", size*callsPerVolume/2, func(string) {}, func(ctx context.Context, _ string) error {
		result, err := s.verifier.Verify(ctx, "", quiet)
		if !result.Equal || len(result.Volumes) != size {
			t.Errorf("the result is %+v, want %d equal volumes", result, size)
		}
		return err
	})
}

// On a long line, these calls are most of the time that a small revert takes. Most commands that name
// a point begin with a lookup.
func TestPointRoundTrips(t *testing.T) {
	c := testConfig(t)
	c.Volumes = []config.Volume{{Name: "v", Size: 1 << 20}}
	s := start(t, api.RoleAll, c)
	defer stop(t, s)

	change := func(name string) {
		put(t, s, "v", blockOf(1), 0)
		ending(t, nil)(s.points.CreateSnapshot(t.Context(), api.DefaultGroup, name))
		put(t, s, "v", blockOf(2), 0)
	}

	wantRoundTrips(t, "list", 1, change, func(ctx context.Context, _ string) error {
		_, err := s.points.Snapshots(ctx, api.DefaultGroup)
		return err
	})
	wantRoundTrips(t, "lookup", 1, change, func(ctx context.Context, name string) error {
		_, err := s.points.Snapshot(ctx, api.DefaultGroup, name)
		return err
	})
	wantRoundTrips(t, "rename", 4, change, func(ctx context.Context, name string) error {
		_, err := s.points.NameSnapshot(ctx, api.DefaultGroup, name, api.SnapshotName{Name: name + "-new"})
		return err
	})
	wantRoundTrips(t, "delete", 4, change, func(ctx context.Context, name string) error {
		return s.points.DeleteSnapshot(ctx, api.DefaultGroup, name)
	})
	wantRoundTrips(t, "revert", 16, change, func(ctx context.Context, name string) error {
		return revertOnce(ctx, t, s, api.RevertRequest{Point: name, Volume: "v"})
	})
}

// The command at the home gateway checks every group twice: to show the effects, and to confirm them.
func TestFailbackChecksShareRoundTrips(t *testing.T) {
	const size = 8
	x, ctx, ok := startTwoGateways(t), t.Context(), ending(t, nil)
	for i := range size - 1 {
		name := fmt.Sprint("v", i)
		ok(x.g1.gateway.CreateGroup(ctx, api.GroupCreate{Name: name}))
		ok(x.g1.volumes.CreateVolume(ctx, api.VolumeCreate{Name: name, Size: 1 << 20, Group: name}))
		put(t, x.g1, name, blockOf(1), 0)
		ok(x.g1.standbyDisks.AddDisk(ctx, api.DiskAdd{Volume: name, Kind: "raw", Place: filepath.Join(x.dir, name)}))
		ok(x.g1.verifier.Wait(ctx, name, quiet))
	}

	away := api.FailoverGroupsRequest{Groups: []string{"g1"}, Force: true, Serve: true, Gateway: "g2"}
	ok(x.node.failovers.FailoverGroups(ctx, away, quiet))

	scope := api.FailbackScope{Machine: "g1"}
	ok(x.node.failbacks.RequestFailback(ctx, api.FailbackRequest{FailbackScope: scope, Hold: true}))

	wantRoundTrips(t, "check", 2*size, func(string) {}, func(ctx context.Context, _ string) error {
		run, err := x.g1.failbacks.RequestFailback(ctx, api.FailbackRequest{FailbackScope: scope})
		if err == nil && len(run.Effects) != size {
			t.Errorf("the effects are %q, want one for each of %d groups", run.Effects, size)
		}
		return err
	})
}
