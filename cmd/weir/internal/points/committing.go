package points

import (
	"context"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

const committingPoll = 500 * time.Millisecond

// untilCommitted shows how much of what hosts wrote to a group before the call is not committed yet, until stop is
// called; stop returns when nothing is shown any more.
func untilCommitted(ctx context.Context, d *client.Client, group string, b *output.Bar) (stop func()) {
	if !b.Visible() {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		tick := time.NewTicker(committingPoll)
		defer tick.Stop()
		most := int64(0)
		for {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
			}
			if left, ok := pendingOf(ctx, d, group); ok {
				most = max(most, left)
				b.Report(api.Progress{What: "committing", Done: most - left, Total: most, Unit: "bytes"})
			}
		}
	}()
	return func() { cancel(); <-done }
}

// pendingOf is how much of a group is not committed.
func pendingOf(ctx context.Context, d *client.Client, group string) (bytes int64, ok bool) {
	st, err := d.Status(ctx)
	if err != nil {
		return 0, false // whoever makes the call is told
	}
	for _, g := range st.Groups {
		if g.Name == group || g.ID == group {
			return g.Pending.Bytes, true
		}
	}
	return 0, false
}
