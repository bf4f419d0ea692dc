package vm

import (
	"context"
	"errors"
	"time"

	"github.com/weirstor/weir/appliance/protect"
)

// The backup jobs of all VMs share these slots, which bound the scratch space and the reads on the host. Rounds that need many jobs may
// use only some of them, so that first copies do not hold up the rounds of the other VMs.
var (
	jobSlots     = make(chan struct{}, 6)
	longJobSlots = make(chan struct{}, 3)
)

// awaitTurn waits until the next job may begin. A VM that is paused for a cutover needs no slot.
func (l *liveRound) awaitTurn(ctx context.Context) (end func(), err error) {
	if err := drain(ctx, l.round, l.checkSameVM); err != nil || l.round.Last {
		return func() {}, err
	}
	long := l.jobs > 0
	for i, t := range l.transfers {
		name, _ := l.source.config.tracking(l.source.described.Disks[i], t.Since)
		long = long || name == ""
	}
	if long {
		return takeSlots(ctx, longJobSlots, jobSlots)
	}
	return takeSlots(ctx, jobSlots)
}

// takeSlots takes a slot of each pool, in the order of arrival.
func takeSlots(ctx context.Context, pools ...chan struct{}) (release func(), err error) {
	taken := 0
	release = func() {
		for _, p := range pools[:taken] {
			<-p
		}
	}
	for ; taken < len(pools); taken++ {
		select {
		case pools[taken] <- struct{}{}:
		case <-ctx.Done():
			release()
			return nil, ctx.Err()
		}
	}
	return release, nil
}

// drainCheck is the time between two inspections of a VM whose round waits for the provider.
const drainCheck = 10 * time.Second

// drain waits while the round's backlog is full, or until check fails. Meanwhile the dirty bitmaps collect the changes.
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
