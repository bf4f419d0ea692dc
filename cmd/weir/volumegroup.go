package main

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
)

// groupOfVolume returns the group that has a volume now or, for one that was deleted, in its points: in the one that is named, if one is.
func groupOfVolume(ctx context.Context, d *client.Client, volume, point string) (string, error) {
	v, gone := d.Volume(ctx, volume)
	if gone != nil && !errors.Is(gone, api.ErrNotFound) {
		return "", gone
	}
	st, err := d.Status(ctx)
	if err != nil {
		return "", err
	}
	var found []api.Group
	for _, g := range st.Groups {
		has := slices.Contains(g.Volumes, v.Name)
		if gone != nil {
			if has, err = pointsHave(ctx, d, g.ID, volume, point); err != nil {
				return "", err
			}
		}
		if has {
			found = append(found, g)
		}
	}
	switch {
	case len(found) == 0:
		return v.Group, gone
	case len(found) > 1:
		return "", api.Advise(fmt.Errorf("%w: %d groups have a volume %q", api.ErrConflict, len(found), volume), "run the command at the gateway of the group")
	case len(st.Groups) == 1 && found[0].Name != "":
		return found[0].Name, nil
	}
	return found[0].ID, nil // at a provider groups share their name, or have lost it with the cluster
}

func pointsHave(ctx context.Context, d *client.Client, group, volume, point string) (bool, error) {
	has := func(s api.Snapshot) bool {
		return slices.ContainsFunc(s.Volumes, func(v api.SnapshotVolume) bool { return v.Name == volume })
	}
	if point == "" {
		all, _, err := pointList{budget: listedMax}.of(ctx, d, group)
		return slices.ContainsFunc(all, has), err
	}
	s, err := d.Snapshot(ctx, group, point)
	if errors.Is(err, api.ErrNotFound) {
		return false, nil
	}
	return has(s), err
}
