package packs

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/replicate/pack"
)

const (
	landBatchBytes  = 4 << 20   // maximum bytes of packs that share one write and fdatasync
	zeroStep        = 256 << 10 // a new segment grows in these steps, so that few fdatasyncs have to write metadata
	sparesMax       = 2         // number of segment files kept for reuse
	tombsMax        = 1024      // queued deletions that trigger a write of their own
	tombsWaitingMax = 8192      // maximum number of deletions queued behind a write in progress
)

// landing is the landing log, which stores small packs. It uses group commit: one caller, the
// leader, writes and syncs the packs of all concurrent callers. A segment is recycled when its last
// pack has been deleted. landing is safe for concurrent use.
type landing struct {
	dir          string
	fs           vfs.FS
	log          *slog.Logger
	segmentBytes int64 // size at which a segment ends
	encrypts     bool  // packs may be encrypted

	mu       sync.Mutex
	waiting  []*landRequest
	tombs    []pack.ID // deletions not written yet
	running  bool      // there is a leader, which owns active, buf and the offsets
	closed   bool
	segments map[uint32]*segment
	spares   []string // files available for reuse
	renamed  bool     // a spare was renamed since the directory was last synced

	active *segment // if nil, the next write starts a new segment
	head   segmentHead
	end    int64 // end of the data written to active
	synced int64 // end of the part that is on stable storage
	zeroed int64 // size of active's file
	next   uint32
	buf    []byte
}

// segment is a file of the log. Its counts are guarded by landing.mu.
type segment struct {
	no       uint32
	f        vfs.File
	live     int   // number of packs here that are not deleted or replaced
	bytes    int64 // total size of the live packs
	readers  int
	finished bool // no longer written to
}

// location is the position of a pack in the log. The zero value means that the pack is not in the
// log.
type location struct{ no, at uint32 }

type landRequest struct {
	id       pack.ID
	kind     byte // recordPack or recordEncrypted
	b        []byte
	turn     chan bool // receives true to make the caller the leader, or false when the request is done
	location location
	err      error
}

func newLanding(fsys vfs.FS, dir string, log *slog.Logger) *landing {
	return &landing{
		dir:          dir,
		fs:           fsys,
		log:          log,
		segmentBytes: segmentBytesMax,
		segments:     map[uint32]*segment{},
		next:         1,
	}
}

// append stores a pack of at most landedBytesMax bytes, or its encrypted form, as kind indicates.
// On success the pack is on stable storage and counts as live in its segment.
func (l *landing) append(id pack.ID, kind byte, b []byte) (location, error) {
	r := &landRequest{id: id, kind: kind, b: b, turn: make(chan bool, 1)}
	l.mu.Lock()
	if l.closed {
		l.mu.Unlock()
		return location{}, errors.New("pack store is closed")
	}

	l.waiting = append(l.waiting, r)
	lead := !l.running
	l.running = true
	l.mu.Unlock()

	if lead || <-r.turn {
		l.lead()
	}
	return r.location, r.err
}

// lead writes one batch of waiting requests and then hands over to the next leader. The caller must
// be the leader.
func (l *landing) lead() {
	l.mu.Lock()
	batch, need := l.takeLocked()
	tombs := l.tombs
	l.tombs = nil
	l.mu.Unlock()

	seg, err := l.write(batch, tombs, need+len(tombs)*recordHeadBytes)
	l.mu.Lock()
	for _, r := range batch {
		if r.err = err; err == nil {
			seg.live++
			seg.bytes += int64(len(r.b))
		}
	}

	dead := l.passTurnLocked()
	l.mu.Unlock()
	for _, r := range batch {
		r.turn <- false
	}

	l.retire(dead)
}

// passTurnLocked makes the first waiting caller the leader. It returns the segments that have
// become unused, such as those that failed before they held a pack.
func (l *landing) passTurnLocked() []*segment {
	l.running = len(l.waiting) > 0
	if l.running {
		l.waiting[0].turn <- true
	}
	var dead []*segment
	for _, s := range l.segments {
		if l.deadLocked(s) {
			dead = append(dead, s)
		}
	}
	return dead
}

// takeLocked takes the next batch off the queue and returns the space that it needs.
func (l *landing) takeLocked() (batch []*landRequest, need int) {
	n := 0
	limit := min(landBatchBytes, int(l.segmentBytes)/2)
	for n < len(l.waiting) && (n == 0 || need+space(len(l.waiting[n].b)) <= limit) {
		need += space(len(l.waiting[n].b))
		n++
	}
	batch, l.waiting = l.waiting[:n:n], l.waiting[n:]
	if len(l.waiting) == 0 {
		l.waiting = nil
	}
	return batch, need
}

