package group

import (
	"context"
	"fmt"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
)

const firstSyncPoll = 100 * time.Millisecond // between two looks at how far it is

// describeFirstSync returns how far the first sync of a volume is; nil when it is through.
func describeFirstSync(v *intercept.Volume) *api.FirstSync {
	f, going := v.FirstSync()
	if !going {
		return nil
	}
	out := &api.FirstSync{TotalBytes: f.Total, LeftBytes: f.Left, BytesPerSecond: f.Rate}
	if f.Rate > 0 {
		out.SecondsLeft = float64(f.Left) / f.Rate
	}
	return out
}

// AwaitFirstSync returns a committed point that holds all of a volume and everything up to end.
func (g *Group) AwaitFirstSync(ctx context.Context, v *intercept.Volume, end ident.Seq, report func(api.Progress)) (ident.Point, error) {
	tick := time.NewTicker(firstSyncPoll)
	defer tick.Stop()
	for {
		p, err := g.AwaitCommit(ctx, end, report)
		if err != nil {
			return p, err
		}
		f, going := v.FirstSync()
		if !going {
			return g.Path.Ledger().Committed, nil
		}
		if err := g.CheckCommitting(); err != nil {
			return p, err
		}
		report(api.Progress{What: "first sync", Done: f.Total - f.Left, Total: f.Total, Unit: "bytes"})
		select {
		case <-ctx.Done():
			return p, apierr.Timeout(ctx, fmt.Sprintf("the first sync of volume %s has %d of %d bytes left", v.Name(), f.Left, f.Total))
		case <-tick.C:
		}
	}
}

// CheckFirstSync refuses what needs all of each volume at the provider while a first sync is under way.
func (g *Group) CheckFirstSync(volumes ...*intercept.Volume) error {
	for _, v := range volumes {
		if f, going := v.FirstSync(); going {
			return api.Advise(fmt.Errorf("%w: the first sync of volume %s is at %d %%: the provider does not have all of it", api.ErrConflict, v.Name(),
				100*(f.Total-f.Left)/max(f.Total, 1)), "weir wait %s returns when it does", v.Name())
		}
	}
	return nil
}
