package groups

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/render"
)

// groupThrottle switches the slowing down of hosts.
func groupThrottle(r *cli.Remote) *cobra.Command {
	return &cobra.Command{
		Use: "throttle on|off [GROUP]", Short: "Slow hosts down, or not, while the group lags", Args: cobra.RangeArgs(1, 2),
		Long: "A group that lags catches up while hosts write less than can be committed: weir status shows both rates. With\n" +
			"throttle on, hosts are slowed down to 0.8 of what can be committed, at least 1 MiB/s, while half of the log is used or it\n" +
			"has overflowed. It stays as it is set, over restarts too.",
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.Group, error) {
			on := args[0] == "on"
			if !on && args[0] != "off" {
				return api.Group{}, fmt.Errorf("%w: %q, want on or off", exit.ErrUsage, args[0])
			}
			return changeGroup(c, d, args[1:], api.GroupChange{Throttle: &on})
		}, render.GroupStatus),
	}
}
