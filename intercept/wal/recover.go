package wal

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/target/errkind"
)

// DamageError reports corruption in data that had been made durable. The group cannot be opened.
type DamageError struct {
	Path   string    // the damaged file
	Off    int64     // byte offset in the file
	Seq    ident.Seq // the damaged or missing record; 0 if the damage is not in a record
	Synced ident.Seq // a sequence number that is known to have been durable
	Err    error     // the underlying error
}

func (e *DamageError) Error() string {
	if e.Seq == 0 && e.Off == 0 {
		return fmt.Sprintf("%s is damaged: %v", e.Path, e.Err)
	}
	if e.Seq == 0 || e.Seq > e.Synced {
		return fmt.Sprintf("%s is damaged at %d: %v", e.Path, e.Off, e.Err)
	}
	return fmt.Sprintf("%s is damaged at %d: record %d, which was on stable storage (as everything up to %d): %v",
		e.Path, e.Off, e.Seq, e.Synced, e.Err)
}

func (e *DamageError) Unwrap() error { return e.Err }

// Cut records where a recovery ended a segment and where the log continues.
type Cut struct {
	Segment uint64    // the segment that was ended
	End     int64     // offset in Segment of the first byte that is no longer part of the log
	Next    uint64    // the segment in which the log continues
	Seq     ident.Seq // the first sequence number in Next
}

// Start describes where recovery begins to replay the log. The log's owner stores it durably.
type Start struct {
	Pos    Pos       // position of the first record
	Seq    ident.Seq // sequence number of the first record
	Synced ident.Seq // a sequence number that was durable when Start was written
	Cuts   []Cut     // cuts in the segments from Pos on
}

// Recovered is the result of Recover.
type Recovered struct {
	Cuts    []Cut // must be durable before Begin
	Records int64 // number of records read
	Bytes   int64 // bytes read from segments
	Dropped int64 // records found beyond the end, intact or not; none was promised to be durable

	Patched   []string // damaged segment files, whose headers were taken from the header files
	Truncated string   // the damaged file in which Options.AcceptLoss ended the log; empty if it did not
}

// Create creates the first segment of a new log in opt.Dir. The caller must make start durable and
// then call Begin.
func Create(opt Options) (l *Log, start Start, err error) { return CreateFrom(opt, 1) }

// CreateFrom is like Create, but the first record gets the sequence number first, which must be
// positive.
func CreateFrom(opt Options, first ident.Seq) (l *Log, start Start, err error) {
	l = newLog(opt)
	s, err := l.supply.first(opt.ShortBytes)
	if err != nil {
		l.share.Leave()
		return nil, Start{}, err
	}
	l.continueAt(first)
	l.mu.start, l.mu.startSeq = s.pos(PageBytes), first
	l.beginLocked(s)
	return l, Start{Pos: s.pos(PageBytes), Seq: first, Synced: first - 1}, nil
}

// Begin starts the log's background goroutine. It must be called before the first Reserve. context
// is the context of the first batches, and since counts the recovered records that already belong
// to that context.
func (l *Log) Begin(context any, since Usage) {
	l.mu.Lock()
	l.mu.context, l.mu.since = context, since
	l.mu.Unlock()
	l.CopyHeaders()
	l.worker.Go(l.maintain)
	signal(l.kick)
}

// Recover opens the log in opt.Dir, calls fn in order for every record from start on, and ends the
// log after the last one. A payload is valid only during the call of fn. When Recover returns,
// every record passed to fn is durable and a new segment is ready. The caller must make
// Recovered.Cuts durable and then call Begin. A damaged durable record is taken from the header
// file if necessary, and a write is then passed to fn with Record.Damaged set. Other corruption is
// reported as a *DamageError.
func Recover(opt Options, start Start, fn func(*Record) error) (*Log, Recovered, error) {
	l := newLog(opt)
	r := &recovery{log: l, start: start, fn: fn, seq: start.Seq, synced: max(start.Synced, start.Seq-1)}
	err := r.openFiles()
	if err == nil {
		err = r.replay()
	}

	r.ahead.stop() // the reads use the segments, which the following steps change or close
	if err == nil {
		err = r.resume()
	}

	if err != nil {
		for _, f := range r.files {
			if f.file != nil {
				f.file.Close()
			}
		}
		l.share.Leave()
		return nil, Recovered{}, err
	}

	return l, r.found, nil
}

