package points

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
)

// listFlags holds the flags of weir snapshot list.
type listFlags struct {
	limit  uint32
	before uint64
}

func listSnapshotsCommand(r *cli.Remote) *cobra.Command {
	l := &listFlags{}
	c := &cobra.Command{Use: "list [VOLUME]", Short: "List points, newest first", Args: cobra.MaximumNArgs(1), RunE: cli.Call(r, l.run, showSnapshots),
		Long: "Without --limit the list of a group ends at about 250,000 points times volumes. The standard error then says how to go on."}
	c.Flags().Uint32Var(&l.limit, "limit", 0, "at most `N` points of a group")
	c.Flags().Uint64Var(&l.before, "before", 0, "go on with the points before the one with this `NUMBER`")
	return orMoment(c, "points of these `GROUPS`; with a NAME for VOLUME, all points of that moment", listMoment(r, l))
}

// run lists the points of a volume's group, or of all groups.
func (l *listFlags) run(c *cobra.Command, d *client.Client, args []string) (all []api.Snapshot, err error) {
	groups, err := groupsToList(c, d, args)
	if err != nil {
		return nil, err
	}
	return l.ofGroups(c, d, groups)
}

func (l *listFlags) ofGroups(c *cobra.Command, d *client.Client, groups []string) (all []api.Snapshot, err error) {
	for _, group := range groups {
		list, more, err := lookup.PointQuery{Limit: l.limit, Before: l.before, Budget: lookup.DefaultBudget}.Fetch(c.Context(), d, group)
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
		group, err := lookup.GroupByVolume(c, d, args)
		return []string{group}, err
	}
	st, err := d.Status(c.Context())
	for _, g := range st.Groups {
		groups = append(groups, g.ID)
	}
	return groups, err
}
