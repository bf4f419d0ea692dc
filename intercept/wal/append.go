package wal

import (
	"cmp"
	"fmt"
	"time"
)

// Reserve assigns sequence numbers and log space to the records of b. It blocks while the log is
// held or full, or while other writers are queued, and serves waiters in arrival order. In a full
// log it waits at most Options.SpaceWait and then returns ErrFull. If the log has failed, it
// returns the latched error. After a successful Reserve the caller must call Write and Complete.
func (l *Log) Reserve(b *Batch) error {
	t := b.Turn
	if t == nil {
		t = &b.own
	}

	b.need = b.Bytes()
	if b.need > BatchBytesMax(l.opt.SegmentBytes) {
		if !b.More {
			l.Leave(t)
		}
		return fmt.Errorf("batch is longer than a segment: %d bytes, at most %d", b.need, BatchBytesMax(l.opt.SegmentBytes))
	}

	if b.wake == nil {
		b.wake = make(chan struct{}, 1)
	}

	l.mu.Lock()
	defer l.mu.Unlock()

	if b.Control {
		if err := l.queue.waitForSpaceLocked(b); err != nil {
			return err
		}
	} else if l.queue.busy.Load() || l.Err() != nil || !l.fitsLocked(b) {
		return l.queue.waitInQueueLocked(t, b)
	}

	l.orderLocked(b)
	return nil
}

// orderLocked assigns b its place in the log order. The caller has checked that b fits.
func (l *Log) orderLocked(b *Batch) {
	if !b.Control {
		l.queue.full = time.Time{}
	}

	start := l.startLocked()
	if start+b.need > l.mu.cur.dataEnd() {
		l.rollLocked(b, start)
		start = PageBytes
	}

	l.numberLocked(b, start)
	b.Context = l.mu.context

	if l.mu.since.Records == 0 {
		l.mu.since.Began = time.Now()
		if l.opt.OnFirst != nil {
			l.opt.OnFirst()
		}
	}

	l.mu.since.Records += int64(len(b.Records))
	l.mu.since.Bytes += b.need
	l.mu.logged += b.need
	b.Since = l.mu.since

	if b.OnReserve != nil {
		if c := b.OnReserve(b); c != nil {
			l.mu.context, l.mu.since = c, Usage{}
			l.share.SetUsed(l.usedLocked())
		}
	}
}

// startLocked returns the offset at which a batch reserved now would begin: directly after the last
// record, or at the next page boundary while other batches are in flight.
func (l *Log) startLocked() int64 {
	if l.mu.head == l.mu.next {
		return l.mu.off
	}
	return align(l.mu.off, PageBytes)
}

// rollLocked ends the current segment at off and switches to the first ready segment that is large
// enough for b.
func (l *Log) rollLocked(b *Batch, off int64) {
	next := l.supply.take(b.need)
	b.closing, b.endOff = l.mu.cur, off
	b.endRec = Record{Kind: KindEnd, Aux: next.Number, Aux2: next.Incarnation, Seq: l.mu.nextSeq, Synced: l.Synced()}
	l.mu.headers.add(b.closing, off, &b.endRec)
	l.mu.nextSeq++
	l.beginLocked(next)
	signal(l.kick)
}

// beginLocked makes s the current segment, to which records are appended.
func (l *Log) beginLocked(s *segment) {
	live := append([]*segment(nil), *l.live.Load()...)
	live = append(live, s)
	l.live.Store(&live)
	l.syncer.begin(s.file, l.mu.nextSeq-1, l.mu.logged)
	l.mu.cur, l.mu.off = s, PageBytes
	l.countLocked()
}

// numberLocked assigns sequence numbers and positions to the records of b, and gives b a ticket
// among the batches in flight.
func (l *Log) numberLocked(b *Batch, start int64) {
	b.seg, b.off = l.mu.cur, start
	synced := l.Synced()
	for i := range b.Records {
		r := &b.Records[i]
		r.Seq, r.Synced, r.Pos = l.mu.nextSeq, synced, b.seg.pos(start)
		l.mu.headers.add(b.seg, start, r)
		l.mu.nextSeq++
		start += RecordBytes(int64(len(r.Payload)))
	}

	l.mu.off = start
	b.End = b.seg.pos(start)
	b.zeroTo = l.zeroToLocked(b)
	b.ticket = l.mu.next
	l.mu.next++
	l.mu.flight[b.ticket%maxInFlight] = inFlightBatch{last: b.Last(), bytes: b.need, wake: b.wake}
}

// Write copies the records of b to the page cache. An error is latched and fails the log. The
// caller must call Complete even if Write fails.
func (l *Log) Write(b *Batch) error {
	if b.closing != nil {
		b.prefix = appendPrefix(b.prefix[:0], &b.endRec, b.closing.seed)
		b.bufs = append(b.bufs[:0], b.prefix)
		err := b.writeBufs(b.closing, b.endOff, 0)
		b.closing = nil
		if err != nil {
			return l.latch.fail(err)
		}
	}

	b.prefix = b.prefix[:0]
	for i := range b.Records {
		b.prefix = appendPrefix(b.prefix, &b.Records[i], b.seg.seed)
	}

	b.bufs = b.bufs[:0]

	rest := b.prefix
	for i := range b.Records {
		p := b.Records[i].Payload
		n := prefixBytes(int64(len(p)))
		b.bufs = append(b.bufs, rest[:n])
		rest = rest[n:]
		if len(p) > 0 {
			b.bufs = append(b.bufs, p, zeroes[:align(int64(len(p)), recordAlign)-int64(len(p))])
		}
	}

	if err := b.writeBufs(b.seg, b.off, b.zeroTo); err != nil {
		return l.latch.fail(err)
	}
	return nil
}

// Complete declares that Write has returned and that readers can find the records of b. It blocks
// until all earlier records are completely written too, after which b survives a process crash. If
// the log has failed, it returns the latched error.
func (l *Log) Complete(b *Batch) error {
	l.mu.Lock()
	l.mu.flight[b.ticket%maxInFlight].done = true
	full := l.mu.next-l.mu.head >= maxInFlight
	if l.Err() == nil && b.ticket == l.mu.head {
		l.advanceLocked()
		if full {
			l.queue.changedLocked()
		}
	}

	passed := l.mu.head > b.ticket
	l.mu.Unlock()

	for !passed {
		if err := l.Err(); err != nil {
			return err
		}
		<-b.wake
		passed = l.Watermark() >= b.Last()
	}

	select {
	case <-b.wake: // drain an unconsumed signal from advanceLocked or the latch
	default:
	}

	return l.Err()
}

// advanceLocked advances the watermark over consecutive completed batches and wakes their writers.
func (l *Log) advanceLocked() {
	for l.mu.head < l.mu.next {
		s := &l.mu.flight[l.mu.head%maxInFlight]
		if !s.done {
			return
		}
		l.syncer.written(s.last, s.bytes)
		l.mu.head++
		signal(s.wake)
	}
}

// Append calls Reserve, Write and Complete. It is for records that need not be indexed for readers.
func (l *Log) Append(b *Batch) error {
	if err := l.Reserve(b); err != nil {
		return err
	}

	// Complete must follow even a failed Write.
	writeErr := l.Write(b)
	completeErr := l.Complete(b)
	return cmp.Or(writeErr, completeErr)
}
