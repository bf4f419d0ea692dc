package intercept

import (
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/intercept/wal"
)

// destager decides when to move the oldest layer to the base, has the baseWriter write it, and
// frees its part of the log. It runs in one goroutine, which owns all its state except space.
type destager struct {
	log        *wal.Log
	ledger     *ledger
	stacks     *stacks
	merger     *merger
	bases      *bases
	shadows    *shadows
	catalog    *catalog
	arrivals   *arrivals
	throttle   *destageThrottle
	burst      *burstPacer
	writer     *baseWriter
	logger     *slog.Logger
	recordCost int64 // see Pool.recordCost
	retry      time.Duration
	batchTime  time.Duration // see batchDelay; 0: layers are never batched
	foreground bool
	done       <-chan struct{}
	ended      chan struct{} // closed when run has returned

	working   sync.Mutex // held while the bases change, so that Group.SetLocalCopy takes effect between two layers
	evictedAt ident.Seq  // the commit after which content was last evicted; guarded by working

	overflowing bool
	hurried     ident.Seq // the layers up to here overflow, because their discards free a full disk
	logMayGrow  bool      // the disk has space for a large batch; set by batchDelay
	began       time.Time // when destaging of the current layer began
	pace        hostLoad
	space       spaceStatus
}

const (
	destageStep      = 1 << 20 // bytes of a volume that one step covers
	destageWriteback = 8       // number of steps after which writeback is started
	shadowsReserved  = 3       // shadows that named points must leave free for the last commit and the epoch in flight
)

// run moves committed layers to the base, the oldest first.
func (d *destager) run() {
	defer close(d.ended)

	for {
		oldest, kept := d.await()
		if oldest == nil {
			return
		}

		err := d.destage(oldest, kept)

		// A read error counts against the data only if the disk is online, which a successful sync
		// shows.
		if !isDamage(err) || !unreadable(err) {
			d.writer.readFailures = 0
		} else if d.ledger.refresh() == nil {
			d.writer.readFailures++
		}

		// A full disk can last for many attempts, so only its beginning and its end are logged.
		changed := d.space.note(err)
		switch {
		case err != nil && changed:
			d.logger.Error("the disk has no space for the hosts' writes; retrying until it has", "err", err)
		case err != nil && !vfs.IsNoSpace(err):
			d.logger.Warn("destage failed; trying again", "err", err)
		case err == nil && changed:
			d.logger.Info("there is space on the disk again")
		}

		if err == nil {
			continue
		}

		// Every failure is retried until the log fails or the group is closed.
		if vfs.IsNoSpace(err) && d.log.Err() == nil {
			d.abandon(oldest)
		}
		if d.log.Err() != nil || !d.pause(d.retry) {
			return
		}
	}
}

// pause sleeps for the given time. It returns false if the group is closed meanwhile.
func (d *destager) pause(wait time.Duration) bool {
	t := time.NewTimer(wait)
	defer t.Stop()
	select {
	case <-d.done:
		return false
	case <-t.C:
		return true
	}
}

// await waits until the oldest layer can be destaged: it is complete, it is committed or the log
// overflows, and no reader of an older state remains. kept is the end of an earlier point that must
// stay readable, or 0 if there is none. oldest is nil if the group is closed or has failed.
func (d *destager) await() (oldest *layer, kept ident.Seq) {
	for {
		// The channel is taken before the state is examined, so that no change is missed.
		changed := d.stacks.next()
		held := d.recycle()
		d.evict()
		_, noSpace := d.log.Full()
		if noSpace != nil {
			d.hurryDiscards(0)
		}
		overflow, urgent := d.overflow()

		// No change of the stacks announces the end of the following waits, so they need a timer.
		// An overflow does not wait for a batch.
		var again <-chan time.Time
		if d.tendShadows() || noSpace != nil {
			again = time.After(d.retry)
		}

		if d.shouldYield() {
			again = time.After(paceTick)
		} else if delay := d.batchDelay(); delay > 0 && !overflow {
			again = time.After(delay)
		} else {
			oldest, kept = d.destageable(overflow, urgent && !held)
		}

		// Closing does not wait for the remaining layers, which are safe in the log.
		if d.log.Err() != nil || d.closing() {
			return nil, 0
		}
		if oldest != nil {
			return oldest, kept
		}

		select {
		case <-d.done:
			return nil, 0
		case <-changed:
		case <-again:
		}
	}
}

