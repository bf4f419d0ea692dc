package groups

import (
	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
)

func groupList(r *cli.Remote) *cobra.Command {
	var st api.Status
	return &cobra.Command{Use: "list", Short: "List groups: first those that need you, are moving, or lag", Args: cobra.NoArgs,
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, _ []string) (_ []api.Group, err error) {
			st, err = d.Status(c.Context())
			return st.Groups, err
		}, func(p *output.Printer, _ []api.Group) { render.GroupTable(p, st.Glances()) })}
}
