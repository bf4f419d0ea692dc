package journal

import (
	"slices"
	"time"

	"github.com/weirstor/weir/raftstore/replica/internal/group"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/pack"
)

// Limits of the queue between ingestion and the disk.
const (
	queueBytesMax = 256 << 20
	queueTasksMax = 1 << 14
)

// basesPerHourMax limits the segments that a group begins within an hour, because each keeps a
// point that retention might delete.
const basesPerHourMax = 60

// tail is the end of a group's newest segment. The zero value means that the next point needs a new
// segment.
type tail struct {
	segment    *segment
	number     uint64 // of the last point
	replayable bool   // the last point has its packs
	machine    string
}

// Packs collects the wire packs of a commit while it is ingested. A nil Packs collects nothing. It
// is not safe for concurrent use.
type Packs struct {
	j        *Journal
	reserved int64
	list     [][]byte
	bulk     bool
}

// Collect returns the Packs for an entry, or nil if the journal will not hold them. The caller must
// pass the result to Append, or call its Discard.
func (j *Journal) Collect(e group.Entry) *Packs {
	c := e.Commit
	if e.Time == 0 || isSync(c) || j.opt.Policy(c.Group).Length == 0 {
		return nil
	}

	j.mu.Lock()
	defer j.mu.Unlock()

	bytes := c.PackBytes()
	if j.short || j.reserved+bytes > j.opt.QueueBytes {
		return nil
	}

	j.reserved += bytes
	return &Packs{j: j, reserved: bytes}
}

// isSync reports whether a commit belongs to a first sync or a resync, which no journal replays.
func isSync(c *chain.Commit) bool {
	return c.IsResync() || slices.ContainsFunc(c.Volumes, func(v chain.VolumeState) bool { return v.Partial })
}

// Add copies the next pack. A commit with a bulk pack is not kept, because writing a burst twice
// would slow its ingestion down.
func (p *Packs) Add(b []byte) {
	if p == nil {
		return
	}
	p.bulk = p.bulk || pack.IsBulk(b)
	if !p.bulk {
		p.list = append(p.list, slices.Clone(b))
	}
}

// Discard releases the memory of the packs.
func (p *Packs) Discard() {
	if p == nil {
		return
	}
	p.j.mu.Lock()
	defer p.j.mu.Unlock()
	p.j.reserved -= p.reserved
}

// Append records that the point of e has been ingested on top of base, which is nil for a group's
// first point. It takes ownership of packs, and does no I/O. The caller holds the group's work
// lock, so that base cannot be forgotten before it is pinned.
func (j *Journal) Append(g *group.Group, e group.Entry, base *store.Point, packs *Packs) {
	wanted := e.Time != 0 && base != nil && base.Number+1 == e.Number && j.opt.Policy(g.ID()).Length > 0
	if !wanted || !j.enqueuePoint(g, e, base, packs) {
		packs.Discard()
	}
}

// enqueuePoint reports whether the queue has taken the point.
func (j *Journal) enqueuePoint(g *group.Group, e group.Entry, base *store.Point, packs *Packs) bool {
	j.mu.Lock()
	defer j.mu.Unlock()

	h := j.historyLocked(g)
	if j.short && !isSync(e.Commit) {
		j.recordSkippedLocked(h, e)
	}
	if j.short || len(j.tasks) >= queueTasksMax {
		return false
	}

	replayable := packs != nil && !packs.bulk

	// A new hour gets a new segment, whose base is the point that an hourly rule keeps anyway.
	continues := h.tail.accepts(e) && h.tail.replayable && hourOf(e.Time) == hourOf(h.tail.segment.last)
	if replayable && !continues {
		replayable = j.beginSegmentLocked(h, e)
	}
	if !h.tail.accepts(e) {
		return false
	}

	seg := h.tail.segment
	seg.last = e.Time
	h.tail.number = e.Number
	h.tail.replayable = replayable

	r := newRecord(e)
	if h.deleted[e.Number] {
		r.flags = flagDeleted
	}

	j.enqueueLocked(func() error {
		defer packs.Discard()
		if !replayable {
			return j.write(seg, r, nil)
		}
		r.flags |= flagReplayable
		commit := chain.Delta(e.Commit.Encode(), base.Commit)
		return j.write(seg, r, append([][]byte{commit}, packs.list...))
	})

	return true
}