// closing reports whether Close has been called.
func (d *destager) closing() bool {
	select {
	case <-d.done:
		return true
	default:
		return false
	}
}

// destageable returns the oldest layer if it may be destaged now, and marks it busy so that it is
// not merged. The layer that ends the newest round overflows only if that is urgent.
func (d *destager) destageable(overflow, urgent bool) (oldest *layer, kept ident.Seq) {
	d.stacks.Lock()
	defer d.stacks.Unlock()

	oldest = d.stacks.current.Load().layers[0]
	committed := oldest.end <= d.ledger.committedEnd()
	mayOverflow := urgent || !d.stacks.rounds.endsNewest(oldest)
	overflows := overflow && mayOverflow
	due := committed || overflows
	if !oldest.complete.Load() || !due || d.stacks.olderThanLocked(oldest.end, !committed) {
		return nil, 0
	}

	// An uncommitted layer may overwrite blocks that are still needed for replication, so destage
	// must save them first.
	oldest.busy = true
	if !committed {
		kept = d.shadows.keptBeforeLocked(oldest.end)
	}

	d.stacks.saving = kept
	return oldest, kept
}

// recycle frees the log segments that neither a recovery nor a reader needs. held is true if a
// reader keeps a part that is already destaged; the stacks change when it is done.
func (d *destager) recycle() (held bool) {
	d.ledger.Lock()
	floor := d.ledger.state.Start.Pos
	seq := d.ledger.state.Start.Seq
	d.ledger.Unlock()

	d.stacks.Lock()
	oldest := d.stacks.oldestPosLocked()
	d.stacks.Unlock()

	d.log.Free(min(floor, oldest), seq)
	return oldest < floor
}

// destage moves the oldest layer to the base. It first saves the blocks of the point kept that the
// layer overwrites. It then makes the content and leaves durable, updates the checkpoint, and drops
// the layer. It can be repeated after a failure or crash at any step.
func (d *destager) destage(oldest *layer, kept ident.Seq) error {
	d.working.Lock()
	defer d.working.Unlock()

	// Without a local copy, the content is dropped, but only if the provider has it.
	d.writer.leavesOnly = d.writer.dir.mode() == HashesOnly && oldest.end <= d.ledger.committedEnd()

	d.began = time.Now()
	d.throttle.begin(d.logBytes(oldest), d.began)
	d.burst.begin(d.logBytes(oldest), d.began)
	defer func() { d.throttle.end(time.Now()) }()

	overflows := oldest.end > d.ledger.committedEnd() && d.ledger.replicating.Load()
	d.writer.begin(oldest, kept != 0, overflows)
	defer d.writer.end()

	// The base must never hold a write that a crash could remove from the log.
	d.writer.relief = d.planRelief(oldest)
	if err := d.log.Sync(d.writer.relief.syncEnd(oldest)); err != nil {
		return err
	}

	if oldest.end > d.ledger.committedEnd() && oldest.first == kept+1 { // an epoch can begin here
		d.arrivals.note(d.ledger.committedEnd(), oldest.first, oldest.began)
	}

	// The order makes a crash harmless: the old blocks are saved before they are overwritten, and a
	// recovery replays the layer until the checkpoint has moved past it.
	err := d.writer.save(oldest, kept)
	d.stacks.saved()
	if err != nil {
		return latchSync(d.log, err)
	}
	if err := d.writer.write(oldest); err != nil {
		return err
	}
	if err := d.moveStart(oldest); err != nil {
		return err
	}

	// The base now includes the layer, so readers and a recovery no longer need its part of the
	// log.
	d.throttle.advance(1)
	d.writer.clearPartial()
	d.stacks.drop(oldest)
	d.shadows.prune()
	d.removeDeleted(oldest.after)
	d.recycle()
	return nil
}