// recovery holds the state of one Recover call.
type recovery struct {
	log   *Log
	start Start
	fn    func(*Record) error
	files []*segment // all files of the log; Number is 0 if the header is invalid
	chain []*segment // the replayed segments, in log order
	ends  []int64    // for each of them, the offset after its last record

	headerFiles []uint64   // the segment numbers of all header files
	copies      headerFile // of the segment being replayed
	copyUsed    bool       // the last thing that was replayed came from copies

	ahead  prefetcher   // reads the segments
	buf    *segmentRead // the segment being replayed
	seq    ident.Seq    // the next expected sequence number
	end    int64        // offset after the last valid record in the last segment of chain
	synced ident.Seq    // highest sequence number known to have been durable
	found  Recovered

	extendedAt ident.Seq // the first record of the latest copy from the partner
}

// openFiles opens every segment file and reads its header from the disk.
func (r *recovery) openFiles() error {
	opt := r.log.opt
	names, err := opt.FS.List(opt.Dir)
	if err != nil {
		return fmt.Errorf("write log: %w", err)
	}

	slices.Sort(names)

	page := vfs.AlignedBuffer(PageBytes)
	numbers := make(map[uint64]string)
	for _, name := range names {
		if number, ok := headerFileNumber(name); ok { // the segment may have lost its header
			r.headerFiles = append(r.headerFiles, number)
			r.log.supply.lastNumber = max(r.log.supply.lastNumber, number)
		}

		var index int
		if n, _ := fmt.Sscanf(name, "log-%d.seg", &index); n != 1 || !strings.HasSuffix(name, ".seg") {
			continue
		}

		r.log.supply.nextName = max(r.log.supply.nextName, index+1)
		s, err := r.openFile(filepath.Join(opt.Dir, name), page)
		if err != nil {
			return err
		}

		r.files = append(r.files, s)
		if other, twice := numbers[s.Number]; twice && s.Number != 0 {
			return &DamageError{Path: s.name, Err: fmt.Errorf("segment %d is also in %s", s.Number, other)}
		}

		numbers[s.Number] = s.name
		r.log.supply.lastNumber = max(r.log.supply.lastNumber, s.Number)
	}

	r.log.supply.files = len(r.files)
	return nil
}

// openFile opens one segment file. A file with an invalid header is treated as free, unless the log
// needs that segment.
func (r *recovery) openFile(name string, page []byte) (*segment, error) {
	f, err := r.log.opt.FS.Open(name)
	if err != nil {
		return nil, fmt.Errorf("write log: %w", err)
	}

	size, err := f.Size()
	s := &segment{logFile: logFile{file: f, name: name, room: min(align(size, PageBytes), r.log.opt.SegmentBytes)}}
	if err == nil {
		_, err = r.readDirect(s, page, 0)
	}

	if err != nil {
		f.Close()
		return nil, err
	}

	h, err := DecodeHeader(page)
	switch {
	case errors.Is(err, errkind.Version) && !flippedVersion(page):
		f.Close()
		return nil, fmt.Errorf("%s: %w", name, err)
	case err == nil && h.Group == r.log.opt.Group && h.Bytes == r.log.opt.SegmentBytes:
		s.Header, s.seed = h, seedOf(h.Incarnation)
	}

	return s, nil
}

