package points

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/partial"
	"github.com/weirstor/weir/admin/workflow"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

// SnapshotCommand returns weir snapshot.
func SnapshotCommand() *cobra.Command {
	r := &cli.Remote{}

	c := &cobra.Command{
		Use:   "snapshot",
		Short: "Manage recovery points and snapshots, and restore files from them",
		Long: "A snapshot is a named recovery point of the whole group that the volume belongs to. Hosts can attach it read-only, as\n" +
			"the NBD export or iSCSI target VOLUME@NAME. For an unnamed point, use its number from the column END: VOLUME@END.\n\n" +
			"If several gateways have a volume with the same name, write GATEWAY/VOLUME. For a point of a group that the volume has\n" +
			"left, write GROUP/VOLUME.",
		Example: "  weir snapshot list web\n" +
			"  weir snapshot get web@noon /etc/fstab --out fstab.noon\n" +
			"  weir snapshot serve web@noon --writable --name drill",
	}

	r.AddFlags(c)

	c.AddCommand(diffCommand(r), listFilesCommand(r), getFileCommand(r), findFileCommand(r),
		createSnapshotCommand(r),
		listSnapshotsCommand(r),
		serveCommand(r),
		exportCommand(r),
		retentionCommand(r),
		thinCommand(r),
		nameSnapshotCommand(r),
		scheduleCommand(r),
		deleteSnapshotCommand(r),
	)

	return c
}

func createSnapshotCommand(r *cli.Remote) *cobra.Command {
	consistent := false
	c := &cobra.Command{
		Use:   "create VOLUME@NAME",
		Short: "Create a snapshot of the present content, and wait until it is committed",
		Args:  cobra.ExactArgs(1),
		Long: "With --consistent, the gateway runs DATA/hooks/freeze before it takes the snapshot and DATA/hooks/thaw afterwards. These\n" +
			"programs pause and resume the applications that write to the volumes.",
		Annotations: cli.Properties{
			Target: cli.TheGateway,
			AfterInterrupt: api.Step("The snapshot may still be created. With --consistent, the gateway runs the thaw hook in any case. To check, run",
				"weir snapshot list SUBJECT"),
		}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.Snapshot, error) {
			at, err := lookup.Point(c.Context(), d, args[0])
			if err != nil {
				return api.Snapshot{}, err
			}
			b := output.NewBar(c.ErrOrStderr(), r.JSON)
			defer b.Close()
			defer showCommitProgress(c.Context(), d, []string{at.Group}, b)()
			return client.Do(c.Context(), d, calls.CreateSnapshot, calls.ToGroup[api.SnapshotCreate]{
				Group: at.Group,
				Body:  api.SnapshotCreate{Name: at.Point, Consistent: consistent, ExpireSeconds: expireSeconds(c)},
			})
		}, func(p *output.Printer, s api.Snapshot) { showSnapshots(p, []api.Snapshot{s}) }),
	}

	c.Flags().BoolVar(&consistent, "consistent", false, "pause the applications with the hooks freeze and thaw")
	addExpireFlag(c, "delete the snapshot after this time, such as 30d (default: never)")
	c.Example = "  weir snapshot create web@noon\n  weir snapshot create --group shop,billing noon"
	return withMomentForm(c, "with a NAME instead of VOLUME@NAME: create a common snapshot of these `GROUPS`, such as shop,billing", createMoment(r, &consistent))
}

func showSnapshots(p *output.Printer, list []api.Snapshot) {
	if len(list) == 0 {
		p.Line("no point yet; points appear as epochs are committed")
		return
	}

	p.Row("GROUP", "NAME", "END", "TIME", "KEPT BY", "VOLUMES")

	for _, s := range list {
		name := s.Name
		if name == "" {
			name = "-"
		}

		switch {
		case s.Lost:
			name += " (lost)"
		case s.Stalled:
			name += " (not stored yet)"
		case s.Damaged:
			name += " (damaged)"
		case s.Suspect:
			name += " (suspect)"
		}

		var volumes []string
		for _, v := range s.Volumes {
			if v.Earlier {
				v.Name += " (earlier volume)"
			}
			volumes = append(volumes, v.Name)
		}

		p.Row(p.Group(s.Group), name, s.Point.End, output.Time(s.Time), keptBy(s), strings.Join(volumes, ", "))
	}
}