// abandon stops destaging the oldest layer after the disk ran full, so that the layer can be merged
// with later layers. The log still covers the ranges that were already written to the base.
func (d *destager) abandon(oldest *layer) {
	if d.writer.finishAttempt(oldest) != nil {
		return // the layer is retried unmerged
	}
	d.writer.clearPartial()
	d.stacks.Lock()
	oldest.busy = false
	d.stacks.Unlock()

	// Later layers may hold discards that free space.
	d.merger.mergeOldestIf(func([]*layer) bool { return true })
}

// moveStart durably records in the checkpoint that the base includes the destaged layer. If that
// layer's end must be kept, as that of an uncommitted named point, the same update creates a shadow,
// so that the point can still be committed.
func (d *destager) moveStart(destaged *layer) error {
	change := func(s *checkpoint.State) {
		s.Start.Pos = destaged.endPos
		s.Start.Seq = destaged.end + 1
		s.NextNumber = destaged.after.next
		s.Volumes = slices.Clone(destaged.after.volumes)
		first := d.log.Segment(destaged.endPos)
		s.Start.Cuts = slices.DeleteFunc(s.Start.Cuts, func(c wal.Cut) bool { return c.Segment < first })
	}

	if !d.stacks.keepsEnd(destaged) || destaged.end <= d.ledger.committedEnd() {
		return d.ledger.update(change)
	}

	// A snapshot is given up before it can take a shadow that replication itself needs.
	if len(*d.shadows.chain.Load()) >= checkpoint.ShadowsMax-shadowsReserved {
		if destaged.name != "" {
			d.logger.Warn("too many snapshots are waiting to be sent; one is dropped", "name", destaged.name)
		}
		return d.ledger.update(change)
	}

	point := &shadow{
		end:      destaged.end,
		name:     destaged.name,
		sealedAt: destaged.sealedAt,
		table:    destaged.after,
		files:    make(map[uint32]*base),
	}
	return d.shadows.add(point, change)
}

// removeDeleted removes the files of deleted volumes: those that were created before t, the volume
// table of the base, and are no longer in it.
func (d *destager) removeDeleted(t *table) {
	for _, b := range d.bases.all() {
		if b.number < t.next && t.find(b.number) == nil && !d.shadows.keptVolume(b.number) {
			d.catalog.removeBase(b)
		}
	}
}

// Overflow starts when the log uses overflowAt quarters of its budget and ends at overflowTo
// quarters. While hosts are still being throttled, it continues down to one quarter.
const (
	overflowAt = 3
	overflowTo = 2
)

// overflow reports whether epochs must be destaged before they are committed. urgent is false while
// an overflow only continues to its lower mark.
func (d *destager) overflow() (on, urgent bool) {
	if !d.ledger.replicating.Load() {
		return true, true
	}

	used, budget := d.log.Used()
	urgent = used >= budget/4*overflowAt

	// A log can be full below its budget: other groups hold the budget, it is lost in the unused
	// ends of segments, or the disk is full. In the last case, only an adopted image has space for
	// the writes.
	fullSince, noSpace := d.log.Full()
	if !fullSince.IsZero() && d.destagingFreesLog(noSpace) {
		urgent = true
	}

	if d.stacks.current.Load().layers[0].first <= d.hurried {
		urgent = true
	}

	// A layer's log space is freed only when the whole layer is done, so the free space must last
	// until then.
	if l := d.stacks.current.Load().layers[0]; d.busy() && l.complete.Load() && used+d.logBytes(l) > budget {
		urgent = true
	}

	on = urgent
	if !urgent && d.overflowing {
		on = d.aboveLowerMark(used, budget)
	}
	if on && !d.overflowing {
		d.logger.Warn("the write log is filling up; epochs are destaged before they are committed",
			"used", used, "budget", budget)
	}

	d.overflowing = on
	return on, urgent
}

// destagingFreesLog reports whether destaging can make space in a full log. noSpace is the error of
// a full disk, or nil.
func (d *destager) destagingFreesLog(noSpace error) bool {
	return noSpace == nil || d.bases.anyAdopted()
}

// aboveLowerMark reports whether an overflow that has begun must continue.
func (d *destager) aboveLowerMark(used, budget int64) bool {
	if used > budget/4*overflowTo {
		return true
	}
	return used > budget/4 && d.throttle.delayedRecently(time.Now())
}

