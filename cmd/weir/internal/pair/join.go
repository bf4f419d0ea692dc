package pair

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance"
	"github.com/weirstor/weir/appliance/setup/service"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
	"github.com/weirstor/weir/target/shell"
)

func joinCommand() *cobra.Command {
	var data, link string
	var asJSON bool
	c := &cobra.Command{
		Use:               "join TOKEN --data DIR",
		Short:             "Make an empty gateway the secondary of a pair",
		Args:              cli.TokenArgs(cobra.ExactArgs(1)),
		ValidArgsFunction: cli.Complete(cli.FreeText),
		Long: "Run it on the second machine, before its gateway has started for the first time. The data directory must be empty.\n" +
			"With the Debian package, run weir setup source - <<< TOKEN instead, which also copies the settings and starts the service.\n" +
			"The secondary gets the primary's identity and certificate, so it does not join the provider cluster itself.\n" +
			"If TOKEN is -, it is read from the standard input, which keeps it out of the process list.",
		Example: "  weir pair join - --data /srv/weir < token.txt",
		RunE: func(c *cobra.Command, args []string) error {
			if data = cmp.Or(data, os.Getenv("WEIR_DATA")); data == "" {
				return fmt.Errorf("%w: give --data, the data directory of the second gateway", exit.ErrUsage)
			}

			token, err := cli.TokenArgument(c.InOrStdin(), args[0])
			if err != nil {
				return err
			}
			defer cli.ActAsOwner(data)()

			joined, err := appliance.JoinPair(c.Context(), data, token, link)
			if err != nil {
				return err
			}

			return output.Print(c, asJSON, joined, func(p *output.Printer) {
				p.Line("This machine is now the secondary of %s, for the service address %s.", joined.Primary, joined.Address)
				if joined.Warning != "" {
					p.Line("Warning: %s.", joined.Warning)
				}
				render.Advice(p, "", startAdvice(data))
			})
		},
	}

	f := c.Flags()
	f.StringVar(&data, "data", "", "data `DIR` of the second gateway (WEIR_DATA)")
	f.StringVar(&link, "link", "", "`IP[:PORT]` of this gateway's end of the mirror link (default: the address from which it reaches the primary, and the primary's port)")
	f.BoolVar(&asJSON, "json", false, "print JSON")
	return c
}

// startAdvice says how to start the gateway of a data directory that has just joined.
func startAdvice(data string) string {
	if filepath.Clean(data) == service.Gateway.Data() && service.Manageable() {
		return api.Step("To take the primary's settings and start the service, run with the same token", "weir setup source - <<< TOKEN")
	}
	return api.Step("Start its gateway with the same settings as the primary. It then copies the primary's data",
		shell.Join("weir", "gateway", "--data", data))
}
