package main

import (
	"cmp"
	"context"
	"fmt"
	"math"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
)

// Points × volumes at which a list ends that has no --limit, and at which completion does.
const (
	listedMax    = 250_000
	completedMax = 10_000
)

// pointList says which points of a group are listed.
type pointList struct {
	limit  uint32 // points; 0: as many as budget allows
	budget int    // points × volumes
	before uint64 // a point's number; 0: from the newest on
}

func listSnapshotsCommand(r *remote) *cobra.Command {
	l := &pointList{budget: listedMax}
	c := &cobra.Command{Use: "list [VOLUME]", Short: "List points, newest first", Args: cobra.MaximumNArgs(1), RunE: calling(r, l.run, showSnapshots),
		Long: "Without --limit the list of a group ends at about 250,000 points times volumes. The standard error then says how to go on."}
	c.Flags().Uint32Var(&l.limit, "limit", 0, "at most `N` points of a group")
	c.Flags().Uint64Var(&l.before, "before", 0, "go on with the points before the one with this `NUMBER`")
	return orMoment(c, "points of these `GROUPS`; with a NAME for VOLUME, all points of that moment", listMoment(r, l))
}

// run lists the points of a volume's group, or of all groups.
func (l *pointList) run(c *cobra.Command, d *client.Client, args []string) (all []api.Snapshot, err error) {
	groups, err := groupsToList(c, d, args)
	if err != nil {
		return nil, err
	}
	return l.ofGroups(c, d, groups)
}

func (l *pointList) ofGroups(c *cobra.Command, d *client.Client, groups []string) (all []api.Snapshot, err error) {
	for _, group := range groups {
		list, more, err := l.of(c.Context(), d, group)
		if err != nil {
			return nil, err
		}
		if all = append(all, list...); more {
			last := list[len(list)-1]
			fmt.Fprintf(c.ErrOrStderr(), "group %s has older points: go on with --before %d\n", last.Group, last.Number)
		}
	}
	return all, nil
}

func groupsToList(c *cobra.Command, d *client.Client, args []string) (groups []string, err error) {
	if len(args) == 1 {
		group, err := groupByVolume(c, d, args)
		return []string{group}, err
	}
	st, err := d.Status(c.Context())
	for _, g := range st.Groups {
		groups = append(groups, g.ID)
	}
	return groups, err
}

// of returns the points of a group, and whether there are older ones.
func (l pointList) of(ctx context.Context, d *client.Client, group string) (all []api.Snapshot, more bool, err error) {
	limit := cmp.Or(int(l.limit), math.MaxInt)
	for more = true; more && len(all) < limit && (l.limit > 0 || l.budget > 0); {
		var page []api.Snapshot
		if page, more, err = d.SnapshotsBefore(ctx, group, l.before, limit-len(all)); err != nil || len(page) == 0 {
			return all, false, err
		}
		for _, p := range page {
			all, l.before, l.budget = append(all, p), p.Number, l.budget-max(1, len(p.Volumes))
		}
	}
	return all, more, nil
}