// logBytes returns the amount of log space that a complete layer uses.
func (d *destager) logBytes(l *layer) int64 {
	return max(d.log.BytesBetween(l.start, l.endPos), int64(l.end-l.first+1)*d.recordCost)
}

// These constants control when destaging yields to the frontends. Data is as safe in the log as in
// the base, while destaging competes with the frontends for memory bandwidth, page cache and the
// disk. As long as the log has free space, destaging therefore waits until the hosts are quiet.
const (
	paceTick   = 20 * time.Millisecond
	paceBusy   = 40 << 20 // write rate, in bytes per second, above which the frontends count as busy
	paceLayers = 8        // most layers that may wait, because every read searches all of them

	slackTimeMax = 2 * time.Second // per layer; bounds the delay for callers that wait for an image or a move
)

// hostLoad tracks how busy the frontends are. Only the destager uses it.
type hostLoad struct {
	at   time.Time // time of the last sample
	tail int64     // bytes that were logged by then
	busy bool
}

// sample records the number of bytes logged so far, and reports whether the frontends are busy.
func (p *hostLoad) sample(tail int64, now time.Time) bool {
	passed := now.Sub(p.at)
	if passed < paceTick {
		return p.busy
	}

	grown := float64(tail - p.tail)
	p.busy = !p.at.IsZero() && grown > paceBusy*passed.Seconds()
	p.at = now
	p.tail = tail
	return p.busy
}

// shouldYield reports whether destaging should pause in favour of the frontends. The pause always
// ends: either the hosts become quiet, or their writes fill half of the log.
func (d *destager) shouldYield() bool {
	if d.log.Err() != nil {
		return false
	}
	if used, budget := d.log.Used(); used >= budget/2 {
		return false
	}
	return d.busy() && len(d.stacks.current.Load().layers) <= paceLayers
}

func (d *destager) busy() bool { return !d.foreground && d.pace.sample(d.log.Logged(), time.Now()) }

// hasSlack reports whether the current layer may be destaged slowly, because the log is mostly free
// and the next layer is not due yet.
func (d *destager) hasSlack() bool {
	next := d.stacks.current.Load().layers[1]
	due := next.complete.Load() && d.needsNoCommit(next)

	limit := slackTimeMax
	if due && d.burst.waiters.Load() == 0 && d.batchable(next) { // it waits for the next batch anyway
		due = false
		limit = d.batchTime
	}

	used, budget := d.log.Used()
	return !due && used < budget/4 && time.Since(d.began) < limit && !d.closing()
}

// needsNoCommit reports whether l is committed, or belongs to a group that is not replicated.
func (d *destager) needsNoCommit(l *layer) bool {
	return l.end <= d.ledger.committedEnd() || !d.ledger.replicating.Load()
}

// progress records the completed fraction of the layer, and blocks while destaging should yield.
func (d *destager) progress(share float64) {
	d.throttle.advance(share)
	d.burst.advance(share, time.Now())

	for d.shouldYield() || d.shouldYieldToFlushes() {
		began := time.Now()
		if !d.pause(paceTick) {
			return
		}
		d.throttle.excludePause(time.Since(began))
	}

	d.burst.resume(time.Now())
}

// spaceStatus records whether destaging is blocked by a full disk.
type spaceStatus struct {
	sync.Mutex
	base error // the error of the last destage attempt if the disk was full; otherwise nil
}

// note records the result of a destage attempt, and reports whether the disk changed between full
// and not full.
func (s *spaceStatus) note(err error) (changed bool) {
	s.Lock()
	defer s.Unlock()
	if !vfs.IsNoSpace(err) {
		err = nil
	}
	changed = (err == nil) != (s.base == nil)
	s.base = err
	return changed
}

// isFull reports whether the last destage attempt has failed for lack of space.
func (s *spaceStatus) isFull() bool {
	s.Lock()
	defer s.Unlock()
	return s.base != nil
}

// noSpace returns the error text if the disk is full, and the time since which writes have been
// waiting for log space.
func (d *destager) noSpace() (what string, fullSince time.Time) {
	full, reason := d.log.Full()
	d.space.Lock()
	defer d.space.Unlock()
	switch {
	case d.space.base != nil:
		what = d.space.base.Error()
	case reason != nil:
		what = reason.Error()
	}
	return what, full
}
