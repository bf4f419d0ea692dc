package main

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
)

func tokenCommand() *cobra.Command {
	r := &remote{}
	c := &cobra.Command{Use: "token", Short: "API tokens of programs: list, create, revoke"}
	r.flags(c)
	c.AddCommand(tokenList(r), tokenCreate(r),
		fromCall(r, calls.DeleteToken, nil, nil, &cobra.Command{Use: "revoke", Short: "End a token, by ID or name, at once"}))
	return c
}

func tokenList(r *remote) *cobra.Command {
	return &cobra.Command{Use: "list", Short: "List the tokens, without their secrets", Args: cobra.NoArgs,
		RunE: calling(r, func(c *cobra.Command, d *client.Client, _ []string) ([]api.Token, error) {
			return d.Tokens(c.Context())
		}, func(p *printer, list []api.Token) {
			if len(list) == 0 {
				p.line("no tokens; make one: weir token create NAME --role viewer")
				return
			}
			p.row("ID", "NAME", "ROLE", "BY", "SINCE", "EXPIRES", "LAST USED")
			for _, t := range list {
				p.row(t.ID, t.Name, t.Role, t.By, when(t.Created), whenever(t.Expires, "never"), whenever(t.LastUsed, "-"))
			}
		})}
}

func whenever(t time.Time, never string) string {
	if t.IsZero() {
		return never
	}
	return when(t)
}

func tokenCreate(r *remote) *cobra.Command {
	var in api.TokenCreate
	c := &cobra.Command{Use: "create NAME --role viewer|operator|admin [--days N]", Short: "Make a token and print its secret, once",
		Args: cobra.ExactArgs(1),
		RunE: calling(r, func(c *cobra.Command, d *client.Client, args []string) (api.TokenCreated, error) {
			in.Name = args[0]
			return d.CreateToken(c.Context(), in)
		}, func(p *printer, t api.TokenCreated) { p.line("%s", t.Secret) })}
	c.Flags().StringVar(&in.Role, "role", "viewer", "`viewer|operator|admin`")
	c.Flags().IntVar(&in.Days, "days", 0, "how long it is good; 0: until it is revoked")
	return c
}
