package group

import (
	"context"
	"fmt"
	"sync"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/ident"
)

// latePoints follows named points that are sealed and for which nobody waits any more: an event says what becomes of each.
type latePoints struct {
	ctx    context.Context
	cancel context.CancelFunc
	mu     sync.Mutex // locked from the look at ctx until wg counts
	wg     sync.WaitGroup
}

func newLatePoints() *latePoints {
	l := &latePoints{}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	return l
}

// close ends the waiting. The points stay sealed in the log, and are sent after the next start.
func (l *latePoints) close() error {
	l.mu.Lock()
	l.cancel()
	l.mu.Unlock()
	l.wg.Wait()
	return nil
}

// follow waits in the background until the point called name, which ends at end, is made or can not be, and calls release then.
func (l *latePoints) follow(g *Group, name string, end ident.Seq, release func()) {
	wait := func() {
		defer release()
		_, err := g.AwaitCommit(l.ctx, end, func(api.Progress) {})
		switch {
		case err == nil:
			g.Event("info", "snapshot.created", fmt.Sprintf("point %s at %d, for which nobody waited any more, was made", name, end))
		case l.ctx.Err() != nil:
			g.Event("info", "snapshot.waits", fmt.Sprintf("point %s at %d is not made yet: it is sent after the next start", name, end))
		default:
			g.Event("warning", "snapshot.failed", fmt.Sprintf("point %s at %d was not made: %v", name, end, err))
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ctx.Err() != nil {
		wait() // returns at once
		return
	}
	l.wg.Go(wait)
}
