package main

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

func alertCommand() *cobra.Command {
	r := &remote{}
	c := &cobra.Command{Use: "alert", Short: "What is wrong, and who is told: list, rules, silence, test",
		Long: "Alerts are configured in the file of --config, below \"alerts\"; see the guide. Without configuration the rules apply\n" +
			"with their defaults, and alerts are seen here, in weir status, in events and in metrics only."}
	r.flags(c)
	test := &cobra.Command{Use: "test", Short: "Send a test message to each receiver", Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			d, err := r.connect()
			if err != nil {
				return err
			}
			defer d.Close()
			v, err := d.TestAlerts(c.Context())
			if err != nil {
				return err
			}
			if err := r.print(c, v, func(p *printer) { showReceivers(p, v.Receivers, "reached") }); err != nil {
				return err
			}
			for _, x := range v.Receivers {
				if x.Error != "" {
					return fmt.Errorf("a test message did not get there: %s", x.Name)
				}
			}
			return nil
		}}
	c.AddCommand(
		fromCall(r, calls.ListAlerts, nil, showAlerts, &cobra.Command{Use: "list", Short: "What is wrong, then what was"}),
		fromCall(r, calls.ListAlerts, nil, showRules, &cobra.Command{Use: "rules", Short: "What is watched"}),
		test, silenceCommand(r), unsilenceCommand(r),
	)
	return c
}

func showAlerts(p *printer, a api.Alerts) {
	firing := len(a.Items) > 0 && a.Items[0].State == "firing"
	if h := a.Health; !firing && h.Reason != "" && h.State != api.HealthOK {
		p.line("no alert fires yet, but the state is %s: %s", h.State, h.Reason)
	} else if len(a.Items) == 0 {
		p.line("nothing is wrong")
	}
	for _, x := range a.Items {
		state := strings.ToUpper(x.Level)
		if x.State == "resolved" {
			state = "over since " + when(x.Ended)
		}
		p.line("%s  %s %s, since %s", state, x.Rule, x.Subject, when(x.Since))
		p.line("  %s", x.Text)
		if !x.SilencedUntil.IsZero() && x.State != "resolved" {
			p.line("  silenced until %s", when(x.SilencedUntil))
		}
		if x.Action != "" && x.State != "resolved" {
			p.line("  do: %s", x.Action)
		}
	}
	showSilences(p, a.Silences)
	p.line("")
	showReceivers(p, a.Receivers, "latest message delivered, or none yet")
}

func showReceivers(p *printer, l []api.AlertReceiver, fine string) {
	if len(l) == 0 {
		p.line("nobody is told: there is no webhook and no mail server in the configuration")
	}
	for _, x := range l {
		state := fine
		if x.Error != "" {
			state = "FAILED: " + x.Error
		}
		p.row(x.Name, state)
	}
}

func showRules(p *printer, a api.Alerts) {
	p.row("RULE", "LEVEL", "LIMIT", "FOR", "WHAT")
	for _, r := range a.Rules {
		p.row(r.Name, r.Level, r.LimitText(), time.Duration(r.ForSeconds*float64(time.Second)), r.About)
	}
}
