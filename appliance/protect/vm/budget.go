package vm

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/weirstor/weir/appliance/protect"
)

// The backup jobs of all VMs share these slots, which bound the scratch space and the reads on the
// host. Rounds that need many jobs may use only some of them, so that first copies do not hold up
// the rounds of the other VMs.
var (
	jobSlots = make(chan struct{}, 6)
	longJobs = &turnQueue{free: 3}
)

// awaitTurn waits until the next job may begin. A round for which the VM waits needs no slot.
func (l *liveRound) awaitTurn(ctx context.Context) (end func(), err error) {
	if err := drain(ctx, l.round, l.checkSameVM); err != nil || l.round.Urgent() {
		return func() {}, err
	}

	var left int64
	var reason string
	for i, t := range l.transfers {
		d, unread := l.source.described.Disks[i], t.unread.Len
		if _, untracked := l.source.config.tracking(d, t.tracked); l.jobs == 0 && untracked != "" {
			unread, reason = t.Size, cmp.Or(reason, t.Reason, untracked)
		}
		left += d.dataIn(unread) + t.changed.Len()
	}

	if l.jobs == 0 && reason == "" {
		return takeSlot(ctx, jobSlots, func() {})
	}

	endLong, err := awaitLongTurn(ctx, l.round, left, reason)
	if err != nil {
		return nil, err
	}
	return takeSlot(ctx, jobSlots, endLong)
}

// dataIn estimates the data in n bytes of the disk.
func (d disk) dataIn(n int64) int64 { return min(n, cmp.Or(d.Allocated, n)) }

// awaitLongTurn waits until a round that has left bytes to read may continue. reason says why it
// reads whole disks.
func awaitLongTurn(ctx context.Context, r *protect.Round, left int64, reason string) (end func(), err error) {
	return longJobs.take(ctx, left, func() {
		r.Comparing(reason)
		r.Queued()
	})
}

// takeSlot takes a slot in the order of arrival. It calls done after the release, or after an
// error.
func takeSlot(ctx context.Context, slots chan struct{}, done func()) (release func(), err error) {
	select {
	case slots <- struct{}{}:
		return func() {
			<-slots
			done()
		}, nil
	case <-ctx.Done():
		done()
		return nil, ctx.Err()
	}
}

// drainCheck is the time between two inspections of a VM whose round waits for the provider.
const drainCheck = 10 * time.Second

// drain waits while the round's backlog is full, or until check fails. Meanwhile the dirty bitmaps
// collect the changes.
func drain(ctx context.Context, r *protect.Round, check func(context.Context) error) error {
	for r.Backlog.Full() {
		waiting, cancel := context.WithTimeout(ctx, drainCheck)
		err := r.Backlog.Drain(waiting)
		cancel()
		if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
			err = check(ctx)
		}
		if err != nil {
			return err
		}
	}

	return nil
}
