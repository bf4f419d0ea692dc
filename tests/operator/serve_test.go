package operator

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
)

// serve has the gateway to serve a group. It calls the node, but its scope is that gateway.
func serve(s *state, at target, to string) command {
	local := at.Name
	if slices.ContainsFunc(s.status[to].Groups, func(g api.Group) bool { return g.Name == local }) {
		local = at.gateway + "-" + local
	}

	local = cmp.Or(s.group(to, at.ID).Name, local)
	name := s.clusterName(at)
	return command{
		at:       to,
		line:     "failover " + name + " --serve --force --gateway " + to,
		replaces: local,
		decides:  true,
		run: func(ctx context.Context, w *world, _ *client.Client) (promise, error) {
			in := api.FailoverGroupsRequest{Groups: []string{name}, Serve: true, Gateway: to, Force: true}
			out, err := client.Follow(ctx, w.api(node), calls.FailoverGroups, in, quiet)
			return func(_ *model, after *state) error {
				if served := out.Items[0].Served; len(after.volumesOf(to, served.Group)) == 0 {
					return fmt.Errorf("gateway %s has no volumes in group %s", to, served.Group)
				}
				return nil
			}, err
		},
	}
}