// replay reads the log from its start to its end.
func (r *recovery) replay() error {
	number := r.log.Segment(r.start.Pos)
	off := int64(uint64(r.start.Pos) % uint64(r.log.opt.SegmentBytes))
	var link *Record // the end record of the previous segment
	for {
		s, err := r.enter(number, link)
		if err != nil {
			return err
		}

		buf, err := r.load(s)
		if err != nil {
			return err
		}

		r.buf = buf
		r.found.Bytes += int64(len(buf.buf))
		r.chain = append(r.chain, s)
		r.end = off
		next, err := r.replaySegment(s)
		r.ends = append(r.ends, r.end)

		switch {
		case err != nil:
			return err
		case next != nil && next.Kind == KindEnd:
			number, link = next.Aux, next
		case r.cut(s.Number) != nil:
			number, link = r.cut(s.Number).Next, nil
		default:
			return nil
		}

		off = PageBytes
	}
}

func (r *recovery) segment(number uint64) *segment {
	for _, s := range r.files {
		if s.Number == number && number != 0 {
			return s
		}
	}
	return nil
}

func (r *recovery) cut(number uint64) *Cut {
	for i := range r.start.Cuts {
		if r.start.Cuts[i].Segment == number {
			return &r.start.Cuts[i]
		}
	}
	return nil
}

// replaySegment replays s, which is loaded in r.buf, from r.end on. It returns the end record of s,
// if there is one. If s has neither an end record nor a cut, the log ends at r.end.
func (r *recovery) replaySegment(s *segment) (*Record, error) {
	limit := s.Bytes
	cut := r.cut(s.Number)
	if cut != nil {
		limit = cut.End
	}

	for off := r.end; ; {
		if cut != nil && cut.Seq == r.seq {
			return nil, nil
		}

		rec, total, err := decodeRecord(r.buf.part(min(off, limit), limit), s.seed)
		if errors.Is(err, errNoRecord) && off%PageBytes != 0 {
			off = align(off, PageBytes)
			continue
		}

		if (err == nil || errors.Is(err, errPayload)) && rec.Seq != r.seq {
			err = fmt.Errorf("%w: found record %d instead", errNoRecord, rec.Seq)
		}

		copied := false
		if err != nil {
			unreadable := r.buf.unreadable(r.end, align(r.end, PageBytes)+max(total, 1))
			rec.Payload = slices.Clone(rec.Payload) // wasSynced may reuse its buffer

			if synced, err := r.wasSynced(s, cut); err != nil {
				return nil, err
			} else if !synced {
				if err := r.checkEnd(s, unreadable); err != nil {
					return nil, err
				}
				if extended, err := r.extendFromPartner(s); !extended {
					return nil, err
				}
				off = r.end
				continue
			}

			if errors.Is(err, errPayload) && rec.Kind == KindWrite {
				rec.Damaged = true
			} else if second, at, ok := r.copies.record(r.seq, s.Bytes); ok {
				rec, off, total, copied = second, at, RecordBytes(int64(len(second.Payload))), true
				r.notePatched(s)
			} else {
				return nil, r.endLost(s, off, err)
			}
		}

		if r.copyUsed = copied; rec.Seq > r.copies.last {
			r.log.mu.headers.add(s, off, &rec)
		}

		rec.Pos = s.pos(off)
		r.synced = max(r.synced, rec.Synced)

		if rec.Kind != KindEnd {
			if err := r.fn(&rec); err != nil {
				return nil, err
			}
		}

		r.seq++
		r.found.Records++
		off += total
		r.end = off

		if rec.Kind == KindEnd {
			return &rec, nil
		}
	}
}

func (r *recovery) damage(s *segment, off int64, err error) error {
	return &DamageError{Path: s.name, Off: off, Seq: r.seq, Synced: r.synced, Err: err}
}

// evidenceSpan is how many sequence numbers past the end of the log a record may be and still count
// as evidence.
const evidenceSpan = 1 << 32

