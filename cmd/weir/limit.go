package main

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/config"
)

// groupLimit shows or sets the limit of the link.
func groupLimit(r *remote) *cobra.Command {
	var zone string
	c := &cobra.Command{
		Use: "limit [SCHEDULE]", Short: "Show or set the limit of the link, by a schedule", Args: cobra.MaximumNArgs(1),
		Long: "A schedule is rules separated by semicolons, each of an optional time of day, optional days and a rate; the first that\n" +
			"fits holds, and what none fits is unlimited:\n\n" +
			"  weir group limit \"08:00-18:00 mon-fri 20Mbit; 22:00-06:00 unlimited; else 100Mbit\" --zone Europe/Vienna\n\n" +
			"It holds at once and over restarts; \"default\" goes back to what the daemon is configured with. Bytes are counted as\n" +
			"they are sent to the provider, before TLS.",
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) == 0 {
				return showingLimit(c, r)
			}
			return calling(r, func(c *cobra.Command, d *client.Client, args []string) (api.Group, error) {
				return d.ChangeGroup(c.Context(), "main", api.GroupChange{Limit: &api.LimitChange{Schedule: args[0], Zone: zone}})
			}, showLimit)(c, args)
		},
	}
	c.Flags().StringVar(&zone, "zone", "", "time zone, such as Europe/Vienna (default: the machine's)")
	return c
}

func showingLimit(c *cobra.Command, r *remote) error {
	return calling(r, func(c *cobra.Command, d *client.Client, _ []string) (api.Group, error) {
		s, err := d.Status(c.Context())
		if err == nil && len(s.Groups) == 0 {
			err = fmt.Errorf("%w: there is no group", api.ErrNotFound)
		}
		if err != nil {
			return api.Group{}, err
		}
		return s.Groups[0], nil
	}, showLimit)(c, nil)
}

func showLimit(p *printer, g api.Group) {
	if g.Limit == nil {
		p.line("group %s: the link has no limit", g.Name)
		return
	}
	p.line("group %s: %s", g.Name, limitText(g.Limit))
	p.line("  schedule: %s", g.Limit.Schedule)
}

// limitText says which limit is in force, until when, and by which clock.
func limitText(l *api.Limit) string {
	text := "limit of the link " + l.InForce
	if l.Until.IsZero() {
		return text
	}
	return fmt.Sprintf("%s until %s (the schedule's time zone is %s)", text, when(l.Until), l.Zone)
}

// groupObjective sets the recovery point objective.
func groupObjective(r *remote) *cobra.Command {
	return &cobra.Command{
		Use: "objective DURATION|off", Short: "Set the recovery point objective that the lag is held against", Args: cobra.ExactArgs(1),
		Long: "The alert \"lag\" fires when the oldest write that is not committed is older. It holds at once and over restarts, in\n" +
			"place of the setting rpo.",
		RunE: calling(r, func(c *cobra.Command, d *client.Client, args []string) (api.Group, error) {
			seconds := 0.0
			if args[0] != "off" {
				t, err := config.ParseDuration(args[0])
				if err != nil {
					return api.Group{}, fmt.Errorf("%w: %w", errUsage, err)
				}
				seconds = time.Duration(t).Seconds()
			}
			return d.ChangeGroup(c.Context(), "main", api.GroupChange{Objective: &seconds})
		}, func(p *printer, g api.Group) {
			if g.ObjectiveSeconds == 0 {
				p.line("group %s: no objective", g.Name)
				return
			}
			p.line("group %s: recovery point objective %s", g.Name, lag(g.ObjectiveSeconds))
		}),
	}
}
