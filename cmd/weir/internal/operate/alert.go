package operate

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
)

// AlertCommand returns weir alert.
func AlertCommand() *cobra.Command {
	r := &cli.Remote{}
	c := &cobra.Command{
		Use:   "alert",
		Short: "Alerts and their receivers: list, rules, add, remove, silence, test",
		Long: "The rules apply with their defaults, unless the configuration file changes them below \"alerts\". Without a receiver, alerts\n" +
			"appear only here, in weir status, in events and in metrics. Add one with weir alert add, or in the configuration file.",
		Example: "  weir alert list\n" +
			"  weir alert test\n" +
			"  weir alert silence lag shop --for 4h --reason \"link maintenance\"",
	}

	r.AddFlags(c)

	test := &cobra.Command{
		Use:         "test",
		Short:       "Send a test message to each receiver",
		Args:        cobra.NoArgs,
		Example:     "  weir alert test",
		Annotations: cli.Properties{Target: cli.TheNodeUnlessChosen}.Annotations(),
		RunE: func(c *cobra.Command, _ []string) error {
			d, err := r.Connect()
			if err != nil {
				return err
			}
			defer d.Close()

			v, err := d.TestAlerts(c.Context())
			if err != nil {
				return err
			}
			if err := r.Print(c, v, func(p *output.Printer) { showReceivers(p, v.Receivers, "reached") }); err != nil {
				return err
			}

			for _, x := range v.Receivers {
				if x.Error != "" {
					return fmt.Errorf("the test message was not delivered: %s", x.Name)
				}
			}

			return nil
		},
	}

	c.AddCommand(
		cli.FromCall(r, calls.ListAlerts, nil, showAlerts, &cobra.Command{
			Use:         "list",
			Short:       "List the firing alerts, and then the resolved ones",
			Example:     "  weir alert list",
			Annotations: cli.Properties{Target: cli.EachDaemon}.Annotations(),
		}),
		cli.FromCall(r, calls.ListAlerts, nil, showRules, &cobra.Command{
			Use:         "rules",
			Short:       "List the alert rules",
			Example:     "  weir alert rules",
			Annotations: cli.Properties{Target: cli.TheNodeUnlessChosen}.Annotations(),
		}),
		addReceiverCommand(r),
		cli.FromCall(r, calls.RemoveAlertReceiver, nil, nil, &cobra.Command{
			Use:         "remove",
			Short:       "Remove a receiver by the ID that weir alert list shows",
			Example:     "  weir alert remove g5xj3yc4",
			Annotations: cli.Properties{Target: cli.NodeFirst}.Annotations(),
		}),
		test, silenceCommand(r), unsilenceCommand(r),
	)

	return c
}

func showAlerts(p *output.Printer, a api.Alerts) {
	firing := len(a.Items) > 0 && a.Items[0].State == "firing"
	if h := a.Health; !firing && h.Reason != "" && h.State != api.HealthOK {
		p.Line("no alert fires yet, but the state is %s: %s", h.State, h.Reason)
	} else if len(a.Items) == 0 {
		p.Line("nothing is wrong")
	}

	for _, x := range a.Items {
		state := strings.ToUpper(x.Level)
		if x.State == "resolved" {
			state = "resolved at " + output.Time(x.Ended)
		}

		p.Line("%s  %s %s, since %s", state, x.Rule, x.Subject, output.Time(x.Since))
		p.Line("  %s", x.Text)
		if !x.SilencedUntil.IsZero() && x.State != "resolved" {
			p.Line("  silenced until %s", output.Time(x.SilencedUntil))
		}

		if x.State != "resolved" {
			render.Advice(p, "  do: ", x.Action)
			if x.Runbook != "" {
				p.Line("  runbook: %s", x.Runbook)
			}
		}
	}

	if firing {
		p.Line("\n%s", api.ManualHint)
	}

	showSilences(p, a.Silences)
	p.Line("")
	showReceivers(p, a.Receivers, "latest message delivered, or none yet")
}

func showReceivers(p *output.Printer, l []api.AlertReceiver, fine string) {
	switch {
	case len(l) > 0:
	case p.Status != nil && p.Status().Role == api.RoleGateway:
		render.Advice(p, "", api.Steps(
			api.Step("this gateway has no receiver of its own, and passes its alerts to the nodes; to see their receivers, run there", "weir alert list"),
			api.Step("to be notified while the nodes are unreachable, add a receiver here too; see", "weir alert add --help")))
	default:
		render.Advice(p, "", api.Step("nobody is notified; to add a webhook or a mail server, see", "weir alert add --help"))
	}

	for _, x := range l {
		state := fine
		if x.Error != "" {
			state = "FAILED: " + x.Error
		}
		if x.ID != "" {
			x.Name += " (ID " + x.ID + ")"
		}
		p.Row(x.Name, state)
	}
}

func showRules(p *output.Printer, a api.Alerts) {
	p.Row("RULE", "LEVEL", "LIMIT", "FOR", "WHAT")
	for _, r := range a.Rules {
		p.Row(r.Name, r.Level, r.LimitText(), time.Duration(r.ForSeconds*float64(time.Second)), r.About)
	}
}

func silenceCommand(r *cli.Remote) *cobra.Command {
	var in api.SilenceCreate
	var long time.Duration
	c := &cobra.Command{
		Use:   "silence [RULE [SUBJECT]]",
		Short: "Pause the notifications of some alerts",
		Args:  cobra.MaximumNArgs(2),
		Long: "Stops notifying receivers for a time: of all alerts, of those of one rule, or of one subject of a rule. The alerts still\n" +
			"appear in weir alert list, in events and in metrics. An alert that is still firing when the silence ends is sent then.",
		Example:     "  weir alert silence lag shop --for 4h --reason \"link maintenance\"",
		Annotations: cli.Properties{Target: cli.TheNodeUnlessChosen}.Annotations(),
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
		}),
	}

	c.Flags().DurationVar(&long, "for", 2*time.Hour, "duration of the silence, 1m to 720h")
	c.Flags().StringVar(&in.Reason, "reason", "", "reason, shown to other operators")
	return c
}

func unsilenceCommand(r *cli.Remote) *cobra.Command {
	return cli.FromCall(r, calls.EndSilence, nil, nil, &cobra.Command{
		Use:         "unsilence",
		Short:       "End a silence early",
		Example:     "  weir alert unsilence ID",
		Annotations: cli.Properties{Target: cli.NodeFirst}.Annotations(),
	})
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
