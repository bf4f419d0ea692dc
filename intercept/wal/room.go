package wal

import "fmt"

// fitsLocked reports whether b can be reserved now, in the current segment or in a ready one.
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

// tooManyLocked reports whether b must wait because the log holds as many records as its memory
// limit allows. As with disk space, discards may use a reserve, and control batches are exempt.
func (l *Log) tooManyLocked(b *Batch) bool {
	most := l.opt.BytesMax
	if b.Frees {
		most += most / 8
	}
	return !b.Control && l.recordsLocked() >= most
}

// requestSpaceLocked requests space for b and reports whether the log is full. The log does not
// count as full while a segment is being prepared.
func (l *Log) requestSpaceLocked(b *Batch) bool {
	l.supply.request(b.need)
	exhausted, _ := l.supply.shortage()
	return exhausted || l.tooManyLocked(b)
}

func (l *Log) noSpaceLocked(b *Batch) error {
	err := fmt.Errorf("%w: %d bytes wanted, %d used of %d", ErrFull, b.need, l.usedLocked(), l.Limit())
	if _, reason := l.supply.shortage(); reason != nil {
		err = fmt.Errorf("%w: %w", err, reason)
	}
	return err
}
