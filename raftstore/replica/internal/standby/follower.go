package standby

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/raftstore/replica/internal/group"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/target/backoff"
)

// followRetry sets the pauses between attempts to update a disk that fails.
var followRetry = backoff.Policy{First: 100 * time.Millisecond, Max: 30 * time.Second}

// follower is the goroutine that updates one standby disk whenever its group has a newer point.
type follower struct {
	s       *store.Store
	manager *Manager
	d       *disk.Disk
	g       *group.Group
	wake    chan struct{}   // has a buffer of one
	ctx     context.Context // ends when the disk is detached
	cancel  context.CancelFunc
	unlist  func() // removes the disk from store.Standbys

	after   []*follower   // earlier followers of the same disk or path, which must end first
	leaving chan struct{} // closed when no further update may start
	done    chan struct{} // closed when run has returned
	gone    chan struct{} // closed when the disk has been closed
	pinned  atomic.Bool   // the points that the disk needs have been pinned
}

// run updates the disk until ctx ends or the disk is detached.
func (f *follower) run(ctx context.Context) {
	defer close(f.done)
	f.s.LowerPriority()
	if !f.begin(ctx) {
		return
	}

	var refilling sync.WaitGroup
	defer refilling.Wait()

	refilling.Go(func() { f.refill(ctx) })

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
		f.g.Pin(f.d.Spec().ID, f.d.NeededPoints())
		f.g.Notify()
		f.g.Schedule() // the points that were unpinned can be forgotten now

		select {
		case <-f.leaving: // detaching has interrupted Follow, which is not a failure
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
			f.s.Opt.Logger.Error("replica: disk is not being updated", "again_in", wait, "err", err)
			again = time.After(wait)
			wait = followRetry.Next(wait)
		}
	}
}

// The pause between two attempts to read a disk's lost blocks is refillEvery, or refillPause times
// as long as the attempt took, to spare a failing disk.
const (
	refillEvery = 10 * time.Second
	refillPause = 20
)

// refill tries the disk's lost blocks again and again, because any repair source may become
// reachable.
func (f *follower) refill(ctx context.Context) {
	for pause := refillEvery; ; {
		select {
		case <-ctx.Done():
			return
		case <-f.leaving:
			return
		case <-time.After(pause):
		}

		began, applied := time.Now(), f.d.Status().AppliedBytes
		if len(f.d.Status().Lost) == 0 {
			continue
		}
		if err := f.d.Refill(ctx, &volume{f: f}); err != nil || f.d.Status().AppliedBytes != applied {
			f.signal() // Follow completes or reports a failed change, and notifies the waiters
		}

		pause = max(refillEvery, refillPause*time.Since(began))
	}
}

// begin waits for the disk's earlier followers, and pins the points that the disk needs. It takes
// them from the sidecar file, so the disk itself need not respond.
func (f *follower) begin(ctx context.Context) bool {
	for _, o := range f.after {
		select {
		case <-o.gone:
		case <-ctx.Done():
			return false
		}
	}

	f.after = nil
	f.g.Pin(f.d.Spec().ID, f.d.LoadNeededPoints())
	f.pinned.Store(true)
	f.g.Schedule()
	return true
}

// signal asks the follower to check for a newer point. It never blocks.
func (f *follower) signal() {
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

// within returns a context that ends with ctx, or as soon as the disk is detached. Access must stop
// then, because a guest may be started on a detached disk.
func (f *follower) within(ctx context.Context) (context.Context, context.CancelFunc) {
	both, cancel := context.WithCancel(f.ctx)
	stop := context.AfterFunc(ctx, cancel)
	return both, func() {
		stop()
		cancel()
	}
}

// follows reports whether the group's newest point contains the whole volume of the disk. If it
// does not, the disk gets no new point.
func (f *follower) follows() bool {
	newest := f.g.Newest()
	return newest != nil && newest.Complete(f.d.Spec().Volume)
}

const (
	stallMax     = 10 * time.Second // how long the update of a detaching disk may stall before it is cancelled
	probeTimeout = time.Second      // how long a probe of the disks may take
	closeMax     = 20 * time.Second // how long Close waits; I/O to a dead file server cannot be interrupted
)

// detach stops the follower and closes the disk. With final, the disk stops following for good: it
// is marked as detached, and an update in progress is first completed unless it stalls, so that the
// disk is left at a point.
func (f *follower) detach(final bool) {
	defer close(f.gone)
	f.unlist()
	if final {
		f.stayAtPoint()
	}

	f.cancel()
	<-f.done

	end := f.d.Close
	if final && f.isReplaced() {
		end = f.d.Discard
	} else if final {
		end = f.d.Detach
	}

	err := end()
	if err != nil {
		f.s.Opt.Logger.Error("replica: cannot detach a standby disk", "disk", f.d.Spec().ID, "place", f.d.Spec().Place, "err", err)
	}

	f.g.Unpin(f.d.Spec().ID)
	f.g.Schedule() // if the node has left the group, nothing else would forget the unpinned points
	f.manager.detached(f, err)
}

// stayAtPoint waits for the update in progress, and prevents further updates.
func (f *follower) stayAtPoint() {
	f.d.StopFollowing()
	close(f.leaving)
	f.finish()
}

// finish waits until the update in progress ends or stalls. It does not wait for a disk that has
// never reached a point, because there is no consistent state to preserve.
func (f *follower) finish() {
	tick := time.NewTicker(detachPoll)
	defer tick.Stop()

	moved, last := time.Now(), int64(-1)
	for {
		st := f.d.Status()
		if st.AppliedBytes != last {
			moved, last = time.Now(), st.AppliedBytes
		}
		if st.State != disk.Applying || st.Point.IsZero() || time.Since(moved) > stallMax {
			return
		}

		select {
		case <-f.done:
			return
		case <-f.ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// detachPoll is the interval at which finish checks the disk.
const detachPoll = 20 * time.Millisecond
