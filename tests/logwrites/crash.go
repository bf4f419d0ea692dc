package logwrites

import (
	"fmt"
	"io"
	"math/rand/v2"
)

// bufferBytes is the size of the copy buffer.
const bufferBytes = 1 << 20

// StableAt returns the number of leading entries that are certain to be on disk if power is lost
// after the first at entries. These are the entries up to and including the last flush.
func (l *Log) StableAt(at int) int {
	for n := at; n > 0; n-- {
		if l.Entries[n-1].Is(Flush) {
			return n
		}
	}
	return 0
}

// Apply replays the entries in [from, to) onto disk.
func (l *Log) Apply(disk io.WriterAt, from, to int) error {
	for i := from; i < to; i++ {
		if err := l.write(disk, &l.Entries[i], nil); err != nil {
			return fmt.Errorf("entry %d: %w", i, err)
		}
	}
	return nil
}

// Tail simulates a power loss after the first at entries. disk must already hold the entries before
// StableAt(at). Of the remaining entries, FUA writes are applied completely. For each other write,
// rng chooses all, some or none of its sectors.
func (l *Log) Tail(disk io.WriterAt, at int, rng *rand.Rand) error {
	for i := l.StableAt(at); i < at; i++ {
		e := &l.Entries[i]
		keep := func() bool { return true }
		if !e.Is(FUA) {
			switch rng.IntN(8) {
			case 0, 1, 2:
				continue
			case 3:
				keep = func() bool { return rng.IntN(2) == 0 }
			}
		}

		if err := l.write(disk, e, keep); err != nil {
			return fmt.Errorf("entry %d: %w", i, err)
		}
	}

	return nil
}

// write replays e onto disk. If keep is not nil, it is called for each sector and decides whether
// that sector is written.
func (l *Log) write(disk io.WriterAt, e *Entry, keep func() bool) error {
	if e.Is(Mark) {
		return nil
	}

	step := int64(bufferBytes)
	if keep != nil {
		step = l.sectorBytes
	}

	buf := make([]byte, min(step, e.Len))
	for done := int64(0); done < e.Len; done += step {
		p := buf[:min(step, e.Len-done)]
		if keep != nil && !keep() {
			continue
		}

		if !e.Is(Discard) {
			if _, err := l.r.ReadAt(p, e.data+done); err != nil {
				return fmt.Errorf("data of %d bytes at %d: %w", e.Len, e.data, err)
			}
		}

		if _, err := disk.WriteAt(p, e.Off+done); err != nil {
			return err
		}
	}

	return nil
}
