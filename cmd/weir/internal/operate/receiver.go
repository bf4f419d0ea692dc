package operate

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/target/textfile"
)

// addReceiverCommand is weir alert add.
func addReceiverCommand(r *cli.Remote) *cobra.Command {
	var in api.ReceiverCreate
	var secretFile string
	c := &cobra.Command{
		Use:   "add",
		Short: "Add a webhook or a mail server as a receiver, and send it a test message",
		Args:  cobra.NoArgs,
		Long: "The receiver is added only if it accepts the test message. It needs no restart, and is stored in the daemon's data directory.\n" +
			"For a private certificate authority or OAuth, use the configuration file instead.",
		Example: "  weir alert add --webhook https://chat.example.com/hooks/weir\n" +
			"  weir alert add --mail-server mail.example.com:587 --user weir --secret-file password.txt --from weir@example.com --to ops@example.com",
		Annotations: cli.Properties{Target: cli.TheNodeUnlessChosen}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, _ []string) (added api.AlertReceiver, err error) {
			switch {
			case secretFile == "":
			case in.WebhookURL != "":
				in.Token, err = textfile.ReadToken(secretFile)
			default:
				in.Password, err = textfile.ReadPassword(secretFile)
			}
			if err != nil {
				return added, fmt.Errorf("%w: --secret-file: %w", exit.ErrUsage, err)
			}
			return client.Do(c.Context(), d, calls.AddAlertReceiver, calls.With[api.ReceiverCreate]{Body: in})
		}, func(p *output.Printer, x api.AlertReceiver) {
			p.Line("%s has accepted a test message, and gets alerts from now on (ID %s)", x.Name, x.ID)
		}),
	}

	f := c.Flags()
	f.StringVar(&in.WebhookURL, "webhook", "", "`URL` that gets each alert as JSON")
	f.StringVar(&in.MailServer, "mail-server", "", "`HOST:PORT` of a mail server")
	f.StringVar(&in.TLS, "tls", "", "`MODE` of the mail server: starttls, tls or off (default: starttls)")
	f.StringVar(&in.User, "user", "", "`NAME` for the login at the mail server")
	f.StringVar(&secretFile, "secret-file", "", "`FILE` with the mail user's password, or the webhook's bearer token")
	f.StringVar(&in.From, "from", "", "`ADDRESS` of the sender")
	f.StringArrayVar(&in.To, "to", nil, "`ADDRESS` of a recipient; may be repeated")
	f.StringVar(&in.Report, "report", "", "also mail the site report at this `INTERVAL`: daily or weekly")
	c.MarkFlagsOneRequired("webhook", "mail-server")
	return c
}
