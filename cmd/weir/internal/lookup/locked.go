package lookup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/workflow"
	"github.com/weirstor/weir/target/shell"
)

// A gateway chooses the names of its volumes and groups, and can give those of locked points to new
// content. At a node, a name therefore also stands for the locked points that carry it. Only a
// group's UUID is beyond the gateway's reach.

// GroupsToList returns the group of a volume and, at a node, the other groups whose locked points
// have a volume of that name.
func GroupsToList(ctx context.Context, d *client.Client, volume, group string) ([]string, error) {
	st, err := d.Status(ctx)
	if err != nil {
		return nil, err
	}
	locked, err := lockedElsewhere(ctx, d, st, volume, VolumePoint{Group: group})
	groups := []string{group}
	for _, g := range locked {
		groups = append(groups, g.ID)
	}
	return groups, err
}

// WarnOfLockedNamesakes says on the standard error if a name, of a group or of one of its volumes,
// may also stand for the locked points of another group. group is what the name has been resolved
// to. It is silent for a UUID, and at a gateway. It does not report errors, because the command
// that follows meets them too.
func WarnOfLockedNamesakes(c *cobra.Command, d *client.Client, name, group string) {
	st, err := d.Status(c.Context())
	if scope, _ := SplitVolume(name); err != nil || st.Role != api.RoleProvider || uuidForm.MatchString(cmp.Or(scope, name)) {
		return
	}

	chosen, err := st.Group(group)
	if err != nil {
		return
	}

	for _, g := range st.Groups {
		if g.ID == chosen.ID || g.Kept != nil && g.Kept.LockedPoints == 0 || !sameGateway(g, chosen) {
			continue
		}
		points, _, _ := PointQuery{Budget: DefaultBudget}.Fetch(c.Context(), d, g.ID)
		if i := slices.IndexFunc(chosen.Volumes, func(volume string) bool { return slices.ContainsFunc(points, lockedWith(volume)) }); i >= 0 {
			fmt.Fprintf(c.ErrOrStderr(), "warning: this applies to group %s (%s), but group %s has locked points of a volume that is also called %s; "+
				"for that group, give its UUID: %s\n", chosen.FullName(), chosen.ID, g.FullName(), chosen.Volumes[i], g.ID)
		}
	}
}

// lockedWith returns a function that reports whether a point is locked, and has a volume of the
// given name.
func lockedWith(volume string) func(api.Snapshot) bool {
	return func(s api.Snapshot) bool {
		return !s.LockedUntil.IsZero() && slices.ContainsFunc(s.Volumes, func(v api.SnapshotVolume) bool { return v.Name == volume })
	}
}

// refuseIfLockedElsewhere returns api.ErrConflict if volume@at.Point also names a locked point in
// another group than at.Group.
func refuseIfLockedElsewhere(ctx context.Context, d *client.Client, st api.Status, volume string, at VolumePoint) error {
	locked, err := lockedElsewhere(ctx, d, st, volume, at)
	if err != nil || len(locked) == 0 {
		return err
	}
	return ambiguous(volume, at, locked)
}

// refuseIfTimeMayBeLocked returns api.ErrConflict if the POINT in s reads as a time, and that time
// may stand for a locked point other than f. A gateway can also give a snapshot a name that reads
// as a time.
func refuseIfTimeMayBeLocked(ctx context.Context, d *client.Client, st api.Status, s string, f Found) error {
	volume, point, _ := strings.Cut(s, "@")
	when, err := Time(st, point)
	if err != nil || st.Role != api.RoleProvider || f.Asked.IsZero() && f.Snapshot.Name != point {
		return nil
	}

	locked, err := lockedElsewhere(ctx, d, st, volume, VolumePoint{Group: f.Group})
	switch {
	case err != nil:
		return err
	case len(locked) > 0:
		return ambiguous(volume, VolumePoint{f.Group, f.Volume, point}, locked)
	}

	then, err := client.Do(ctx, d, calls.GetSnapshotAt, calls.GetSnapshotAtIn{Group: f.Group, Time: when})
	if err != nil && !errors.Is(err, api.ErrNotFound) {
		return err
	}
	if then.LockedUntil.IsZero() || then.Point == f.Snapshot.Point {
		return nil
	}

	return api.Advise(fmt.Errorf("%w: %s is the name of point %d, but as a time it selects the locked point %d", api.ErrConflict,
		point, f.Snapshot.Point.End, then.Point.End), "give one of these numbers instead")
}

// ambiguous returns the error for a name that stands for at, and for points in the locked groups.
func ambiguous(volume string, at VolumePoint, locked []api.Group) error {
	name := func(group string) string { return shell.Word(group + "/" + at.Volume + "@" + at.Point) }
	var ways []string
	for _, g := range locked {
		ways = append(ways, fmt.Sprintf("%s for the locked point in group %s", name(g.ID), g.FullName()))
	}
	return api.Advise(fmt.Errorf("%w: %s@%s names points in %d groups", api.ErrConflict, volume, at.Point, len(locked)+1),
		"choose one: %s, or %s for the other", strings.Join(ways, ", "), name(at.Group))
}

// lockedElsewhere returns the groups other than at.Group in which a locked point has a volume of
// the given name. If at.Point is not empty, only that point counts.
func lockedElsewhere(ctx context.Context, d *client.Client, st api.Status, volume string, at VolumePoint) (found []api.Group, err error) {
	scope, name := SplitVolume(volume)
	chosen := slices.IndexFunc(st.Groups, func(g api.Group) bool { return g.ID == at.Group })
	if st.Role != api.RoleProvider || chosen < 0 || scope == at.Group {
		return nil, nil
	}

	// A scope does not exclude the other groups of the same gateway, because a restore can rename a
	// group.
	candidates := slices.DeleteFunc(slices.Clone(st.Groups), func(g api.Group) bool {
		hasNoLocks := g.Kept != nil && g.Kept.LockedPoints == 0
		isRelated := inScope(g, scope) || sameGateway(g, st.Groups[chosen])
		return g.ID == at.Group || hasNoLocks || !isRelated
	})

	isLocked, err := workflow.EachGroup(ctx, candidates, func(ctx context.Context, g api.Group) (_ bool, err error) {
		points := make([]api.Snapshot, 1)
		if at.Point == "" {
			points, _, err = PointQuery{Budget: DefaultBudget}.Fetch(ctx, d, g.ID)
		} else {
			points[0], err = d.Snapshot(ctx, g.ID, at.Point)
		}

		if err != nil && !errors.Is(err, api.ErrNotFound) {
			return false, api.Advise(fmt.Errorf("looking for volume %q in the locked points of group %s: %w", name, g.FullName(), err),
				"name its group by the UUID: UUID/%s", name)
		}
		return slices.ContainsFunc(points, lockedWith(name)), nil
	})
	if err != nil {
		return nil, err
	}

	for i, g := range candidates {
		if isLocked[i] {
			found = append(found, g)
		}
	}
	return found, nil
}
