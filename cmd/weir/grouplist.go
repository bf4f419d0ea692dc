package main

import (
	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
)

func groupList(r *remote) *cobra.Command {
	var st api.Status
	return &cobra.Command{Use: "list", Short: "List groups: first those that need you, are moving, or lag", Args: cobra.NoArgs,
		RunE: calling(r, func(c *cobra.Command, d *client.Client, _ []string) (_ []api.Group, err error) {
			st, err = d.Status(c.Context())
			return st.Groups, err
		}, func(p *printer, _ []api.Group) { showGlances(p, st.Glances()) })}
}
