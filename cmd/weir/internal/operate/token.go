package operate

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

func TokenCommand() *cobra.Command {
	r := &cli.Remote{}
	c := &cobra.Command{Use: "token", Short: "API tokens of programs: list, create, revoke"}
	r.AddFlags(c)
	c.AddCommand(tokenList(r), tokenCreate(r),
		cli.FromCall(r, calls.DeleteToken, nil, nil, &cobra.Command{Use: "revoke", Short: "End a token, by ID or name, at once"}))
	return c
}

func tokenList(r *cli.Remote) *cobra.Command {
	return &cobra.Command{Use: "list", Short: "List the tokens, without their secrets", Args: cobra.NoArgs,
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, _ []string) ([]api.Token, error) {
			return d.Tokens(c.Context())
		}, func(p *output.Printer, list []api.Token) {
			if len(list) == 0 {
				p.Line("no tokens; make one: weir token create NAME --role viewer")
				return
			}
			p.Row("ID", "NAME", "ROLE", "BY", "SINCE", "EXPIRES", "LAST USED")
			for _, t := range list {
				p.Row(t.ID, t.Name, t.Role, t.By, output.Time(t.Created), whenever(t.Expires, "never"), whenever(t.LastUsed, "-"))
			}
		})}
}

func whenever(t time.Time, never string) string {
	if t.IsZero() {
		return never
	}
	return output.Time(t)
}

func tokenCreate(r *cli.Remote) *cobra.Command {
	var in api.TokenCreate
	c := &cobra.Command{Use: "create NAME --role viewer|operator|admin [--days N]", Short: "Make a token and print its secret, once",
		Args: cobra.ExactArgs(1),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.TokenCreated, error) {
			in.Name = args[0]
			return d.CreateToken(c.Context(), in)
		}, func(p *output.Printer, t api.TokenCreated) { p.Line("%s", t.Secret) })}
	c.Flags().StringVar(&in.Role, "role", "viewer", "`viewer|operator|admin`")
	c.Flags().IntVar(&in.Days, "days", 0, "how long it is good; 0: until it is revoked")
	return c
}
