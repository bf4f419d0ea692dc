package admin

import (
	"context"

	"github.com/weirstor/weir/admin/api"
)

func (f *fake) PointOutline(ctx context.Context, group string) (api.PointOutline, error) {
	all, err := f.Snapshots(ctx, group)
	return api.PointOutline{All: len(all), Points: all}, err
}
