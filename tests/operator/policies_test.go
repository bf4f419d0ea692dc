package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
)

// The commands that decide how long recovery points are kept: locks, schedules and names.

// lockQuota is the quota that is set with a lock. No sequence fills it.
const lockQuota = 256 << 20

func setLock(at, name string, days uint32, shorten bool) command {
	line := fmt.Sprintf("group lock %s %d --quota %d", name, days, lockQuota) + option(shorten, "--shorten")
	c := plain(at, line, func(ctx context.Context, _ *world, d *client.Client) error {
		return errorOf(d.SetLock(ctx, name, api.LockSet{Days: days, QuotaBytes: lockQuota, Shorten: shorten}))
	})
	c.unlocks = shorten
	return c
}

// thinPoints must spare snapshots, pinned points and those of the group's own lock.
func thinPoints(at, name string) command {
	return plain(at, "snapshot thin "+name+" --yes", func(ctx context.Context, _ *world, d *client.Client) error {
		return errorOf(d.ThinPoints(ctx, name, api.ThinRequest{}))
	})
}

// checkLocks checks that every point that was locked before the step is still there, with its name,
// even if a command names it.
func (m *model) checkLocks(after *state, scope []command) error {
	if slices.ContainsFunc(scope, func(c command) bool { return c.unlocks }) {
		return nil
	}
	for point, name := range m.now.locked {
		if now, ok := after.locked[point]; !ok || name != "" && now != name {
			return violated(ruleLocks, "point %s with the name %q is still locked: %v, with the name %q", point.Digest, name, ok, now)
		}
	}
	return nil
}

// setSchedule sets a daily schedule. Its first snapshot is hours away, so that a sequence does not
// depend on the time of day.
func setSchedule(at, group, name string, expire time.Duration) command {
	in := api.ScheduleSet{
		At:            time.Now().UTC().Add(12 * time.Hour).Format("15:04"),
		Zone:          "UTC",
		ExpireSeconds: int64(expire.Seconds()),
	}

	return command{
		at:    at,
		line:  fmt.Sprintf("snapshot schedule set %s --group %s --at %s --zone UTC --expire %v", name, group, in.At, expire),
		names: true,
		run: func(ctx context.Context, w *world, d *client.Client) (promise, error) {
			w.scheduled.Store(at+"/"+group, true)
			_, err := client.Do(ctx, d, calls.SetSchedule, calls.SetScheduleIn{OfSchedule: calls.OfSchedule{Group: group, Schedule: name}, Body: in})
			return func(_ *model, after *state) error {
				if got := after.schedules[at+"/"+group+"/"+name]; got != in.ExpireSeconds {
					return fmt.Errorf("its snapshots expire after %d seconds", got)
				}
				return nil
			}, err
		},
	}
}

func deleteSchedule(at, group, name string) command {
	return command{
		at:    at,
		line:  fmt.Sprintf("snapshot schedule delete %s --group %s", name, group),
		names: true,
		run: func(ctx context.Context, _ *world, d *client.Client) (promise, error) {
			_, err := client.Do(ctx, d, calls.DeleteSchedule, calls.OfSchedule{Group: group, Schedule: name})
			return func(_ *model, after *state) error {
				if _, ok := after.schedules[at+"/"+group+"/"+name]; ok {
					return errors.New("the schedule is still there")
				}
				return nil
			}, err
		},
	}
}

// observeSchedules adds the schedules to s. To save calls, it asks only about the groups that a
// command has tried to give one.
func (w *world) observeSchedules(ctx context.Context, s *state) error {
	for _, gw := range gateways {
		for _, g := range s.status[gw].Groups {
			if _, ok := w.scheduled.Load(gw + "/" + g.Name); !ok || g.Health.State == api.HealthFailed {
				continue
			}
			list, err := client.Do(ctx, w.api(gw), calls.ListSchedules, calls.OfGroup{Group: g.Name})
			if err != nil {
				return err
			}
			for _, x := range list.Items {
				s.schedules[gw+"/"+g.Name+"/"+x.Name] = x.ExpireSeconds
			}
		}
	}

	return nil
}

// namePoint makes a snapshot of the newest point that has no name.
func namePoint(at, group, name string) command {
	return command{
		at:    at,
		line:  fmt.Sprintf("snapshot name %s/VOLUME@NEWEST-UNNAMED %s", group, name),
		names: true,
		run: func(ctx context.Context, _ *world, d *client.Client) (promise, error) {
			points, err := d.Snapshots(ctx, group)
			ends := map[uint64]int{} // points of different timelines can have the same end
			for _, p := range points {
				ends[p.Point.End]++
			}

			i := slices.IndexFunc(points, func(p api.Snapshot) bool { return p.Name == "" && ends[p.Point.End] == 1 })
			if i < 0 {
				return nil, cmp.Or(err, api.ErrNotFound)
			}

			in := calls.ToPoint[api.SnapshotName]{
				Group: group,
				Point: strconv.FormatUint(points[i].Point.End, 10),
				Body:  api.SnapshotName{Name: name},
			}

			_, err = client.Do(ctx, d, calls.NameSnapshot, in)
			return func(_ *model, after *state) error {
				if got := after.snapshots[snapshotKey{points[i].GroupID, name}].Point; got.Digest != points[i].Point.Digest {
					return fmt.Errorf("the snapshot is point %+v, want %+v", got, points[i].Point)
				}
				return nil
			}, err
		},
	}
}

func (c *chooser) policyCommands(s *state, at target) []alternative {
	gw, group, full := at.gateway, at.Name, s.clusterName(at)
	locked, schedule := lockDays(s.group(node, at.ID)) > 0, pick(c, []string{"nightly", "nightly", "weekly"})
	_, scheduled := s.schedules[gw+"/"+group+"/"+schedule]
	return []alternative{
		{5, setLock(prefer(c, []string{node}, gateways), full, uint32(c.rng.IntN(4)), false)},
		{when(locked, 5, 1), setLock(node, full, uint32(c.rng.IntN(2)), true)},
		{3, thinPoints(node, full)},
		{4, setSchedule(gw, group, schedule, time.Duration(c.rng.IntN(4))*24*time.Hour)},
		{when(scheduled, 5, 1), deleteSchedule(gw, group, schedule)},
		{6, namePoint(gw, group, pick(c, snapshotNames))},
	}
}

func lockDays(g api.Group) uint32 { return cmp.Or(g.Kept, &api.Kept{}).LockDays }