// keptBy returns the reason why a point is retained.
func keptBy(s api.Snapshot) string {
	const layout = "2006-01-02 15:04"
	switch {
	case s.Expires.After(s.LockedUntil):
		return s.KeptBy + ", until " + s.Expires.Local().Format(layout)
	case s.LockedUntil.IsZero():
		return s.KeptBy
	}
	return "lock, until about " + s.LockedUntil.Local().Format(layout)
}

// listFlags holds the flags of weir snapshot list.
type listFlags struct {
	limit  uint32
	before uint64
	volume string
}

func listSnapshotsCommand(r *cli.Remote) *cobra.Command {
	l := &listFlags{}
	c := &cobra.Command{
		Use:         "list [VOLUME]",
		Short:       "List points, newest first",
		Args:        cobra.MaximumNArgs(1),
		Example:     "  weir snapshot list web",
		Annotations: cli.Properties{Target: cli.EachCluster}.Annotations(),
		RunE:        cli.Call(r, l.run, showSnapshots),
		Long: "With VOLUME, lists only the points that contain a volume with this name. Without --limit, the list of a group ends at about\n" +
			"250,000 points times volumes. The standard error then says how to continue.",
	}

	c.Flags().Uint32Var(&l.limit, "limit", 0, "at most `N` points of a group")
	c.Flags().Uint64Var(&l.before, "before", 0, "continue with the points before the one with this `NUMBER`")
	return withMomentForm(c, "list the points of these `GROUPS`; with a NAME instead of VOLUME, the parts of that common snapshot", listMoment(r, l))
}

// run lists the points of a volume's group, or of all groups.
func (l *listFlags) run(c *cobra.Command, d *client.Client, args []string) (all []api.Snapshot, err error) {
	groups, err := groupsToList(c, d, args)
	if err != nil {
		return nil, err
	}
	if len(args) == 1 {
		volume, _ := lookup.BootDisk(c.Context(), d, args[0])
		_, l.volume = lookup.SplitVolume(volume)
	}
	return l.ofGroups(c, d, groups)
}

func (l *listFlags) ofGroups(c *cobra.Command, d *client.Client, groups []string) (all []api.Snapshot, err error) {
	st, err := d.Status(c.Context())
	if err != nil {
		return nil, err
	}

	type listing struct {
		points []api.Snapshot
		more   bool
		err    error // concerns only this group
	}

	query := lookup.PointQuery{Limit: l.limit, Before: l.before, Budget: lookup.DefaultBudget, Volume: l.volume}
	listings, err := workflow.EachGroup(c.Context(), groups, func(ctx context.Context, group string) (listing, error) {
		points, more, err := query.Fetch(ctx, d, group)
		if err == nil {
			return listing{points: points, more: more}, nil
		}

		g, _ := st.Group(group)
		if len(groups) == 1 || g.CutOff || ctx.Err() != nil { // no other group would succeed
			return listing{}, err
		}
		return listing{err: fmt.Errorf("group %s: %w", cmp.Or(g.Name, group), err)}, nil
	})
	if err != nil {
		return nil, err
	}

	var errs []error
	for _, list := range listings {
		if list.err != nil {
			errs = append(errs, list.err)
		}

		all = append(all, list.points...)
		if list.more {
			last := list.points[len(list.points)-1]
			fmt.Fprintf(c.ErrOrStderr(), "group %s has older points: continue with --before %d\n", last.Group, last.Number)
		}
	}

	lookup.MarkEarlier(st, all)
	return all, partial.Join(errs...)
}

func groupsToList(c *cobra.Command, d *client.Client, args []string) (groups []string, err error) {
	if len(args) == 1 {
		group, err := lookup.GroupByVolume(c, d, args)
		if err != nil {
			return nil, err
		}
		return lookup.GroupsToList(c.Context(), d, args[0], group)
	}

	st, err := d.Status(c.Context())
	for _, g := range st.Groups {
		groups = append(groups, g.ID)
	}

	return groups, err
}
