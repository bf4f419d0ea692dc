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
		l, kept := d.await()
		if l == nil {
			return
		}

		err := d.destage(l, kept)
		if !isDamage(err) || !unreadable(err) {
			d.writer.readFailures = 0
		} else if d.ledger.refresh() == nil { // a successful sync shows that the disk is online
			d.writer.readFailures++
		}

		news := d.space.note(err)
		switch {
		case err != nil && news:
			d.logger.Error("the disk has no space for the hosts' writes; retrying until it has", "err", err)
		case err != nil && !vfs.IsNoSpace(err):
			d.logger.Warn("destage failed; trying again", "err", err)
		case err == nil && news:
			d.logger.Info("there is space on the disk again")
		}

		if vfs.IsNoSpace(err) && d.log.Err() == nil {
			d.abandon(l)
		}
		if err != nil && (d.log.Err() != nil || !d.pause(d.retry)) {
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
// stay readable, or 0 if there is none. l is nil if the group is closed or has failed.
func (d *destager) await() (l *layer, kept ident.Seq) {
	for {
		changed := d.stacks.next()
		held := d.recycle()
		d.evict()
		overflow, urgent := d.overflow()

		var again <-chan time.Time
		if d.tendShadows() {
			again = time.After(d.retry)
		}

		if d.shouldYield() {
			again = time.After(paceTick)
		} else if delay := d.batchDelay(); delay > 0 && !overflow {
			again = time.After(delay)
		} else {
			l, kept = d.destageable(overflow, urgent && !held)
		}

		if d.log.Err() != nil || d.closing() { // the remaining layers are safe in the log
			return nil, 0
		}
		if l != nil {
			return l, kept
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
func (d *destager) destageable(overflow, urgent bool) (l *layer, kept ident.Seq) {
	d.stacks.Lock()
	defer d.stacks.Unlock()

	l = d.stacks.current.Load().layers[0]
	committed := l.end <= d.ledger.committedEnd()
	overflow = overflow && (urgent || !d.stacks.rounds.endsNewest(l))
	if !l.complete.Load() || !committed && !overflow || d.stacks.olderThanLocked(l.end, !committed) {
		return nil, 0
	}

	l.busy = true
	if !committed {
		kept = d.shadows.keptBeforeLocked(l.end)
	}

	d.stacks.saving = kept
	return l, kept
}

// recycle frees the log segments that neither a recovery nor a reader needs. held is true if a
// reader keeps a part that is already destaged; the stacks change when it is done.
func (d *destager) recycle() (held bool) {
	d.ledger.Lock()
	floor, seq := d.ledger.state.Start.Pos, d.ledger.state.Start.Seq
	d.ledger.Unlock()
	d.stacks.Lock()
	oldest := d.stacks.oldestPosLocked()
	d.stacks.Unlock()
	d.log.Free(min(floor, oldest), seq)
	return oldest < floor
}

// destage moves l, the oldest layer, to the base. It first saves the blocks of the point kept that
// l overwrites. It then makes the content and leaves durable, updates the checkpoint, and drops the
// layer. It can be repeated after a failure or crash at any step.
func (d *destager) destage(l *layer, kept ident.Seq) error {
	d.working.Lock()
	defer d.working.Unlock()

	d.writer.leavesOnly = d.writer.dir.mode() == HashesOnly && l.end <= d.ledger.committedEnd()
	d.began = time.Now()
	d.throttle.begin(d.logBytes(l), d.began)
	d.burst.begin(d.logBytes(l), d.began)
	defer func() { d.throttle.end(time.Now()) }()

	d.writer.begin(l, kept != 0, l.end > d.ledger.committedEnd() && d.ledger.replicating.Load())
	defer d.writer.end()

	if err := d.log.Sync(l.end); err != nil {
		return err
	}
	if l.end > d.ledger.committedEnd() && l.first == kept+1 { // an epoch can begin here
		d.arrivals.note(d.ledger.committedEnd(), l.first, l.began)
	}

	err := d.writer.save(l, kept)
	d.stacks.saved()
	if err != nil {
		return latchSync(d.log, err)
	}
	if err := d.writer.write(l); err != nil {
		return err
	}
	if err := d.moveStart(l); err != nil {
		return err
	}

	d.throttle.advance(1)
	d.writer.clearPartial()
	d.stacks.drop(l)
	d.shadows.prune()
	d.removeDeleted(l.after)
	d.recycle()
	return nil
}

// abandon stops destaging l after the disk ran full, so that l can be merged with later layers. The
// log still covers the ranges that were already written to the base.
func (d *destager) abandon(l *layer) {
	if d.writer.finishAttempt(l) != nil {
		return // l is retried unmerged
	}
	d.writer.clearPartial()
	d.stacks.Lock()
	l.busy = false
	d.stacks.Unlock()
	d.merger.mergeOldestIf(func([]*layer) bool { return true }) // later layers may hold discards that free space
}

// moveStart durably records in the checkpoint that the base includes l. If l ends at a named point
// that is not committed yet, the same update creates a shadow, so that the point can still be
// committed.
func (d *destager) moveStart(l *layer) error {
	change := func(s *checkpoint.State) {
		s.Start.Pos, s.Start.Seq = l.endPos, l.end+1
		s.NextNumber, s.Volumes = l.after.next, slices.Clone(l.after.volumes)
		first := d.log.Segment(l.endPos)
		s.Start.Cuts = slices.DeleteFunc(s.Start.Cuts, func(c wal.Cut) bool { return c.Segment < first })
	}

	if !d.stacks.keepsEnd(l) || l.end <= d.ledger.committedEnd() {
		return d.ledger.update(change)
	}

	if len(*d.shadows.chain.Load()) >= checkpoint.ShadowsMax-shadowsReserved {
		d.logger.Warn("too many snapshots are waiting to be sent; one is dropped", "name", l.name)
		return d.ledger.update(change)
	}

	return d.shadows.add(&shadow{
		end:      l.end,
		name:     l.name,
		sealedAt: l.sealedAt,
		table:    l.after,
		files:    make(map[uint32]*base),
	},
		change)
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
	if full, noSpace := d.log.Full(); !full.IsZero() && (noSpace == nil || d.bases.anyAdopted()) {
		urgent = true
	}

	// A layer's log space is freed only when the whole layer is done, so the free space must last
	// until then.
	if l := d.stacks.current.Load().layers[0]; d.busy() && l.complete.Load() && used+d.logBytes(l) > budget {
		urgent = true
	}

	on = urgent || d.overflowing && (used > budget/4*overflowTo || used > budget/4 && d.throttle.delayedRecently(time.Now()))
	if on && !d.overflowing {
		d.logger.Warn("the write log is filling up; epochs are destaged before they are committed",
			"used", used, "budget", budget)
	}

	d.overflowing = on
	return on, urgent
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
	p.at, p.tail = now, tail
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
	due := next.complete.Load() && (next.end <= d.ledger.committedEnd() || !d.ledger.replicating.Load())
	limit := slackTimeMax
	if due && d.burst.waiters.Load() == 0 && d.batchable(next) { // it waits for the next batch anyway
		due, limit = false, d.batchTime
	}
	used, budget := d.log.Used()
	return !due && used < budget/4 && time.Since(d.began) < limit && !d.closing()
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
func (s *spaceStatus) note(err error) (news bool) {
	s.Lock()
	defer s.Unlock()
	if !vfs.IsNoSpace(err) {
		err = nil
	}
	news = (err == nil) != (s.base == nil)
	s.base = err
	return news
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
