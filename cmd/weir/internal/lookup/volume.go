package lookup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/workflow"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
)

// A volume name is unique only within its gateway. At a provider, or to refer to a group that the
// volume has left, the name takes a scope: GATEWAY/VOLUME, GROUP/VOLUME or GATEWAY/GROUP/VOLUME.

// SplitVolume splits a volume name from its scope, which may be empty.
func SplitVolume(s string) (scope, name string) {
	i := strings.LastIndex(s, "/")
	return s[:max(i, 0)], s[i+1:]
}

func inScope(g api.Group, scope string) bool {
	return scope == "" || g.Called(scope) || g.Gateway != nil && g.Gateway.Name == scope
}

// VolumePoint identifies a volume at a recovery point.
type VolumePoint struct{ Group, Volume, Point string }

// Point resolves VOLUME@POINT to a recovery point of the volume's group.
func Point(ctx context.Context, d *client.Client, s string) (at VolumePoint, err error) {
	if strings.Contains(s, "@") {
		s, _ = BootDisk(ctx, d, s)
	}
	volume, point, _ := strings.Cut(s, "@")
	if _, at.Volume = SplitVolume(volume); at.Volume == "" || point == "" {
		return at, fmt.Errorf("%w: %q is not VOLUME@POINT, such as %s@before-upgrade", exit.ErrUsage, s, cmp.Or(at.Volume, "web"))
	}
	at.Point = point
	at.Group, err = GroupOfVolume(ctx, d, volume, point)
	return at, err
}

// PointToRead is like Point, but also searches the groups that the volume was moved from. Commands
// that change or delete a point must not use it, because running one twice would affect two groups.
func PointToRead(ctx context.Context, d *client.Client, s string) (VolumePoint, error) {
	at, err := Point(ctx, d, s)
	if err != nil {
		return at, err
	}

	st, err := d.Status(ctx)
	if err != nil || len(st.Groups) < 2 {
		return at, err
	}

	volume, _, _ := strings.Cut(s, "@")
	if has, err := pointsContain(ctx, d, at.Group, at.Volume, at.Point); err != nil {
		return at, err
	} else if has {
		return at, refuseIfLockedElsewhere(ctx, d, st, volume, at)
	}

	scope, _ := SplitVolume(volume)
	if g, err := st.Group(at.Group); err == nil && scope == "" && g.Gateway != nil {
		scope = g.Gateway.Name
	}

	found, err := formerGroups(ctx, d, st, scope, at.Volume, at.Point)
	if err == nil && len(found) > 0 {
		if at.Group, err = onlyGroup(st, found, at.Volume); err == nil {
			err = refuseIfLockedElsewhere(ctx, d, st, volume, at)
		}
	}

	return at, err
}

// GroupOfVolume returns the group that contains a volume. For a volume that no longer exists, it
// searches the groups' recovery points, or only the named point if point is not empty.
func GroupOfVolume(ctx context.Context, d *client.Client, volume, point string) (string, error) {
	scope, name := SplitVolume(volume)
	v, err := d.Volume(ctx, name) // makes a provider look for volumes that are newer than its status
	if err != nil && !errors.Is(err, api.ErrNotFound) && !errors.Is(err, api.ErrConflict) {
		return "", err
	}

	st, err := d.Status(ctx)
	if err != nil {
		return "", err
	}
	if g, ok := machineGroup(st, volume); ok {
		return g.ID, nil
	}

	var found []api.Group
	for _, g := range st.Groups {
		if inScope(g, scope) && (slices.Contains(g.Volumes, name) || v.ID == name && g.Has(v)) {
			found = append(found, g)
		}
	}

	if current := slices.DeleteFunc(slices.Clone(found), func(g api.Group) bool { return !g.FreeAt.IsZero() }); len(current) > 0 {
		found = current
	}

	if len(found) == 0 {
		if found, err = formerGroups(ctx, d, st, scope, name, point); err != nil {
			return "", err
		}
	}

	if len(found) == 0 {
		return "", fmt.Errorf("%w: volume %q", api.ErrNotFound, volume)
	}
	return onlyGroup(st, found, name)
}

