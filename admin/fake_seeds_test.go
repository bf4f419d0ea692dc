package admin

import (
	"context"

	"github.com/weirstor/weir/admin/api"
)

func (f *fake) Seeds(context.Context) ([]api.Seed, error) { return []api.Seed{{ID: "1"}}, nil }

func (f *fake) AddSeed(_ context.Context, in api.SeedAdd, _ func(api.Progress)) (api.Seed, error) {
	return api.Seed{ID: "1", Source: in.Source}, nil
}

func (f *fake) DeleteSeed(context.Context, string) error { return nil }
