package workflow

import (
	"context"
	"fmt"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
)

// FindMoment returns the moment that the named points of all groups share, and the points of the
// moment's other groups. groups must not be empty. It returns api.ErrConflict if the points were
// not made together.
func FindMoment(ctx context.Context, d *client.Client, groups []string, name string) (m api.Moment, others []api.Snapshot, err error) {
	if m, err = client.Do(ctx, d, calls.GetMoment, calls.OfPoint{Group: groups[0], Point: name}); err != nil {
		return m, nil, err
	}

	points, err := EachGroup(ctx, groups, func(ctx context.Context, group string) (api.Snapshot, error) {
		p, err := d.Snapshot(ctx, group, name)
		if err != nil {
			return p, fmt.Errorf("group %s: %w", group, err)
		}
		return p, nil
	})
	if err != nil {
		return m, nil, err
	}

	others = slices.Clone(m.Points)
	for i, group := range groups {
		same := func(o api.Snapshot) bool { return o.GroupID == points[i].GroupID }
		if !slices.ContainsFunc(m.Points, same) {
			return m, nil, api.Advise(fmt.Errorf("%w: the points %s of %s and %s are not from the same moment", api.ErrConflict, name, groups[0], group),
				"use them one by one")
		}
		others = slices.DeleteFunc(others, same)
	}

	return m, others, nil
}
