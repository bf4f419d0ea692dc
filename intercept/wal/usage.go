package wal

import (
	"slices"
	"time"

	"github.com/weirstor/weir/intercept/ident"
)

// Used returns the bytes from the log's start to its tail, or what its records count as if that is more, and the most that it may
// use at present.
func (l *Log) Used() (used, limit int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.usedLocked(), l.Limit()
}

// Limit is the second result of Used.
func (l *Log) Limit() int64 { return l.share.Limit() }

// SetWeight sets the log's weight in Options.Space, at least 1.
func (l *Log) SetWeight(weight int) { l.share.SetWeight(weight) }

func (l *Log) usedLocked() int64 { return max(l.mu.earlier+l.mu.off, l.recordsLocked()) }

// recordsLocked is what the records in the log count as, in bytes.
func (l *Log) recordsLocked() int64 { return int64(l.mu.nextSeq-l.mu.startSeq) * l.opt.RecordCost }

// countLocked follows a change of the live segments or of the start.
func (l *Log) countLocked() {
	l.mu.earlier = l.betweenLocked(l.mu.start, l.mu.cur.pos(l.mu.off)) - l.mu.off
	l.share.SetUsed(l.usedLocked())
}

// Between returns the bytes of log from one position to another. Positions leap where a segment is short.
func (l *Log) Between(from, to Pos) int64 {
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

// Logged is the bytes of all records since the log was opened.
func (l *Log) Logged() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.logged
}

// Full returns since when batches find no room, zero if they do, and why the disk has none for a further segment, nil if nothing
// is wrong with that.
func (l *Log) Full() (since time.Time, reason error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	exhausted, reason := l.supply.lack()
	if !exhausted && l.recordsLocked() < l.opt.BytesMax {
		return time.Time{}, nil
	}
	return l.queue.full, reason
}

// Free gives back what lies before start, where the caller knows that nobody reads and no recovery begins. Records before seq do not
// count any more.
func (l *Log) Free(start Pos, seq ident.Seq) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if start <= l.mu.start && seq <= l.mu.startSeq {
		return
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
}
