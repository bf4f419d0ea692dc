package admin

import (
	"context"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// Seeds manages the disk images that were carried to this computer.
type Seeds interface {
	Seeds(ctx context.Context) ([]api.Seed, error)
	// AddSeed reads the whole image. If that fails or ctx ends, nothing remains. The call can be
	// repeated.
	AddSeed(ctx context.Context, in api.SeedAdd, report func(api.Progress)) (api.Seed, error)
	DeleteSeed(ctx context.Context, id string) error
}

func seedRoutes(s Seeds) []*route {
	return []*route{
		jsonRoute(calls.ListSeeds, func(ctx context.Context, _ calls.None) (api.SeedList, error) {
			items, err := s.Seeds(ctx)
			return api.SeedList{Items: items}, err
		}),
		progressRoute(calls.AddSeed, func(ctx context.Context, in api.SeedAdd, report func(api.Progress)) (api.Seed, error) {
			return s.AddSeed(ctx, in, report)
		}),
		emptyRoute(calls.DeleteSeed, func(ctx context.Context, in calls.OfSeed) error { return s.DeleteSeed(ctx, in.Seed) }),
	}
}
