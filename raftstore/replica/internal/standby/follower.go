package standby

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/raftstore/replica/internal/group"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/target/backoff"
)

// followRetry sets the pauses between attempts to update a disk that fails.
var followRetry = backoff.Policy{First: 100 * time.Millisecond, Max: 30 * time.Second}

// follower runs one disk of this node: one goroutine that brings it on whenever its group has a newer point.
type follower struct {
	s       *store.Store
	manager *Manager
	d       *disk.Disk
	g       *group.Group
	wake    chan struct{}   // buffers one
	ctx     context.Context // ends when the disk is let go
	cancel  context.CancelFunc

	after   []*follower   // of the same disk or place, to be gone before this one begins
	leaving chan struct{} // closed when no other change is to begin
	done    chan struct{} // closed when run has ended
	gone    chan struct{} // closed when the disk is closed
	pinned  atomic.Bool   // the points that the disk needs are kept
}

// run follows until it is cancelled.
func (f *follower) run(ctx context.Context) {
	defer close(f.done)
	f.s.LowerPriority()
	if !f.begin(ctx) {
		return
	}
	wait := followRetry.First
	var again <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-f.leaving:
			return
		case <-f.wake:
		case <-again:
		}
		err := f.d.Follow(ctx, &volume{f: f})
		f.g.Pin(f.d.Spec().ID, f.d.Needs())
		f.g.Notify()
		f.g.Schedule() // points that the disk needed may be forgotten now
		select {
		case <-f.leaving: // which has cut Follow short: that is no failure
			return
		default:
		}
		again = nil
		switch {
		case ctx.Err() != nil:
			return
		case err == nil || errors.Is(err, disk.ErrConflict):
			wait = followRetry.First
		default:
			f.s.Opt.Logger.Error("replica: disk does not follow", "again_in", wait, "err", err)
			again = time.After(wait)
			wait = followRetry.Next(wait)
		}
	}
}

// begin waits for those that had the disk before, and has the points kept that it needs: its sidecar tells them before the disk has
// answered.
func (f *follower) begin(ctx context.Context) bool {
	for _, o := range f.after {
		select {
		case <-o.gone:
		case <-ctx.Done():
			return false
		}
	}
	f.after = nil
	f.g.Pin(f.d.Spec().ID, f.d.Remember())
	f.pinned.Store(true)
	f.g.Schedule()
	return true
}

// signal has the follower look for a newer point; it never blocks.
func (f *follower) signal() {
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

// within returns a context that ends with ctx, and as soon as the disk is let go: whoever is told that it follows no more
// may start a guest on it.
func (f *follower) within(ctx context.Context) (context.Context, context.CancelFunc) {
	both, cancel := context.WithCancel(f.ctx)
	stop := context.AfterFunc(ctx, cancel)
	return both, func() {
		stop()
		cancel()
	}
}

// follows reports whether the disk's volume is part of the group's newest point, and all of it. One that is not stays as
// it is.
func (f *follower) follows() bool {
	newest := f.g.Newest()
	return newest != nil && newest.Complete(f.d.Spec().Volume)
}
