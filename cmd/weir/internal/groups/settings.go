package groups

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
	"github.com/weirstor/weir/target/shell"
)

// groupLock shows or sets the retention lock of a group.
func groupLock(r *cli.Remote) *cobra.Command {
	var in api.LockSet
	var quota string
	c := &cobra.Command{
		Use:   "lock [GROUP] [DAYS|none]",
		Short: "Show or set for how many days points are locked against deletion",
		Args:  cobra.MaximumNArgs(2),
		Long: "Once an hour the cluster locks the group's newest point for two days, and once a day it locks one for DAYS. No command,\n" +
			"retention rule or clock at the gateway can delete a locked point. Set the lock on a provider node. It needs a quota, and\n" +
			"--dry-run shows how large that must be. Only root on a provider node can shorten or remove a lock, with --shorten.",
		Example: "  weir group lock shop 30 --dry-run\n" +
			"  weir group lock shop 30 --quota 500G",
		Annotations: cli.Properties{Target: cli.NodeFirst}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (l api.Lock, err error) {
			if args, err = lookup.GroupAndValue(c, d, args, isDays); err != nil {
				return l, err
			}
			if len(args) == 1 && (quota != "" || in != api.LockSet{}) {
				return l, fmt.Errorf("%w: give the number of days; %s", exit.ErrUsage, api.Step("for example, run", "weir group lock "+shell.Word(args[0])+" 30"))
			}

			lookup.WarnOfLockedNamesakes(c, d, args[0], args[0])
			if len(args) == 1 {
				return d.Lock(c.Context(), args[0])
			}
			if in.Days, err = cli.ParseDays(args[1]); err == nil && quota != "" {
				in.QuotaBytes, err = cli.ParseSize(quota)
			}
			if err != nil {
				return l, err
			}
			return d.SetLock(c.Context(), args[0], in)
		}, func(p *output.Printer, l api.Lock) {
			for line := range strings.SplitSeq(l.Text, "\n") {
				p.Line("%s", line)
			}
		}),
	}

	f := c.Flags()
	f.StringVar(&quota, "quota", "", "set the group's quota with it: `BYTES`, such as 500G")
	f.BoolVar(&in.DryRun, "dry-run", false, "only show the space that the lock needs")
	f.BoolVar(&in.Shorten, "shorten", false, "allow fewer days than now; older points lose their lock immediately")
	return c
}

// groupQuota shows or sets the quota of a group at the provider.
func groupQuota(r *cli.Remote) *cobra.Command {
	var former []formerVolume
	return &cobra.Command{
		Use:   "quota [GROUP] [BYTES|none]",
		Short: "Show or set the space that a group's points may use at the provider",
		Args:  cobra.MaximumNArgs(2),
		Long: "The quota applies on each provider node that stores the group. It counts the compressed data that the kept points need.\n" +
			"At the quota, replication of the group pauses, and hosts continue while the gateway's disk has space. Replication\n" +
			"resumes when you raise the quota or retention frees space. A quota never deletes a point. BYTES takes units, such as\n" +
			"500G.",
		Example:     "  weir group quota shop 500G",
		Annotations: cli.Properties{Target: cli.NodeFirst}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.Quota, error) {
			args, err := lookup.GroupAndValue(c, d, args, isQuota)
			if err != nil {
				return api.Quota{}, err
			}

			lookup.WarnOfLockedNamesakes(c, d, args[0], args[0])
			if len(args) == 1 {
				if !r.JSON {
					former = formerVolumes(c.Context(), d, args[0])
				}
				return d.Quota(c.Context(), args[0])
			}

			in := api.QuotaSet{}
			if args[1] != "none" {
				n, err := cli.ParseSize(args[1])
				if err == nil && n <= 0 {
					err = fmt.Errorf("%w: a quota of %d bytes; to remove the quota, give none", exit.ErrUsage, n)
				}
				if err != nil {
					return api.Quota{}, err
				}
				in.Bytes = n
			}

			return d.SetQuota(c.Context(), args[0], in)
		}, func(p *output.Printer, q api.Quota) {
			p.Line("group %s: %s", p.Group(q.Group), render.QuotaText(q))
			for _, v := range former {
				p.Line("  %s", v.text)
				render.Advice(p, "    ", api.Step("to list them", "weir snapshot list "+shell.Word(v.name)))
			}
		}),
	}
}

func isDays(text string) bool {
	_, err := cli.ParseDays(text)
	return err == nil
}

func isQuota(text string) bool {
	_, err := cli.ParseSize(text)
	return err == nil || text == "none"
}

// formerVolume is a volume that a group no longer has, and whose recovery points still take space.
type formerVolume struct{ name, text string }

