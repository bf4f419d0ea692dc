package packs

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/replicate/pack"
)

const (
	segmentSuffix = ".land"
	newSuffix     = ".new" // a spare file, whose content is irrelevant
)

// The emptiest segment is compacted when there are at least finishedMin finished segments and less
// than 1/finishedDivisor of their space is live.
const (
	finishedMin     = 8
	finishedDivisor = 4
)

func (l *landing) path(no uint32, suffix string) string {
	return l.fs.PathJoin(l.dir, fmt.Sprintf("%08x%s", no, suffix))
}

func parseSegmentName(name, suffix string) (uint32, bool) {
	digits, ok := strings.CutSuffix(name, suffix)
	no, err := strconv.ParseUint(digits, 16, 32)
	return uint32(no), ok && err == nil && len(digits) == 8 && no > 0
}

// pin prevents the segment at p from being recycled until unpin.
func (l *landing) pin(p location) *segment {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.segments[p.no]
	s.readers++
	return s
}

func (l *landing) unpin(s *segment) {
	l.mu.Lock()
	s.readers--
	dead := l.deadLocked(s)
	l.mu.Unlock()
	if dead {
		l.retire([]*segment{s})
	}
}

// free releases the pack of size bytes at p, and retires its segment if that is now unused.
func (l *landing) free(p location, size uint32) {
	l.mu.Lock()
	s := l.segments[p.no]
	s.live--
	s.bytes -= int64(size)
	dead := l.deadLocked(s)
	l.mu.Unlock()
	if dead {
		l.retire([]*segment{s})
	}
}

// deadLocked reports whether the segment is unused and, if so, removes it from l.segments.
func (l *landing) deadLocked(s *segment) bool {
	if !s.finished || s.live > 0 || s.readers > 0 || l.closed || l.segments[s.no] != s {
		return false
	}
	delete(l.segments, s.no)
	return true
}

// retire renames the files of unused segments to spares, or removes them. If that fails or a crash
// undoes it, the segment reappears at the next start, and its packs are still intact.
func (l *landing) retire(dead []*segment) {
	for _, s := range dead {
		name, spare := l.path(s.no, segmentSuffix), l.path(s.no, newSuffix)
		err := s.f.Close()
		l.mu.Lock()
		keep := len(l.spares) < sparesMax
		if err == nil && keep {
			if err = l.fs.Rename(name, spare); err == nil {
				l.spares, l.renamed = append(l.spares, spare), true
			}
		}
		l.mu.Unlock()

		if err == nil && !keep {
			err = durable.Remove(l.fs, name)
		}
		if err != nil {
			l.log.Warn("pack store: cannot free a segment of the landing log", "segment", s.no, "err", err)
		}
	}
}

// deleted queues a deletion record for the next write. If too many are already queued behind a slow
// write, the record is dropped, because the queue must fit into a segment together with the packs.
// A pack whose deletion was not written may reappear, intact, at the next start.
func (l *landing) deleted(id pack.ID) {
	l.mu.Lock()
	if l.closed || len(l.tombs) == tombsWaitingMax {
		l.mu.Unlock()
		return
	}

	l.tombs = append(l.tombs, id)
	lead := len(l.tombs) >= tombsMax && !l.running
	if lead {
		l.running = true
	}
	l.mu.Unlock()

	if lead {
		l.lead()
	}
}

// LandingBytes returns an upper bound on the total size of the landing log's files.
func (s *Store) LandingBytes() int64 {
	l := s.landing
	l.mu.Lock()
	defer l.mu.Unlock()
	return int64(len(l.segments)+len(l.spares)) * l.segmentBytes
}

// victim returns the finished segment that should be compacted. ok is false if the log is dense
// enough.
func (l *landing) victim() (no uint32, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()

	var finished []*segment
	live := int64(0)
	for _, s := range l.segments {
		if s.finished {
			finished = append(finished, s)
			live += s.bytes
		}
	}

	if len(finished) < finishedMin || live*finishedDivisor >= int64(len(finished))*l.segmentBytes {
		return 0, false
	}
	return slices.MinFunc(finished, func(a, b *segment) int { return cmp.Compare(a.bytes, b.bytes) }).no, true
}

// condense moves the live packs out of a mostly dead segment, so that the segment can be recycled.
func (s *Store) condense() {
	no, ok := s.landing.victim()
	if !ok {
		return
	}

	var ids []pack.ID
	s.mu.Lock()
	if s.condensing {
		s.mu.Unlock()
		return
	}

	s.condensing = true
	for id, e := range s.have {
		if e.location.no == no {
			ids = append(ids, id)
		}
	}
	s.mu.Unlock()

	for _, id := range ids {
		if err := s.move(id, no); err != nil {
			s.opt.Logger.Warn("pack store: cannot move a pack within the landing log", "pack", id, "err", err)
			break
		}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.condensing = false
}

// move rewrites a pack of segment no at the end of the log. A damaged pack is dropped, as if it had
// never been stored.
func (s *Store) move(id pack.ID, no uint32) error {
	defer s.take(id)()
	s.mu.Lock()
	here := s.have[id].location.no == no
	s.mu.Unlock()

	if !here {
		return nil
	}

	b, e, err := s.stored(nil, id, false)
	if err == nil {
		_, err = s.content(id, b, e)
	}

	if err != nil {
		if errors.Is(err, ErrDamaged) {
			s.drop(id)
		}
		return err
	}

	p, err := s.landing.append(id, e.kind(), b)
	if err != nil {
		return err
	}

	s.enter(id, entry{size: e.size, location: p, encrypted: e.encrypted})
	return nil
}