// write appends deletions and packs, need bytes in total, to the active segment. It syncs the
// segment if there are any packs.
func (l *landing) write(batch []*landRequest, tombs []pack.ID, need int) (*segment, error) {
	if l.active == nil || l.end+int64(need) > l.segmentBytes {
		if err := l.begin(); err != nil {
			return nil, err
		}
	}

	seed, at := l.head.seed(), l.end
	l.buf = l.buf[:0]
	for _, id := range tombs {
		l.buf = appendRecord(l.buf, seed, record{kind: recordDeleted, id: id, synced: uint32(l.synced)}, nil)
	}

	for _, r := range batch {
		r.location = location{l.active.no, uint32(at) + uint32(len(l.buf))}
		l.buf = appendRecord(l.buf, seed, record{kind: r.kind, id: r.id, synced: uint32(l.synced)}, r.b)
	}

	l.end += int64(len(l.buf))
	if l.end > l.zeroed {
		l.zeroed = max(l.end, min((l.end+zeroStep-1)/zeroStep*zeroStep, l.segmentBytes))
		l.buf = append(l.buf, make([]byte, l.zeroed-l.end)...)
	}

	seg := l.active
	_, err := seg.f.WriteAt(l.buf, at)
	if err == nil && len(batch) > 0 {
		err = seg.f.SyncData()
	}
	if cap(l.buf) > landBatchBytes/4 {
		l.buf = nil
	}

	if err != nil {
		l.finish()
		return nil, fmt.Errorf("segment %d of the landing log at %d: %w", seg.no, at, err)
	}

	if len(batch) > 0 {
		l.synced = l.end
	}
	return seg, nil
}

// finish ends the active segment. Data left in it by a failed write or fdatasync is never trusted
// or overwritten.
func (l *landing) finish() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.active != nil {
		l.active.finished = true
		l.active = nil
	}
}

// begin durably creates a new active segment, reusing a spare file if there is one.
func (l *landing) begin() error {
	h := segmentHead{no: l.next, encrypts: l.encrypts}
	if l.active != nil {
		h.before, h.beforeEnd = l.active.no, uint32(l.synced)
	}

	l.finish()
	l.next++
	var random [8]byte
	_, _ = rand.Read(random[:]) // never fails
	h.incarnation = binary.LittleEndian.Uint64(random[:])

	temp, err := l.takeSpare(h.no)
	if err != nil {
		return err
	}

	f, err := l.fs.OpenReadWrite(temp, durable.Category)
	if err != nil {
		return fmt.Errorf("begin segment %d of the landing log: %w", h.no, err)
	}

	size, err := l.beginFile(f, temp, h)
	if err != nil {
		return errors.Join(fmt.Errorf("begin segment %d of the landing log: %w", h.no, err), f.Close(),
			durable.Remove(l.fs, temp))
	}

	l.mu.Lock()
	defer l.mu.Unlock()

	l.active = &segment{no: h.no, f: f}
	l.segments[h.no] = l.active
	l.head, l.end, l.synced, l.zeroed = h, segmentHeadBytes, segmentHeadBytes, size
	return nil
}

// takeSpare returns the name of a file that may be overwritten. If the file used to be a segment,
// its rename is made durable first, so that the old name cannot reappear after power loss.
func (l *landing) takeSpare(no uint32) (string, error) {
	l.mu.Lock()
	defer l.mu.Unlock()

	if len(l.spares) == 0 {
		return l.path(no, newSuffix), nil
	}

	if l.renamed {
		if err := durable.SyncDir(l.fs, l.dir); err != nil {
			return "", err
		}
		l.renamed = false
	}

	name := l.spares[len(l.spares)-1]
	l.spares = l.spares[:len(l.spares)-1]
	return name, nil
}

// beginFile writes the segment header and renames the file into place. It returns the size of the
// file.
func (l *landing) beginFile(f vfs.File, temp string, h segmentHead) (int64, error) {
	if _, err := f.WriteAt(h.append(nil), 0); err != nil {
		return 0, err
	}
	if err := f.SyncData(); err != nil {
		return 0, err
	}

	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	if err := l.fs.Rename(temp, l.path(h.no, segmentSuffix)); err != nil {
		return 0, err
	}
	if err := durable.SyncDir(l.fs, l.dir); err != nil {
		return 0, errors.Join(err, durable.Remove(l.fs, l.path(h.no, segmentSuffix)))
	}
	return info.Size(), nil
}

// close writes the queued deletions and closes the files. No append may be in progress.
func (l *landing) close() error {
	l.mu.Lock()
	if l.closed {
		l.mu.Unlock()
		return nil
	}

	l.closed = true
	tombs := l.tombs
	l.tombs = nil
	busy := l.running
	l.mu.Unlock()

	var errs []error
	if len(tombs) > 0 && !busy && l.active != nil {
		_, err := l.write(nil, tombs, len(tombs)*recordHeadBytes)
		errs = append(errs, err)
	}

	l.mu.Lock()
	defer l.mu.Unlock()

	for _, s := range l.segments {
		errs = append(errs, s.f.Close())
	}

	return errors.Join(errs...)
}
