package groups

import (
	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
)

// groupLimit shows or sets the limit of the link.
func groupLimit(r *cli.Remote) *cobra.Command {
	var zone string
	c := &cobra.Command{
		Use: "limit [SCHEDULE] [GROUP]", Short: "Show or set the limit of the link, by a schedule", Args: cobra.MaximumNArgs(2),
		Long: "A schedule is rules separated by semicolons, each of an optional time of day, optional days and a rate; the first that\n" +
			"fits applies, and what none fits is unlimited:\n\n" +
			"  weir group limit \"08:00-18:00 mon-fri 20Mbit; 22:00-06:00 unlimited; else 100Mbit\" --zone Europe/Vienna\n\n" +
			"It applies at once and over restarts; \"default\" goes back to what the daemon is configured with. Bytes are counted as\n" +
			"they are sent to the provider, before TLS. Without a schedule it is shown: weir group limit --group shop.",
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.Group, error) {
			if len(args) > 0 {
				return changeGroup(c, d, args[1:], api.GroupChange{Limit: &api.LimitChange{Schedule: args[0], Zone: zone}})
			}
			group, err := lookup.Group(c, d, nil)
			if err != nil {
				return api.Group{}, err
			}
			return client.Do(c.Context(), d, calls.GetGroup, calls.OfGroup{Group: group})
		}, showLimit),
	}
	c.Flags().StringVar(&zone, "zone", "", "time zone, such as Europe/Vienna (default: the machine's)")
	return c
}

func showLimit(p *output.Printer, g api.Group) {
	if g.Limit == nil {
		p.Line("group %s: the link has no limit", g.Name)
		return
	}
	p.Line("group %s: %s", g.Name, render.LimitText(g.Limit))
	p.Line("  schedule: %s", g.Limit.Schedule)
}