func onlyGroup(st api.Status, found []api.Group, volume string) (string, error) {
	if st.Role != api.RoleProvider && len(st.Groups) == 1 && found[0].Name != "" {
		return found[0].Name, nil
	}
	if len(found) == 1 {
		return found[0].ID, nil // at a provider, a name can be lost after a recovery, or shared with a group that the status does not show yet
	}
	var ways []string
	for _, g := range found {
		ways = append(ways, st.NameOf(g)+"/"+volume)
	}
	return "", api.Advise(fmt.Errorf("%w: %d groups have a volume %q", api.ErrConflict, len(found), volume), "choose one: %s", api.ShortList(ways, 8))
}

func formerGroups(ctx context.Context, d *client.Client, st api.Status, scope, volume, point string) (found []api.Group, err error) {
	groups := slices.DeleteFunc(slices.Clone(st.Groups), func(g api.Group) bool { return !inScope(g, scope) })
	contains, err := workflow.EachGroup(ctx, groups, func(ctx context.Context, g api.Group) (bool, error) {
		has, err := pointsContain(ctx, d, g.ID, volume, point)
		if err != nil && len(st.Groups) > 1 {
			err = api.Advise(fmt.Errorf("looking for volume %q in the points of group %s: %w", volume, g.FullName(), err), "name its group: GROUP/%s", volume)
		}
		return has, err
	})
	if err != nil {
		return nil, err
	}

	for i, g := range groups {
		if contains[i] {
			found = append(found, g)
		}
	}

	return found, nil
}

func pointsContain(ctx context.Context, d *client.Client, group, volume, point string) (bool, error) {
	has := func(s api.Snapshot) bool {
		return slices.ContainsFunc(s.Volumes, func(v api.SnapshotVolume) bool { return v.Name == volume })
	}

	if point == "" {
		all, _, err := PointQuery{Budget: DefaultBudget}.Fetch(ctx, d, group)
		return slices.ContainsFunc(all, has), err
	}

	s, err := d.Snapshot(ctx, group, point)
	if errors.Is(err, api.ErrNotFound) {
		return false, nil
	}
	return has(s), err
}

// VolumeID prepares VOLUME or VOLUME@POINT for an API call that takes no group. A name with a scope
// is replaced by the volume's UUID.
func VolumeID(ctx context.Context, d *client.Client, s string) (string, error) {
	volume, _, _ := strings.Cut(s, "@")
	scope, name := SplitVolume(volume)
	if scope == "" {
		return s, nil
	}

	group, err := GroupOfVolume(ctx, d, volume, "")
	if err != nil {
		return "", err
	}

	all, err := d.Volumes(ctx)
	for _, v := range all {
		if v.Name == name && (v.GroupID == group || v.Group == group) {
			return v.ID + s[len(volume):], nil
		}
	}

	return "", cmp.Or(err, fmt.Errorf("%w: volume %q", api.ErrNotFound, volume))
}

// DefaultBudget is the default budget of a list, in points times volumes.
const DefaultBudget = 250_000

// pageMin is the smallest number of points that is requested, because a filter may drop most of
// them.
const pageMin = 100

// PointQuery says which points of a group are listed.
type PointQuery struct {
	Limit  uint32 // maximum number of points; 0 means that Budget applies
	Budget int    // maximum of points times volumes
	Before uint64 // list the points before this number; 0 starts at the newest
	Volume string // if set, only the points that contain a volume with this name or UUID
}

// Fetch returns the points of a group, and whether there are older ones.
func (l PointQuery) Fetch(ctx context.Context, d *client.Client, group string) (all []api.Snapshot, more bool, err error) {
	limit := cmp.Or(int(l.Limit), math.MaxInt)
	for more = true; more && len(all) < limit && (l.Limit > 0 || l.Budget > 0); {
		var page []api.Snapshot
		if page, more, err = d.SnapshotsBefore(ctx, group, l.Before, max(limit-len(all), pageMin)); err != nil || len(page) == 0 {
			return all, false, err
		}

		for _, p := range page {
			if l.Before = p.Number; l.Volume != "" && VolumeIn(p, l.Volume) == nil {
				continue
			}
			if len(all) == limit {
				return all, true, nil
			}
			all, l.Budget = append(all, p), l.Budget-max(1, len(p.Volumes))
		}
	}

	return all, more, nil
}
