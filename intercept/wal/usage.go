package wal

import (
	"slices"
	"time"

	"github.com/weirstor/weir/intercept/ident"
)

// Used returns the log's size and its current limit, in bytes. The size is the distance from the
// start to the tail, or the number of records times Options.RecordCost if that is larger.
func (l *Log) Used() (used, limit int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.usedLocked(), l.Limit()
}

// Limit returns the number of bytes that the log may currently use.
func (l *Log) Limit() int64 { return l.share.Limit() }

// SetWeight sets the log's weight in Options.Space, at least 1.
func (l *Log) SetWeight(weight int) { l.share.SetWeight(weight) }

func (l *Log) usedLocked() int64 { return max(l.mu.earlier+l.mu.off, l.recordsLocked()) }

// recordsLocked returns the bytes charged for the records in the log at Options.RecordCost each.
func (l *Log) recordsLocked() int64 { return int64(l.mu.nextSeq-l.mu.startSeq) * l.opt.RecordCost }

// countLocked recomputes the log's usage after the live segments or the start have changed.
func (l *Log) countLocked() {
	l.mu.earlier = l.betweenLocked(l.mu.start, l.mu.cur.pos(l.mu.off)) - l.mu.off
	l.share.SetUsed(l.usedLocked())
}

// BytesBetween returns the number of log bytes between two positions. This can be less than their
// difference, because positions jump at the end of a short segment.
func (l *Log) BytesBetween(from, to Pos) int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.betweenLocked(from, to)
}

func (l *Log) betweenLocked(from, to Pos) (n int64) {
	for _, s := range *l.live.Load() {
		n += s.before(to) - s.before(from)
	}
	return n
}

// Logged returns the total size of all records reserved since the log was opened, in bytes.
func (l *Log) Logged() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.logged
}

// Full returns the time since which batches have found the log full, or zero if it is not full.
// reason is non-nil if the disk has no space for another segment.
func (l *Log) Full() (since time.Time, reason error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	exhausted, reason := l.supply.shortage()
	if !exhausted && l.recordsLocked() < l.opt.BytesMax {
		return time.Time{}, nil
	}
	return l.queue.full, reason
}

// Free releases the log before start. The caller guarantees that no reader needs that part and that
// no recovery begins in it. Records before seq no longer count toward the log's usage.
func (l *Log) Free(start Pos, seq ident.Seq) {
	if freed := l.free(start, seq); len(freed) > 0 {
		l.headers.remove(freed)
	}
}

// free returns the segments that it has released.
func (l *Log) free(start Pos, seq ident.Seq) []*segment {
	l.mu.Lock()
	defer l.mu.Unlock()

	if start <= l.mu.start && seq <= l.mu.startSeq {
		return nil
	}

	l.mu.start, l.mu.startSeq = max(start, l.mu.start), max(seq, l.mu.startSeq)
	live := *l.live.Load()
	i := 0
	for live[i].Number < l.Segment(start) && live[i] != l.mu.cur {
		i++
	}

	rest := slices.Clone(live[i:])
	l.live.Store(&rest)
	l.supply.give(live[:i])
	l.countLocked()
	l.queue.changedLocked()
	signal(l.kick)
	return live[:i]
}
