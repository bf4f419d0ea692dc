package groups

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
	"github.com/weirstor/weir/target/shell"
)

// Command returns weir group.
func Command() *cobra.Command {
	r := &cli.Remote{}

	c := &cobra.Command{
		Use:   "group",
		Short: "Manage groups of volumes, their settings, and recovery from a read-only state",
		Long: "A group holds the volumes of one host or machine, or of several that belong together. They share the order of writes, the\n" +
			"recovery points and the settings, and they move together. If there are several groups, a command must name one.\n\n" +
			"A group becomes read-only when its history has diverged from the cluster's: another gateway has taken it over, the\n" +
			"gateway's data directory is new or was restored from a backup, or the cluster is a different one. You then choose:\n\n" +
			"  restore    the cluster is right: the gateway fetches the cluster's newest point, and keeps its own\n" +
			"             content as a branch, which is not replicated\n" +
			"  takeover   both have the same history: this gateway takes the group from the gateway that has it\n" +
			"  overwrite  the gateway is right: its content becomes the next point, and the previous point is kept\n" +
			"             as a snapshot\n\n" +
			"The group is then reopened, which disconnects its hosts. Other groups are not affected.",
		Example: "  weir group list\n" +
			"  weir group show shop\n" +
			"  weir group objective 5m shop",
	}

	r.AddFlags(c)

	c.AddCommand(
		groupMachine(r),
		&cobra.Command{
			Use:         "show [GROUP]",
			Short:       "Show a group's state, your choices if it is read-only, and its branches",
			Args:        cobra.MaximumNArgs(1),
			Example:     "  weir group show shop",
			Annotations: cli.Properties{Target: cli.EachCluster}.Annotations(),
			RunE: cli.Call(r, fetchGroups, func(p *output.Printer, l []api.Group) {
				for i, g := range l {
					if i > 0 {
						p.Line("")
					}
					render.GroupDetails(p, g)
				}
			}),
		},
		groupCreate(r), groupList(r), groupDelete(r), groupPurge(r), groupWeight(r),
		groupMode(r),
		groupThrottle(r),
		groupLimit(r),
		groupObjective(r),
		groupStandby(r),
		groupQuota(r),
		groupGrant(r),
		groupLock(r),
		groupLag(r),
		groupRestore(r),
		groupAct(r, api.ActTakeover, "Take the group from the gateway that has it; the histories must be the same"),
		groupAct(r, api.ActOverwrite, "Make this gateway's content the cluster's next point"),
	)

	return c
}

func fetchGroups(c *cobra.Command, d *client.Client, args []string) ([]api.Group, error) {
	name, err := lookup.NamedGroup(c, args)
	if err != nil {
		return nil, err
	}

	st, err := d.Status(c.Context())
	if err != nil || name == "" {
		return st.Groups, err
	}

	l := st.Matching(name)
	if len(l) == 0 {
		err = api.WithAdvice(fmt.Errorf("%w: group %q", api.ErrNotFound, name), api.Step("to see the groups, run", "weir group list"))
	}
	return l, err
}

const weightHelp = "Busy groups share the processor, disk, link and write log in proportion to their weights, 1 to 1000. Others get any unused share."

func groupCreate(r *cli.Remote) *cobra.Command {
	var in calls.With[api.GroupCreate]
	c := &cobra.Command{
		Use:         "create NAME",
		Short:       calls.CreateGroup.Summary,
		Args:        cobra.ExactArgs(1),
		Example:     "  weir group create shop\n  weir volume create web 20G --group shop",
		Annotations: cli.Properties{Target: cli.TheSource}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.Group, error) {
			if in.Body.Name = args[0]; in.Body.Weight == 0 { // the API would treat 0 as unset
				return api.Group{}, fmt.Errorf("%w: a weight of 0: want 1 to %d", exit.ErrUsage, api.WeightMax)
			}
			return client.Do(c.Context(), d, calls.CreateGroup, in)
		}, func(p *output.Printer, g api.Group) {
			render.Advice(p, "", api.Step(fmt.Sprintf("created group %s; to add a volume, run", g.Name), "weir volume create NAME 10G --group "+shell.Word(g.Name)))
		}),
	}

	c.Flags().IntVar(&in.Body.Weight, "weight", api.WeightDefault, "its share among busy groups, 1 to 1000")
	return c
}

func groupDelete(r *cli.Remote) *cobra.Command {
	var yes bool
	c := &cobra.Command{
		Use:   "delete GROUP",
		Short: "Remove a group from the gateway; its points stay at the provider",
		Args:  cobra.ExactArgs(1),
		Long: "Delete or move its volumes first. A read-only group, such as one that was cut over, is removed with its volumes. Its\n" +
			"directory is then moved aside on the gateway, and weir events shows where. The group main cannot be deleted.",
		Example: "  weir group delete shop",
		Annotations: cli.Properties{
			Target:           cli.TheGateway,
			Destructive:      true,
			DeletesGroupData: true,
		}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (calls.None, error) {
			in := calls.OfGroup{Group: args[0]}
			g, err := client.Do(c.Context(), d, calls.GetGroup, in)
			if err != nil {
				return calls.None{}, err
			}
			if len(g.Volumes) > 0 && !yes {
				return calls.None{}, api.Advise(fmt.Errorf("%w: group %s has volumes: %s", api.ErrConflict, in.Group, api.ShortList(g.Volumes, 8)),
					"delete or move them first; if the group is read-only, --yes removes it with them")
			}
			return client.Do(c.Context(), d, calls.DeleteGroup, in)
		}, nil),
	}

	c.Flags().BoolVar(&yes, "yes", false, "remove a read-only group with its volumes")
	return c
}

