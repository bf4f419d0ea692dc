package groups

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
	"github.com/weirstor/weir/cmd/weir/internal/render"
)

func groupMode(r *cli.Remote) *cobra.Command {
	var after time.Duration
	c := &cobra.Command{
		Use: "mode async|sync [GROUP]", Short: "Say whether a flush waits until it is committed", Args: cobra.RangeArgs(1, 2),
		Long: "async: a flush is answered when it is on stable storage at the gateway. A slow or broken link delays no host.\n" +
			"sync: it is answered when a committed point has it too. While the link is broken hosts wait; with\n" +
			"--degrade-after they wait so long at most, then the group goes on as in async until commits keep up again.",
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.GroupMode, error) {
			group, err := lookup.Group(c, d, args[1:])
			if err != nil {
				return api.GroupMode{}, err
			}
			return d.SetGroupMode(c.Context(), group, api.GroupMode{Mode: args[0], DegradeAfter: after.Seconds()})
		}, render.Mode),
	}
	c.Flags().DurationVar(&after, "degrade-after", 0, "go on without the provider after this time (default: wait as long as it takes)")
	return c
}
