package groups

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
)

// groupQuota shows or sets the quota of a group at the provider.
func groupQuota(r *cli.Remote) *cobra.Command {
	return &cobra.Command{
		Use: "quota GROUP [BYTES|none]", Short: "Show or set how many bytes a group's points may take at the provider", Args: cobra.RangeArgs(1, 2),
		Long: "The bytes are those of each provider node that has the group, as they are stored: compressed, and only what a kept\n" +
			"point needs. At the quota the nodes refuse what the gateway sends of this group: hosts go on while the gateway's\n" +
			"disk has room, and replication goes on by itself once the quota is raised or retention has freed space. No point is\n" +
			"deleted for a quota. BYTES takes units, such as 500G.",
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.Quota, error) {
			if len(args) == 1 {
				return d.Quota(c.Context(), args[0])
			}
			in := api.QuotaSet{}
			if args[1] != "none" {
				n, err := cli.ParseSize(args[1])
				if err == nil && n <= 0 {
					err = fmt.Errorf("%w: a quota of %d bytes; none takes it away", exit.ErrUsage, n)
				}
				if err != nil {
					return api.Quota{}, err
				}
				in.Bytes = n
			}
			return d.SetQuota(c.Context(), args[0], in)
		}, func(p *output.Printer, q api.Quota) { p.Line("group %s: %s", q.Group, render.QuotaText(q)) }),
	}
}
