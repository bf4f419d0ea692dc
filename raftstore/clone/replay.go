package clone

import (
	"cmp"
	"encoding/binary"
	"fmt"

	"github.com/weirstor/weir/intercept/leaf"
)

// replayed is the result of replaying a map.
type replayed struct {
	committed *blockSet           // blocks that are certainly in the data file
	sums      map[uint64][]uint32 // uncommitted writes; a block is present if it matches one of its checksums
	zeroes    []leaf.Run          // uncommitted runs of zeroes
	dirty     *blockSet           // regions whose checksums may be out of date
	written   *blockSet           // see mapState; as of the last checkpoint
}

// replay reads the records of the map file b, whose header is h. The part after the last commit may
// be truncated anywhere. Corruption before it is ErrDamaged.
func replay(b []byte, h *header) (*replayed, error) {
	type entry struct {
		at int64
		record
	}

	var list []entry
	commit := int64(-1)
	seed, at := h.seed(), int64(headerBytes)
	for at < int64(len(b)) {
		r, n, ok := parseRecord(b[at:], seed, at)
		if !ok {
			break
		}

		if r.kind == recordCommit {
			if r.first > uint64(at) || int64(r.first) < commit {
				return nil, fmt.Errorf("%w: commit at %d of the map is of offset %d", ErrDamaged, at, r.first)
			}
			commit = int64(r.first)
		}

		list = append(list, entry{at, r})
		at += int64(n)
	}

	if commit < 0 || confirmed(b, seed, at) {
		return nil, fmt.Errorf("%w: bad record at %d of a map of %d bytes", ErrDamaged, at, len(b))
	}

	s := &replayed{committed: new(blockSet), dirty: new(blockSet), sums: make(map[uint64][]uint32)}
	blocks := blockCount(h.size)
	for _, e := range list {
		if err := s.take(e.record, e.at < commit, blocks); err != nil {
			return nil, fmt.Errorf("record at %d of the map: %w", e.at, err)
		}
	}

	return s, nil
}

// confirmed reports whether a later recordDurable proves that offset at had reached stable storage.
// If so, an invalid record there is damage, not the end of the log. A commit record is no such
// proof: it may have reached the disk before earlier records when power was lost during the sync.
func confirmed(b []byte, seed uint32, at int64) bool {
	for from := at; at+recordBytes <= int64(len(b)); at += recordAlign {
		if b[at+4] != recordDurable {
			continue
		}
		if r, _, ok := parseRecord(b[at:], seed, at); ok && r.first > uint64(from) {
			return true
		}
	}
	return false
}

// take applies one record. committed is true if a commit covers the record.
func (s *replayed) take(r record, committed bool, blocks uint64) error {
	switch r.kind {
	case recordRuns:
		return takeRuns(s.committed, r, blocks)
	case recordData:
		n := uint64(len(r.body) / 4)
		if err := inside(r.first, n, blocks); err != nil || len(r.body)%4 != 0 {
			return fmt.Errorf("%w: checksums of %d bytes (%v)", ErrDamaged, len(r.body), err)
		}
		if committed {
			s.committed.add(r.first, n)
			return nil
		}
		for i := range n {
			s.sums[r.first+i] = append(s.sums[r.first+i], binary.LittleEndian.Uint32(r.body[4*i:]))
		}
	case recordZero:
		if len(r.body) != 8 {
			return fmt.Errorf("%w: run of zeroes in %d bytes", ErrDamaged, len(r.body))
		}

		n := binary.LittleEndian.Uint64(r.body)
		if err := inside(r.first, n, blocks); err != nil {
			return err
		}

		if committed {
			s.committed.add(r.first, n)
		} else {
			s.zeroes = append(s.zeroes, leaf.Run{First: r.first, Count: n})
		}
	case recordDirty:
		if len(r.body) != 8 {
			return fmt.Errorf("%w: run of regions in %d bytes", ErrDamaged, len(r.body))
		}
		n := binary.LittleEndian.Uint64(r.body)
		if err := inside(r.first, n, regionCount(blocks)); err != nil {
			return err
		}
		s.dirty.add(r.first, n)
	case recordDurable:
		if len(r.body) >= 8 { // see appendWritten
			s.written = cmp.Or(s.written, new(blockSet))
			return takeRuns(s.written, record{first: binary.LittleEndian.Uint64(r.body), body: r.body[8:]}, blocks)
		}
	case recordCommit:
	default:
		return fmt.Errorf("%w: kind %d is not known", ErrDamaged, r.kind)
	}

	return nil
}

func takeRuns(set *blockSet, r record, blocks uint64) error {
	at := r.first
	for b := r.body; len(b) > 0; {
		gap, n := binary.Uvarint(b)
		if n <= 0 {
			return fmt.Errorf("%w: bad number in runs", ErrDamaged)
		}

		count, k := binary.Uvarint(b[n:])
		if k <= 0 || gap > blocks {
			return fmt.Errorf("%w: bad number in runs", ErrDamaged)
		}
		if err := inside(at+gap, count, blocks); err != nil {
			return err
		}

		set.add(at+gap, count)
		at, b = at+gap+count, b[n+k:]
	}

	return nil
}

func inside(first, count, blocks uint64) error {
	if count == 0 || first >= blocks || count > blocks-first {
		return fmt.Errorf("%w: blocks %d+%d of %d", ErrDamaged, first, count, blocks)
	}
	return nil
}

// state returns the state with which the overlay starts. Where the map cannot say which blocks a
// host has changed, all present blocks count as changed.
func (s *replayed) state() mapState {
	written := cmp.Or(s.written, new(blockSet))
	s.committed.each(func(first, count uint64) {
		for end := first + count; first < end; {
			dirty, regions := s.dirty.run(first/regionBlocks, regionCount(end)-first/regionBlocks)
			next := min(end, (first/regionBlocks+regions)*regionBlocks)
			if dirty || s.written == nil {
				written.add(first, next-first)
			}
			first = next
		}
	})

	return mapState{present: s.committed, dirty: s.dirty, written: written}
}