// accepts reports whether the record of e can follow in the same segment.
func (t *tail) accepts(e group.Entry) bool {
	if t.segment == nil || t.segment.failed || t.segment.removed {
		return false
	}
	return e.Number == t.number+1 && e.Machine == t.machine && e.Number-t.segment.base <= segmentRecordsMax
}

func hourOf(t int64) int64 { return t / int64(time.Hour) }

// beginSegmentLocked begins a segment whose first point is that of e, and reports whether that was
// allowed.
func (j *Journal) beginSegmentLocked(h *history, e group.Entry) bool {
	base, count := e.Number-1, len(h.segments)
	outOfOrder := count > 0 && h.segments[count-1].base >= base
	if h.deleted[base] || outOfOrder {
		return false
	}
	if count >= basesPerHourMax && time.Duration(e.Time-h.segments[count-basesPerHourMax].first).Abs() < time.Hour {
		return false
	}
	if finished := h.tail.segment; finished != nil {
		j.enqueueLocked(func() error { return j.sync(finished) })
	}

	seg := &segment{group: h.group.ID(), base: base, first: e.Time}
	h.segments = append(h.segments, seg)
	h.tail = tail{segment: seg, number: base, machine: e.Machine}
	h.pin()
	j.enqueueLocked(func() error { return j.write(seg, record{number: base, time: e.Time}, [][]byte{[]byte(e.Machine)}) })
	return true
}

func (j *Journal) enqueueLocked(task func() error) {
	j.tasks = append(j.tasks, task)
	select {
	case j.wake <- struct{}{}:
	default:
	}
}

// write appends a record and its frames to a segment. After an error, the segment gets no further
// record.
func (j *Journal) write(seg *segment, r record, payloads [][]byte) error {
	j.files.Lock()
	defer j.files.Unlock()

	j.mu.Lock()
	skip := seg.removed || seg.failed
	j.mu.Unlock()

	if skip {
		return nil
	}

	err := j.writeFiles(seg, &r, payloads)
	j.mu.Lock()
	defer j.mu.Unlock()

	seg.failed = err != nil
	if err == nil {
		seg.bytes += int64(r.length) + recordBytes
		seg.records++
	}

	return err
}

// writeFiles writes the frames before the record that refers to them.
func (j *Journal) writeFiles(seg *segment, r *record, payloads [][]byte) error {
	if r.number == seg.base {
		if err := j.s.Opt.FS.MkdirAll(j.dir(seg.group), 0o700); err != nil {
			return err
		}
	}

	encrypter, err := j.s.Opt.Keys.Encrypter(j.s.Ctx, seg.group)
	if err != nil {
		return err
	}

	r.offset = seg.dataBytes
	var pieces [][]byte
	for _, payload := range payloads {
		head, stored := sealFrame(payload, r.offset+int64(r.length), encrypter)
		pieces = append(pieces, head, stored)
		r.length += uint32(len(head) + len(stored))
	}

	if len(pieces) > 0 {
		if err := j.writeAt(seg, dataSuffix, r.offset, pieces...); err != nil {
			return err
		}
	}

	seg.dataBytes += int64(r.length)
	return j.writeAt(seg, indexSuffix, int64(r.number-seg.base)*recordBytes, r.encode())
}

// sync makes a segment durable that gets no further record.
func (j *Journal) sync(seg *segment) error {
	err := j.syncFile(seg, dataSuffix)
	if err == nil {
		err = j.syncFile(seg, indexSuffix)
	}
	if err == nil {
		err = j.syncDirs(seg)
	}
	if j.isRemoved(seg) {
		return nil
	}
	return err
}