// formerVolumes lists the deletions that a gateway has recorded, and the other volumes that only
// earlier points contain. A provider node has only the latter. It ignores errors, because the list
// is an addition to the quota.
func formerVolumes(ctx context.Context, d *client.Client, group string) (out []formerVolume) {
	g, err := client.Do(ctx, d, calls.GetGroup, calls.OfGroup{Group: group})
	if err != nil {
		return nil
	}

	for _, v := range g.DeletedVolumes {
		out = append(out, formerVolume{g.FullName() + "/" + v.Name, v.Text()})
	}

	absent, _ := lookup.AbsentVolumes(ctx, d, g.ID)
	for _, v := range absent {
		if !slices.ContainsFunc(g.DeletedVolumes, func(x api.DeletedVolume) bool { return appliance.SameVolume(x.ID, v.ID) }) {
			text := api.DeletedVolume{Name: v.Name, Size: v.Size, Points: v.Points, Snapshots: v.Snapshots}.Text()
			out = append(out, formerVolume{g.FullName() + "/" + v.Name, "moved or " + text})
		}
	}

	return out
}

// groupLimit shows or sets the bandwidth limit of a group, or of the whole gateway.
func groupLimit(r *cli.Remote) *cobra.Command {
	var zone string
	var all bool

	// change returns what the command line makes of the present limit, or nil if it only asks.
	change := func(c *cobra.Command, args []string, present *api.Limit) *api.LimitChange {
		if len(args) == 0 && !c.Flags().Changed("zone") {
			return nil
		}

		limit := present.Setting()
		if len(args) > 0 {
			limit.Schedule = args[0]
		}
		if c.Flags().Changed("zone") {
			limit.Zone = zone
		}
		return &limit
	}

	ofGroup := cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.Group, error) {
		named := args[min(1, len(args)):]
		g, err := readGroup(c, d, named)
		if limit := change(c, args, g.Limit); err == nil && limit != nil {
			return changeGroup(c, d, named, api.GroupChange{Limit: limit})
		}
		return g, err
	}, func(p *output.Printer, g api.Group) { showLimit(p, "group "+p.Group(g.Name), g.Limit) })

	ofGateway := cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.Link, error) {
		st, err := d.Status(c.Context())
		if err != nil {
			return api.Link{}, err
		}
		if limit := change(c, args, st.Limit()); limit != nil {
			return client.Do(c.Context(), d, calls.SetLimit, calls.With[api.LimitChange]{Body: *limit})
		}
		return *cmp.Or(st.Link, new(api.Link)), nil
	}, func(p *output.Printer, l api.Link) {
		showLimit(p, "the gateway", l.Limit)
		limits := l.Limit != nil && (l.Limit.BitsPerSecond > 0 || !l.Limit.Until.IsZero())
		if limits && l.Local {
			p.Line("The node runs on this computer, so the gateway's limit has no effect on the traffic to it.")
			p.Line("%s", api.Step("A group's own limit applies to any node. To set one, run",
				"weir group limit "+shell.Word(l.Limit.Schedule)+" GROUP"))
		}
	})

	c := &cobra.Command{
		Use:   "limit [SCHEDULE] [GROUP]",
		Short: "Show or set the bandwidth limit of a group, or with --all of the whole gateway",
		Args:  cobra.MaximumNArgs(2),
		Long: "A schedule is a list of rules, separated by semicolons. Each rule has an optional time of day, optional days, and a\n" +
			"rate. The first matching rule applies. If none matches, there is no limit.\n\n" +
			"  weir group limit --all \"08:00-18:00 mon-fri 20Mbit; 22:00-06:00 unlimited; else 100Mbit\" --zone Europe/Vienna\n\n" +
			"With --all, the limit is shared by restores, failbacks and all groups that have no limit of their own. It applies to\n" +
			"each direction separately, and not to a node on the same computer.\n\n" +
			"A limit applies immediately, and survives a restart. The schedule \"default\" returns to the daemon's configuration,\n" +
			"and a group to the gateway's limit. To show a limit, give no schedule: weir group limit --group shop.",
		Example: "  weir group limit --all \"08:00-18:00 mon-fri 20Mbit; else unlimited\"\n" +
			"  weir group limit 5Mbit shop",
		Annotations: cli.Properties{Target: cli.TheGateway}.Annotations(),
		RunE: func(c *cobra.Command, args []string) error {
			switch {
			case !all:
				return ofGroup(c, args)
			case len(args) > 1 || c.Flags().Changed("group"):
				return fmt.Errorf("%w: give a group or --all, not both", exit.ErrUsage)
			}
			return ofGateway(c, args)
		},
	}

	c.Flags().StringVar(&zone, "zone", "", "time zone, such as Europe/Vienna; \"\" for the gateway's (default: unchanged)")
	c.Flags().BoolVar(&all, "all", false, "the limit of the whole gateway, for all groups together")
	return c
}

