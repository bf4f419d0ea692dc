package replica

import (
	"sync"
	"time"
)

const (
	stretchBytes = 128 << 20 // of a point, that are stored in one way at most
	otherEvery   = 8         // one stretch in so many tries the way that has been slower
	looseTimes   = 1.5       // what storing loosely takes counts so often: it is expanded again, for standby disks
	owedDivisor  = 8         // part of the disk's free space that what is bare may take
)

// haste chooses how points are stored in a hurry: loosely compressed, or bare, which spares a node that is short of processors the
// second packing and costs one with a slow disk twice the writes. It takes whichever has been faster of late. Safe for concurrent use.
type haste struct {
	mu         sync.Mutex
	last       time.Time // when frames were stored in a hurry
	light, raw effort
	segments   int
	pending    int64 // bytes that compress and were stored bare, since all was last compressed again
}

// effort is what storing in one way has taken of late.
type effort struct{ seconds, bytes float64 }

func (e *effort) add(s stretch) {
	const kept = 0.75
	e.seconds, e.bytes = e.seconds*kept+s.Took.Seconds(), e.bytes*kept+float64(s.Bytes)
}

// perByte is 0 for a way that was not tried, which therefore is.
func (e *effort) perByte() float64 { return e.seconds / max(e.bytes, 1) }

// stretch is a part of a point that is stored in one way.
type stretch struct {
	Raw     bool
	Bytes   int64 // of content; 0: it has not begun
	Backlog int64 // bytes of its frames that are to be compressed again
	Took    time.Duration
}

// Begin chooses the way of the next stretch, on a disk with so many free bytes.
func (h *haste) Begin(free int64) stretch {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.pending+stretchBytes > free/owedDivisor {
		return stretch{}
	}
	bare := h.raw.perByte() <= looseTimes*h.light.perByte()
	if h.segments++; h.segments%otherEvery == 0 {
		bare = !bare
	}
	return stretch{Raw: bare}
}

// End learns from s.
func (h *haste) End(s stretch) {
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
func (h *haste) NoteActivity(now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.last = now
}

// IdleFor returns how long there has been no hurry.
func (h *haste) IdleFor() time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	return time.Since(h.last)
}

// ClearBacklog notes that all has been compressed again.
func (h *haste) ClearBacklog() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.pending = 0
}

// Backlog returns the number of compressible bytes that were stored uncompressed and wait to be compressed.
func (h *haste) Backlog() int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.pending
}