func groupWeight(r *cli.Remote) *cobra.Command {
	return &cobra.Command{
		Use:         "weight WEIGHT [GROUP]",
		Short:       "Set a group's share among busy groups",
		Long:        weightHelp,
		Args:        cobra.RangeArgs(1, 2),
		Example:     "  weir group weight 200 shop",
		Annotations: cli.Properties{Target: cli.TheGateway}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.Group, error) {
			w, err := strconv.Atoi(args[0])
			if err != nil {
				return api.Group{}, api.Advise(fmt.Errorf("%w: the weight %q is not a number", exit.ErrUsage, args[0]), "usage: %s", c.UseLine())
			}
			return changeGroup(c, d, args[1:], api.GroupChange{Weight: &w})
		}, func(p *output.Printer, g api.Group) { p.Line("group %s: weight %d", p.Group(g.Name), g.Weight) }),
	}
}

// changeGroup applies a change to the group that the command line selects.
func changeGroup(c *cobra.Command, d *client.Client, args []string, change api.GroupChange) (api.Group, error) {
	group, err := lookup.Group(c, d, args)
	if err != nil {
		return api.Group{}, err
	}
	return d.ChangeGroup(c.Context(), group, change)
}

func groupList(r *cli.Remote) *cobra.Command {
	var st api.Status
	return &cobra.Command{
		Use:         "list",
		Short:       "List the groups, starting with those that need attention",
		Args:        cobra.NoArgs,
		Example:     "  weir group list",
		Annotations: cli.Properties{Target: cli.EachCluster}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, _ []string) (_ []api.Group, err error) {
			st, err = d.Status(c.Context())
			return st.Groups, err
		}, func(p *output.Printer, _ []api.Group) { render.GroupTable(p, render.WithoutUnusedGroups(st).Glances()) }),
	}
}

func groupPurge(r *cli.Remote) *cobra.Command {
	var yes bool
	c := &cobra.Command{
		Use:   "purge GROUP",
		Short: calls.PurgeGroup.Summary,
		Args:  cobra.ExactArgs(1),
		Long:  "Run it at the gateway after weir group delete; or, if that gateway is gone, at a provider with GATEWAY/NAME.",
		Example: "  weir group purge shop   # shows what would be deleted\n" +
			"  weir group purge shop --yes",
		Annotations: cli.Properties{Target: cli.TheNode}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.GroupPurged, error) {
			g, err := purge(c, d, api.GroupPurge{Group: args[0], DryRun: !yes})
			if err == nil && !yes {
				err = api.Advise(fmt.Errorf("%w: group %s would be deleted permanently; points: %d, named: %d", api.ErrConflict, g.Name, g.Points, g.Named), "add --yes")
			}
			return g, err
		}, func(p *output.Printer, g api.GroupPurged) {
			p.Line("group %s is purged; points: %d, named: %d", g.Name, g.Points, g.Named)
		}),
	}

	c.Flags().BoolVar(&yes, "yes", false, "delete the points; without this flag, the command only counts them")
	return c
}

// purge tries the name as that of a group first, because a gateway's status lacks the groups that it
// has deleted. Only then can it be the name of a group's only volume.
func purge(c *cobra.Command, d *client.Client, in api.GroupPurge) (api.GroupPurged, error) {
	purged, refusal := client.Do(c.Context(), d, calls.PurgeGroup, calls.With[api.GroupPurge]{Body: in})
	if !errors.Is(refusal, api.ErrNotFound) {
		return purged, refusal
	}

	group, err := lookup.GroupOfVolumeName(c.Context(), d, in.Group)
	if err != nil || group.Name == "" {
		return purged, cmp.Or(err, refusal)
	}
	if err := group.CheckAlone(c); err != nil {
		return purged, err
	}

	in.Group = group.Name
	return client.Do(c.Context(), d, calls.PurgeGroup, calls.With[api.GroupPurge]{Body: in})
}

func groupGrant(r *cli.Remote) *cobra.Command {
	var in api.Grant
	c := &cobra.Command{
		Use:   "grant GATEWAY/GROUP --to GATEWAY",
		Short: "Allow another gateway to read and take over a group",
		Args:  cobra.ExactArgs(1),
		Long: "Run this on a provider node. The gateway may then read the group's recovery points, and take the group over at any time.\n" +
			"A replacement under the name of the group's gateway needs no grant, and neither does a host of the same site for a VM.",
		Example:     "  weir group grant gw1/shop --to gw2",
		Annotations: cli.Properties{Target: cli.TheNode}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.Granted, error) {
			in.Group = args[0]
			return d.Grant(c.Context(), in)
		}, func(p *output.Printer, g api.Granted) {
			p.Line("group %s is open to %s", g.Group, strings.Join(g.Gateways, ", "))
		}),
	}

	c.Flags().StringVar(&in.Gateway, "to", "", "name of the `GATEWAY`")
	c.Flags().BoolVar(&in.Withdraw, "withdraw", false, "revoke the right, even from a gateway that has owned the group")
	_ = c.MarkFlagRequired("to")
	return c
}
