package points

import (
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
)

// scheduleCommand is weir snapshot schedule.
func scheduleCommand(r *cli.Remote) *cobra.Command {
	c := &cobra.Command{
		Use:   "schedule",
		Short: "Create snapshots at regular times: set, list, delete",
		Long: "The gateway creates a snapshot of the group at each scheduled time, and deletes it when it expires. The newest snapshot of a\n" +
			"schedule stays until there is a newer one. After downtime, the gateway creates one snapshot for all the times that it missed.",
		Example: "  weir snapshot schedule list\n" +
			"  weir snapshot schedule delete nightly",
	}

	del := &cobra.Command{
		Use:         "delete NAME",
		Short:       "Delete a schedule; its snapshots stay until they expire",
		Args:        cobra.ExactArgs(1),
		Example:     "  weir snapshot schedule delete nightly",
		Annotations: cli.Properties{Target: cli.TheGateway, Destructive: true}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (calls.None, error) {
			group, err := lookup.Group(c, d, nil)
			if err != nil {
				return calls.None{}, err
			}
			return client.Do(c.Context(), d, calls.DeleteSchedule, calls.OfSchedule{Group: group, Schedule: args[0]})
		}, nil),
	}

	del.Flags().String("group", "", scheduleGroupHelp)
	c.AddCommand(setScheduleCommand(r), del,
		&cobra.Command{
			Use:         "list [GROUP]",
			Short:       "List schedules, with their next snapshot and their latest failure",
			Args:        cobra.MaximumNArgs(1),
			Example:     "  weir snapshot schedule list",
			Annotations: cli.Properties{Target: cli.EachGateway}.Annotations(),
			RunE:        cli.Call(r, listSchedules, showSchedules),
		})

	return c
}

const scheduleGroupHelp = "the `GROUP`; needed if there are several"

func setScheduleCommand(r *cli.Remote) *cobra.Command {
	var in api.ScheduleSet
	var every time.Duration
	c := &cobra.Command{
		Use:   "set NAME",
		Short: "Create or change a schedule",
		Args:  cobra.ExactArgs(1),
		Long:  "The snapshots are called NAME-DATE-TIME, in UTC. The settings that you leave out are kept. Existing snapshots keep their expiry.",
		Example: "  weir snapshot schedule set nightly --at 02:00 --expire 14d --consistent\n  weir snapshot schedule set hourly --every 1h --expire 2d --group shop\n" +
			"  weir snapshot schedule set weekly --on sun --at 03:00 --expire 90d",
		Annotations: cli.Properties{Target: cli.TheGateway}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.Schedule, error) {
			if every < time.Minute || args[0] == "" {
				return api.Schedule{}, fmt.Errorf("%w: a schedule needs a name, and an interval of at least a minute", exit.ErrUsage)
			}
			group, err := lookup.Group(c, d, nil)
			if err != nil {
				return api.Schedule{}, err
			}

			list, err := client.Do(c.Context(), d, calls.ListSchedules, calls.OfGroup{Group: group})
			if err != nil {
				return api.Schedule{}, err
			}

			in.EverySeconds, in.ExpireSeconds = int64(every/time.Second), expireSeconds(c)
			if i := slices.IndexFunc(list.Items, func(s api.Schedule) bool { return s.Name == args[0] }); i >= 0 {
				in = changedSchedule(c, list.Items[i].ScheduleSet, in)
			}
			return client.Do(c.Context(), d, calls.SetSchedule, calls.SetScheduleIn{OfSchedule: calls.OfSchedule{Group: group, Schedule: args[0]}, Body: in})
		}, func(p *output.Printer, s api.Schedule) { showSchedules(p, []api.Schedule{s}) }),
	}

	f := c.Flags()
	f.String("group", "", scheduleGroupHelp)
	f.DurationVar(&every, "every", 24*time.Hour, "the interval, which must divide a day")
	f.StringVar(&in.At, "at", "", "the time of day of one of the snapshots, as `HH:MM` (default 00:00)")
	f.StringSliceVar(&in.Days, "on", nil, "only on these `WEEKDAYS`, such as mon,thu; \"\" for all")
	f.StringVar(&in.Zone, "zone", "", "the time `ZONE`, such as Europe/Vienna (default: the gateway's)")
	f.BoolVar(&in.Consistent, "consistent", false, "run the freeze and thaw hooks around each snapshot")
	addExpireFlag(c, "delete each snapshot after this time, such as 14d (required for a new schedule)")
	return c
}

// changedSchedule returns s with those values of flags that the command line gives.
func changedSchedule(c *cobra.Command, s, flags api.ScheduleSet) api.ScheduleSet {
	c.Flags().Visit(func(f *pflag.Flag) {
		switch f.Name {
		case "every":
			s.EverySeconds = flags.EverySeconds
		case "at":
			s.At = flags.At
		case "on":
			s.Days = flags.Days
		case "zone":
			s.Zone = flags.Zone
		case "consistent":
			s.Consistent = flags.Consistent
		case "expire":
			s.ExpireSeconds = flags.ExpireSeconds
		}
	})
	return s
}

func listSchedules(c *cobra.Command, d *client.Client, args []string) (all []api.Schedule, err error) {
	name, err := lookup.NamedGroup(c, args)
	groups := []string{name}
	if err == nil && name == "" {
		groups, err = groupsToList(c, d, nil)
	}
	for i := 0; i < len(groups) && err == nil; i++ {
		var list api.ScheduleList
		list, err = client.Do(c.Context(), d, calls.ListSchedules, calls.OfGroup{Group: groups[i]})
		all = append(all, list.Items...)
	}
	return all, err
}

func showSchedules(p *output.Printer, list []api.Schedule) {
	if len(list) == 0 {
		render.Advice(p, "", api.Step("There is no schedule. To create one, run", "weir snapshot schedule set nightly --at 02:00 --expire 14d"))
		return
	}

	p.Row("GROUP", "SCHEDULE", "WHEN", "EXPIRE", "HOOKS", "NEXT", "LATEST")

	for _, s := range list {
		hooks := "no"
		if s.Consistent {
			hooks = "yes"
		}

		p.Row(p.Group(s.Group), s.Name, s.When(), s.ExpireText(), hooks, output.Time(s.Next), output.OrDash(s.Last))
	}

	for _, s := range list {
		if s.Error != "" {
			p.Line("schedule %s of group %s has failed: %s", s.Name, p.Group(s.Group), s.Error)
		}
	}
}
