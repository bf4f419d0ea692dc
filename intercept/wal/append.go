package wal

import (
	"cmp"
	"fmt"
	"time"
)

// Reserve gives the records of b their position in the order and their room in the log. While the log is held or full, and
// while others wait for that, it waits, first come, first served; in a full log at most Options.SpaceWait (then ErrFull). It
// fails with the latched failure. After success Write and Complete must follow.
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
		if err := l.queue.roomLocked(b); err != nil {
			return err
		}
	} else if l.queue.busy.Load() || l.Err() != nil || !l.fitsLocked(b) {
		return l.queue.standLocked(t, b)
	}
	l.orderLocked(b)
	return nil
}

// orderLocked puts b into the order; there is room for it.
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

// startLocked is where a batch reserved now begins: after the last record or, while other batches are in flight, on a
// page of its own.
func (l *Log) startLocked() int64 {
	if l.mu.head == l.mu.next {
		return l.mu.off
	}
	return align(l.mu.off, PageBytes)
}

// rollLocked ends the current segment at off and begins the first that is ready and takes b.
func (l *Log) rollLocked(b *Batch, off int64) {
	next := l.supply.take(b.need)
	b.closing, b.endOff = l.mu.cur, off
	b.endRec = Record{Kind: KindEnd, Aux: next.Number, Aux2: next.Incarnation, Seq: l.mu.nextSeq, Synced: l.Synced()}
	l.mu.nextSeq++
	l.beginLocked(next)
	signal(l.kick)
}

// beginLocked makes s the segment that is appended to.
func (l *Log) beginLocked(s *segment) {
	live := append([]*segment(nil), *l.live.Load()...)
	live = append(live, s)
	l.live.Store(&live)
	l.syncer.begin(s.file, l.mu.nextSeq-1, l.mu.logged)
	l.mu.cur, l.mu.off = s, PageBytes
	l.countLocked()
}

// numberLocked gives b its sequences and positions, and a ticket.
func (l *Log) numberLocked(b *Batch, start int64) {
	b.seg, b.off = l.mu.cur, start
	synced := l.Synced()
	for i := range b.Records {
		r := &b.Records[i]
		r.Seq, r.Synced, r.Pos = l.mu.nextSeq, synced, b.seg.pos(start)
		l.mu.nextSeq++
		start += RecordBytes(int64(len(r.Payload)))
	}
	l.mu.off = start
	b.End = b.seg.pos(start)
	b.ticket = l.mu.next
	l.mu.next++
	l.mu.flight[b.ticket%maxInFlight] = flyingBatch{last: b.Last(), bytes: b.need, wake: b.wake}
}

// Write copies the records of b to the log's page cache. A failure latches the log. Complete must follow, whatever
// Write returns.
func (l *Log) Write(b *Batch) error {
	if b.closing != nil {
		b.prefix = appendPrefix(b.prefix[:0], &b.endRec, b.closing.seed)
		b.bufs = append(b.bufs[:0], b.prefix)
		err := b.writeBufs(b.closing, b.endOff)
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
	if err := b.writeBufs(b.seg, b.off); err != nil {
		return l.latch.fail(err)
	}
	return nil
}

// Complete says that Write has returned and that readers find the records; it returns when every earlier record is
// completely written too, which makes b safe against the death of the process. It fails with the latched failure.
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
	case <-b.wake: // a signal of advanceLocked or of the latch that was not waited for
	default:
	}
	return l.Err()
}

// advanceLocked moves the watermark over all batches that are complete and wakes those who wait for it.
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

// Append is Reserve, Write and Complete, for records that no reader has to find.
func (l *Log) Append(b *Batch) error {
	if err := l.Reserve(b); err != nil {
		return err
	}
	return cmp.Or(l.Write(b), l.Complete(b))
}
