package main

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
)

func silenceCommand(r *remote) *cobra.Command {
	var in api.SilenceCreate
	var long time.Duration
	c := &cobra.Command{Use: "silence [RULE [SUBJECT]]", Short: "Tell nobody of some alerts for a while", Args: cobra.MaximumNArgs(2),
		Long: "Tells receivers nothing of the alerts of a rule, or of one of its subjects, or of all, for a while. They are seen here, in\n" +
			"events and in metrics all the same. What still fires when the silence ends is told then.",
		RunE: calling(r, func(c *cobra.Command, d *client.Client, args []string) (api.Silence, error) {
			for i, to := range []*string{&in.Rule, &in.Subject} {
				if i < len(args) {
					*to = args[i]
				}
			}
			in.ForSeconds = long.Seconds()
			return d.SilenceAlerts(c.Context(), in)
		}, func(p *printer, s api.Silence) {
			p.line("silence %s: %s, until %s", s.ID, describeSilence(s), when(s.Until))
		})}
	c.Flags().DurationVar(&long, "for", 2*time.Hour, "how long, 1m to 720h")
	c.Flags().StringVar(&in.Reason, "reason", "", "why, for others who look")
	return c
}

func unsilenceCommand(r *remote) *cobra.Command {
	return fromCall(r, calls.EndSilence, nil, nil, &cobra.Command{Use: "unsilence", Short: "End a silence before its time"})
}

func showSilences(p *printer, list []api.Silence) {
	if len(list) == 0 {
		return
	}
	p.line("")
	p.row("SILENCE", "OF", "UNTIL", "BY", "REASON")
	for _, s := range list {
		p.row(s.ID, describeSilence(s), when(s.Until), s.By, orDash(s.Reason))
	}
}
