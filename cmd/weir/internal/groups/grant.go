package groups

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

func groupGrant(r *cli.Remote) *cobra.Command {
	var in api.Grant
	c := &cobra.Command{Use: "grant GATEWAY/GROUP --to GATEWAY", Short: "Let another gateway read and take a group", Args: cobra.ExactArgs(1),
		Long: "Gives a gateway the rights of one that has had the group: to read its points, and to take it at any time. Run it at\n" +
			"a provider. A gateway without volumes of its own needs no grant for a group whose gateway is gone or has cut it over.",
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.Granted, error) {
			in.Group = args[0]
			return d.Grant(c.Context(), in)
		}, func(p *output.Printer, g api.Granted) {
			p.Line("group %s is open to %s", g.Group, strings.Join(g.Gateways, ", "))
		})}
	c.Flags().StringVar(&in.Gateway, "to", "", "name of the `GATEWAY`")
	c.Flags().BoolVar(&in.Withdraw, "withdraw", false, "take the right away, also from a gateway that has had the group")
	_ = c.MarkFlagRequired("to")
	return c
}
