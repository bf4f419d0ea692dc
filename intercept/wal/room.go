package wal

import "fmt"

// fitsLocked reports whether b can be reserved now, in this segment or in one that is ready.
func (l *Log) fitsLocked(b *Batch) bool {
	if l.mu.next-l.mu.head >= maxInFlight || l.tooManyLocked(b) {
		return false
	}
	reserve := reserveBytes(l.mu.cur.room)
	if b.Control {
		reserve = 0
	} else if b.Frees {
		reserve /= 2
	}
	left := l.mu.cur.dataEnd() - l.startLocked() - b.need
	if left < 0 {
		return l.supply.has(b.need)
	}
	return left >= reserve || l.supply.has(0)
}

// tooManyLocked reports whether the log has more records than there is memory for. Discards have a reserve here too.
func (l *Log) tooManyLocked(b *Batch) bool {
	most := l.opt.BytesMax
	if b.Frees {
		most += most / 8
	}
	return !b.Control && l.recordsLocked() >= most
}

// askLocked asks for room for b, and reports whether the log is full. It is not while a segment is on its way.
func (l *Log) askLocked(b *Batch) bool {
	l.supply.ask(b.need)
	exhausted, _ := l.supply.lack()
	return exhausted || l.tooManyLocked(b)
}

func (l *Log) noRoomLocked(b *Batch) error {
	err := fmt.Errorf("%w: %d bytes wanted, %d used of %d", ErrFull, b.need, l.usedLocked(), l.Limit())
	if _, reason := l.supply.lack(); reason != nil {
		err = fmt.Errorf("%w: %w", err, reason)
	}
	return err
}
