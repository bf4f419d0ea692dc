package compression

import (
	"sync"
	"time"
)

const (
	SegmentBytes   = 128 << 20 // of a point, that are stored in one way at most
	probeEvery     = 8         // one stretch in so many tries the way that has been slower
	lightPenalty   = 1.5       // what storing loosely takes counts so often: it is expanded again, for standby disks
	backlogDivisor = 8         // part of the disk's free space that what is bare may take
)

// Policy chooses how points are stored in a hurry: loosely compressed, or bare, which spares a node that is short of processors the
// second packing and costs one with a slow disk twice the writes. It takes whichever has been faster of late. Safe for concurrent use.
type Policy struct {
	mu         sync.Mutex
	last       time.Time // when frames were stored in a hurry
	light, raw cost
	segments   int
	pending    int64 // bytes that compress and were stored bare, since all was last compressed again
}

// cost is what storing in one way has taken of late.
type cost struct{ seconds, bytes float64 }

func (e *cost) add(s Segment) {
	const kept = 0.75
	e.seconds, e.bytes = e.seconds*kept+s.Took.Seconds(), e.bytes*kept+float64(s.Bytes)
}

// perByte is 0 for a way that was not tried, which therefore is.
func (e *cost) perByte() float64 { return e.seconds / max(e.bytes, 1) }

// Segment is a part of a point that is stored in one way.
type Segment struct {
	Raw     bool
	Bytes   int64 // of content; 0: it has not begun
	Backlog int64 // bytes of its frames that are to be compressed again
	Took    time.Duration
}

// Begin chooses the way of the next stretch, on a disk with so many free bytes.
func (h *Policy) Begin(free int64) Segment {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.pending+SegmentBytes > free/backlogDivisor {
		return Segment{}
	}
	bare := h.raw.perByte() <= lightPenalty*h.light.perByte()
	if h.segments++; h.segments%probeEvery == 0 {
		bare = !bare
	}
	return Segment{Raw: bare}
}

// End learns from s.
func (h *Policy) End(s Segment) {
	if s.Bytes == 0 {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if s.Raw {
		h.raw.add(s)
		h.pending += s.Backlog
	} else {
		h.light.add(s)
	}
}

// NoteActivity says that frames are stored in a hurry.
func (h *Policy) NoteActivity(now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.last = now
}

// IdleFor returns how long there has been no hurry.
func (h *Policy) IdleFor() time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	return time.Since(h.last)
}

// ClearBacklog notes that all has been compressed again.
func (h *Policy) ClearBacklog() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.pending = 0
}

// Backlog returns the number of compressible bytes that were stored uncompressed and wait to be compressed.
func (h *Policy) Backlog() int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.pending
}
