package wal

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
)

// ErrEndLost is the cause of a DamageError after which the log can still be opened with
// Options.AcceptLoss. The records before the damage are intact, and it is unknown what the records
// after it have changed.
var ErrEndLost = errors.New("the writes from there on are lost")

// enter returns the segment with the given number, and reads its header file. link is the end
// record of the previous segment, or nil. If the segment's header or its whole file is lost, enter
// identifies the segment by the header file.
func (r *recovery) enter(number uint64, link *Record) (*segment, error) {
	opt := &r.log.opt
	r.copies, r.copyUsed = readHeaderFile(opt, number), false
	s := r.segment(number)
	if s == nil && r.copies.bytes > 0 {
		s = r.restoreSegment(number)
	}

	if s == nil || link != nil && s.Incarnation != link.Aux2 {
		return nil, &DamageError{
			Path:   filepath.Join(opt.Dir, "log-*.seg"),
			Seq:    r.seq,
			Synced: r.synced,
			Err:    fmt.Errorf("segment %d is missing", number),
		}
	}

	if r.copies.incarnation != s.Incarnation {
		r.copies = headerFile{}
	}
	if s.copied = r.copies.bytes; r.copies.closed {
		r.synced = max(r.synced, r.copies.last)
	}
	return s, nil
}

// restoreSegment returns the segment that r.copies describes, or nil if its file has been reused
// for a later one. The segment has no file if that is missing.
func (r *recovery) restoreSegment(number uint64) *segment {
	opt := &r.log.opt
	name := segmentName(opt.Dir, r.copies.file)
	i := slices.IndexFunc(r.files, func(s *segment) bool { return s.name == name })
	if i < 0 {
		i, r.files = len(r.files), append(r.files, &segment{logFile: logFile{name: name}})
		r.log.supply.files++
		r.log.supply.nextName = max(r.log.supply.nextName, r.copies.file+1)
	}

	old := r.files[i]
	if old.Number > number || slices.Contains(r.chain, old) {
		return nil
	}

	s := &segment{
		logFile: old.logFile,
		seed:    seedOf(r.copies.incarnation),
		Header:  Header{Group: opt.Group, Number: number, Incarnation: r.copies.incarnation, Bytes: opt.SegmentBytes},
	}

	r.files[i], r.copyUsed = s, old.Number != 0 // an older version of the file has none of the records
	r.notePatched(s)
	return s
}

func (r *recovery) notePatched(s *segment) {
	if !slices.Contains(r.found.Patched, s.name) {
		r.found.Patched = append(r.found.Patched, s.name)
	}
}

// wasSynced reports whether the next record, which is invalid, had been on stable storage according
// to a cut, a later record or a later segment header. If so, r.buf holds s on return.
func (r *recovery) wasSynced(s *segment, cut *Cut) (_ bool, err error) {
	if cut != nil || r.synced >= r.seq {
		return true, nil
	}

	r.found.Dropped = 0
	r.scanSynced(s, r.buf.part(r.end, s.Bytes)) // what was skipped as padding may be a damaged record

	for later := r.segmentAfter(s.Number); later != nil; later = r.segmentAfter(later.Number) {
		r.synced = max(r.synced, later.Synced)
		b, err := r.load(later)
		if err != nil {
			return false, err
		}
		r.scanSynced(later, b.part(PageBytes, later.Bytes))
	}

	if r.synced < r.seq {
		return false, nil
	}

	r.found.Dropped = 0
	r.buf, err = r.load(s)
	return true, err
}

// checkEnd is called when no valid record follows r.end in s, and none is known to have been
// synced. The writes since the last copy of the headers leave no other trace, so after a crash,
// damage next to the end may hide some. unreadable is true if the next record would begin in a bad
// sector.
func (r *recovery) checkEnd(s *segment, unreadable bool) error {
	truncated := r.copies.bytes > 0 && s.room < r.end+PageBytes
	if r.copies.closed || !r.copyUsed && !truncated && !unreadable {
		return nil
	}
	return r.endLost(s, r.end, errors.New("the log was not closed, and its end is damaged"))
}

// endLost handles damage at offset off of s that hides what the following records are. It returns
// nil if the log may end there.
func (r *recovery) endLost(s *segment, off int64, cause error) error {
	if r.seq <= r.log.opt.Published || r.cut(s.Number) != nil {
		return r.damage(s, off, cause)
	}
	if !r.log.opt.AcceptLoss {
		return r.damage(s, off, fmt.Errorf("%w; %w", cause, ErrEndLost))
	}
	r.found.Truncated = s.name
	return nil
}

// restoreFile gives a replayed segment whose file is missing or truncated the length of its
// records. The added bytes match no checksum. end is the offset after the segment's last record.
func (r *recovery) restoreFile(s *segment, end int64) (err error) {
	if s.file == nil {
		if s.file, err = r.log.opt.FS.Create(s.name); err != nil {
			return fmt.Errorf("write log: %w", err)
		}
	}

	if end = align(end, PageBytes); s.room < end {
		if err := s.file.Truncate(end); err != nil {
			return fmt.Errorf("write log: %w", err)
		}
		s.room = end
	}

	return nil
}

// removeHeaderFiles deletes the header files of the segments that are not live.
func (r *recovery) removeHeaderFiles() {
	for _, number := range r.headerFiles {
		if r.log.find(number) == nil {
			_ = r.log.opt.FS.Remove(headerFileName(r.log.opt.Dir, number)) // the next start tries again
		}
	}
}