// scanSynced scans b for valid record headers of s at any offset, and raises r.synced to the
// highest Synced among them.
func (r *recovery) scanSynced(s *segment, b []byte) {
	for off := int64(0); off+HeaderBytes <= int64(len(b)); {
		if off%PageBytes == 0 && bytes.HasPrefix(b[off:], zeroes[:PageBytes]) { // most of a segment is usually unused
			off += PageBytes
			continue
		}

		kind, seq := Kind(b[off+offKind]), binary.LittleEndian.Uint64(b[off+offSeq:])
		if kind == 0 || kind > KindEnd || seq-uint64(r.seq) > evidenceSpan {
			off += recordAlign
			continue
		}

		rec, total, err := decodeHeader(b[off:], s.seed)
		if err != nil {
			off += recordAlign
			continue
		}

		r.synced = max(r.synced, rec.Synced)
		r.found.Dropped++
		off += total
	}
}

// resume syncs the replayed segments, prepares the segment in which the log continues, and computes
// the cuts.
func (r *recovery) resume() error {
	l := r.log

	for i, s := range r.chain {
		if err := r.restoreFile(s, r.ends[i]); err != nil {
			return err
		}
		if err := s.file.Datasync(); err != nil {
			return fmt.Errorf("syncing the recovered log: %w", err)
		}
	}

	// A file that the previous process created may be reused now, and its directory entry may not
	// be durable yet.
	if err := l.opt.FS.SyncDir(l.opt.Dir); err != nil {
		return fmt.Errorf("write log: %w", err)
	}

	last := r.chain[len(r.chain)-1]
	empty := r.end == PageBytes && len(r.chain) > 1 && r.cut(r.chain[len(r.chain)-2].Number) != nil
	r.account()
	l.continueAt(r.seq)

	next, err := r.nextSegment()
	if err != nil {
		return err
	}

	if empty {
		// The last segment is empty, so the cut that points to it can point to the new segment
		// instead. The empty segment must stay intact until the changed cut is durable, so it is
		// freed only after the new one was chosen.
		r.chain = r.chain[:len(r.chain)-1]
		l.supply.give([]*segment{last})
	}

	chain := slices.Clone(r.chain)
	l.live.Store(&chain)

	for _, s := range r.chain[:len(r.chain)-1] {
		if c := r.cut(s.Number); c != nil {
			r.found.Cuts = append(r.found.Cuts, *c)
		}
	}

	if empty {
		c := *r.cut(r.chain[len(r.chain)-1].Number)
		c.Next = next.Number
		r.found.Cuts = append(r.found.Cuts, c)
	} else {
		r.found.Cuts = append(r.found.Cuts, Cut{Segment: last.Number, End: r.end, Next: next.Number, Seq: r.seq})
	}

	for _, c := range r.found.Cuts {
		l.find(c.Segment).cut = c.End
	}

	l.beginLocked(next)
	r.removeHeaderFiles()
	return nil
}

// nextSegment prepares the segment in which the log continues. It may exceed the budget by one
// file. On a full disk it falls back to a tiny segment.
func (r *recovery) nextSegment() (*segment, error) {
	l := r.log
	s, err := l.supply.first(l.opt.ShortBytes)
	if err == nil || !isOutOfSpace(err) {
		return s, err
	}

	for l.supply.deleteSurplus(true) {
	}
	l.supply.maker.takeSpare()

	if s, err = l.supply.first(l.supply.maker.tinyBytes()); err != nil {
		return nil, err
	}

	l.opt.Logger.Warn("the disk is full: the log continues in a short segment; discard or delete what is not needed, or make the disk larger",
		"dir", l.opt.Dir, "bytes", s.room)
	return s, nil
}

// account charges the log's files to its share of the budget and hands the unused files to the
// segmentPool.
func (r *recovery) account() {
	l, first := r.log, r.chain[0]
	l.mu.start, l.mu.startSeq = r.start.Pos, r.start.Seq
	data, err := first.file.NextData(PageBytes) // shrink may have punched a hole at the start
	if err != nil {
		data = first.room
	}

	first.shrink(min(data, first.before(r.start.Pos)), first.room, 0)
	for _, s := range r.files {
		l.share.Add(s.diskUsage())
		if !slices.Contains(r.chain, s) {
			l.supply.give([]*segment{s})
		}
	}
}
