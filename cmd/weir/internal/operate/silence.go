package operate

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
)

func silenceCommand(r *cli.Remote) *cobra.Command {
	var in api.SilenceCreate
	var long time.Duration
	c := &cobra.Command{Use: "silence [RULE [SUBJECT]]", Short: "Tell nobody of some alerts for a while", Args: cobra.MaximumNArgs(2),
		Long: "Tells receivers nothing of the alerts of a rule, or of one of its subjects, or of all, for a while. They are seen here, in\n" +
			"events and in metrics all the same. What still fires when the silence ends is told then.",
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.Silence, error) {
			for i, to := range []*string{&in.Rule, &in.Subject} {
				if i < len(args) {
					*to = args[i]
				}
			}
			in.ForSeconds = long.Seconds()
			return d.SilenceAlerts(c.Context(), in)
		}, func(p *output.Printer, s api.Silence) {
			p.Line("silence %s: %s, until %s", s.ID, render.SilenceText(s), output.Time(s.Until))
		})}
	c.Flags().DurationVar(&long, "for", 2*time.Hour, "how long, 1m to 720h")
	c.Flags().StringVar(&in.Reason, "reason", "", "why, for others who look")
	return c
}

func unsilenceCommand(r *cli.Remote) *cobra.Command {
	return cli.FromCall(r, calls.EndSilence, nil, nil, &cobra.Command{Use: "unsilence", Short: "End a silence before its time"})
}

func showSilences(p *output.Printer, list []api.Silence) {
	if len(list) == 0 {
		return
	}
	p.Line("")
	p.Row("SILENCE", "OF", "UNTIL", "BY", "REASON")
	for _, s := range list {
		p.Row(s.ID, render.SilenceText(s), output.Time(s.Until), s.By, output.OrDash(s.Reason))
	}
}