// readGroup returns the group that a command line names, with its present settings.
func readGroup(c *cobra.Command, d *client.Client, args []string) (api.Group, error) {
	group, err := lookup.Group(c, d, args)
	if err != nil {
		return api.Group{}, err
	}
	return client.Do(c.Context(), d, calls.GetGroup, calls.OfGroup{Group: group})
}

func showLimit(p *output.Printer, owner string, l *api.Limit) {
	if l == nil {
		p.Line("%s: no bandwidth limit", owner)
		return
	}
	p.Line("%s: %s", owner, render.LimitText(l))
	p.Line("  schedule: %s", l.Schedule)
}

func groupMode(r *cli.Remote) *cobra.Command {
	var after time.Duration
	c := &cobra.Command{
		Use:   "mode async|sync [GROUP]",
		Short: "Set whether a flush waits until the provider has committed it",
		Args:  cobra.RangeArgs(1, 2),
		Long: "async: a flush is acknowledged when the data is on stable storage at the gateway. A slow or broken link delays no host.\n" +
			"sync: it is acknowledged when the provider has committed the data too. Hosts wait while the link is down. With\n" +
			"--degrade-after they wait at most that long, and the group then behaves as in async until replication keeps up again.",
		Example:     "  weir group mode sync shop --degrade-after 30s",
		Annotations: cli.Properties{Target: cli.TheGateway}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.GroupMode, error) {
			group, err := lookup.Group(c, d, args[1:])
			if err != nil {
				return api.GroupMode{}, err
			}

			mode := api.GroupMode{Mode: args[0], DegradeAfter: after.Seconds()}
			if mode.Mode == api.ModeSync && !c.Flags().Changed("degrade-after") {
				g, err := client.Do(c.Context(), d, calls.GetGroup, calls.OfGroup{Group: group})
				if err != nil {
					return api.GroupMode{}, err
				}
				mode.DegradeAfter = g.Mode.DegradeAfter
			}
			return d.SetGroupMode(c.Context(), group, mode)
		}, render.Mode),
	}

	c.Flags().DurationVar(&after, "degrade-after", 0, "continue without the provider after this time; 0 waits as long as it takes (default: unchanged, at first 0)")
	return c
}

// groupObjective sets the recovery point objective.
func groupObjective(r *cli.Remote) *cobra.Command {
	return &cobra.Command{
		Use:   "objective DURATION|off [GROUP]",
		Short: "Set the recovery point objective (RPO), which is the acceptable lag",
		Args:  cobra.RangeArgs(1, 2),
		Long: "When the oldest uncommitted write is older than this, the status is degraded on both sites, and the alert \"lag\" fires.\n" +
			"It replaces the setting rpo for this group, and survives a restart. Without an objective, the limit is 5 minutes.",
		Example:     "  weir group objective 5m shop",
		Annotations: cli.Properties{Target: cli.TheGateway}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.Group, error) {
			seconds := 0.0
			if args[0] != "off" {
				t, err := config.ParseDuration(args[0])
				if err != nil {
					return api.Group{}, fmt.Errorf("%w: %w", exit.ErrUsage, err)
				}
				seconds = time.Duration(t).Seconds()
			}
			return changeGroup(c, d, args[1:], api.GroupChange{Objective: &seconds})
		}, func(p *output.Printer, g api.Group) {
			if g.ObjectiveSeconds == 0 {
				p.Line("group %s: no objective", p.Group(g.Name))
				return
			}
			p.Line("group %s: recovery point objective %s", p.Group(g.Name), output.Lag(g.ObjectiveSeconds))
		}),
	}
}

// groupThrottle turns the throttling of host writes on or off.
func groupThrottle(r *cli.Remote) *cobra.Command {
	return &cobra.Command{
		Use:   "throttle on|off [GROUP]",
		Short: "Set whether hosts are throttled while the group lags",
		Args:  cobra.RangeArgs(1, 2),
		Long: "A lagging group catches up only while hosts write less than can be committed; weir status shows both rates. With\n" +
			"throttle on, hosts are limited to 80 % of the commit rate, but at least 1 MiB/s, while the write log is half full or has\n" +
			"overflowed. The setting survives a restart.",
		Example:     "  weir group throttle on shop",
		Annotations: cli.Properties{Target: cli.TheGateway}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.Group, error) {
			on := args[0] == "on"
			if !on && args[0] != "off" {
				return api.Group{}, fmt.Errorf("%w: %q, want on or off", exit.ErrUsage, args[0])
			}
			return changeGroup(c, d, args[1:], api.GroupChange{Throttle: &on})
		}, render.GroupStatus),
	}
}
