package setup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/seed"
	"github.com/weirstor/weir/appliance/setup/service"
)

// oldDisks returns the best remaining copy of each volume that has left this computer for good.
func oldDisks() (paths []string) {
	exists := func(path string) bool {
		_, err := os.Stat(path)
		return err == nil
	}

	for _, gateway := range []service.Role{service.Gateway, service.SecondGateway} {
		old := seed.ReadOldDisks(gateway.Data())
		for _, volume := range slices.Sorted(maps.Keys(old)) {
			if i := slices.IndexFunc(old[volume], exists); i >= 0 {
				paths = append(paths, old[volume][i])
			}
		}
	}
	return paths
}

// seedOldDisks plans to make the old disks seeds of the node. A disk that the node refuses only
// makes the copy longer, so it does not stop the set-up.
func (p *planner) seedOldDisks() {
	for _, path := range p.oldDisks {
		p.add(func(ctx context.Context) error {
			node, err := client.New(client.Options{Data: service.Provider.Data()})
			if err != nil {
				return err
			}
			defer node.Close()

			report, done := p.Progress()
			_, err = client.Follow(ctx, node, calls.AddSeed, api.SeedAdd{Source: path}, report)
			done()

			if err == nil || ctx.Err() != nil || errors.Is(err, api.ErrUnavailable) || client.IsConnectionLost(err) {
				return err
			}
			p.Warn(fmt.Sprintf("the old disk %s is not used as a seed: %v", path, err))
			return nil
		}, "Read the old disk %s, so that only its changes cross the link. It stays unchanged.", path)
	}
}

// AwaitsNewHome reports whether groups have moved away from this standby host, and its node does
// not protect anything yet.
func AwaitsNewHome(ctx context.Context) bool {
	st, _ := statusOf(ctx, service.Provider) // a node that does not answer has given no token either
	protects := slices.ContainsFunc(st.Groups, func(g api.Group) bool { return len(g.Volumes) > 0 })
	return !protects && seed.HasMovedAway(service.Gateway.Data())
}
