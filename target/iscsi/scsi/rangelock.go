package scsi

import (
	"slices"
	"sync"
)

// span is a byte range [off, end) that a command has locked. An exclusive span conflicts with any
// overlapping span. The shared spans of ordinary writes may overlap each other.
type span struct {
	off, end  int64
	exclusive bool
	ready     chan struct{} // created when the span has to wait; closed when it should check again
}

func (s *span) conflicts(o *span) bool {
	return (s.exclusive || o.exclusive) && o.off < s.end && s.off < o.end
}

// rangeLock serializes atomic commands (COMPARE AND WRITE, ORWRITE) with all other commands that
// modify the same range. Conflicting spans are granted in arrival order.
type rangeLock struct {
	mu    sync.Mutex
	spans []*span // held and waiting, in order of arrival
}

// lock blocks until it has locked [off, off+n). The caller provides s, which must remain valid
// until unlock.
func (l *rangeLock) lock(s *span, off, n int64, exclusive bool) {
	*s = span{off: off, end: off + n, exclusive: exclusive}
	l.mu.Lock()
	defer l.mu.Unlock()
	blocked := slices.ContainsFunc(l.spans, s.conflicts)
	l.spans = append(l.spans, s)
	if blocked {
		l.waitLocked(s)
	}
}

// lockWrites blocks until it has locked the ranges of all ops. It queues them in one step to avoid
// deadlock: an atomic command queued between two of them could wait for the first while the second
// waits for the atomic command.
func (l *rangeLock) lockWrites(ops []*Op) {
	l.mu.Lock()
	defer l.mu.Unlock()
	blocked, earlier := false, l.spans
	for _, op := range ops {
		op.span = span{off: op.off, end: op.off + op.n}
		blocked = blocked || slices.ContainsFunc(earlier, op.span.conflicts)
		l.spans = append(l.spans, &op.span)
	}
	for i := 0; blocked && i < len(ops); i++ {
		l.waitLocked(&ops[i].span)
	}
}

// waitLocked blocks until no span ahead of s in the queue conflicts with s.
func (l *rangeLock) waitLocked(s *span) {
	for slices.ContainsFunc(l.spans[:slices.Index(l.spans, s)], s.conflicts) {
		ready := make(chan struct{})
		s.ready = ready
		l.mu.Unlock()
		<-ready
		l.mu.Lock()
	}
}

// unlock releases s and wakes the spans that it may have blocked.
func (l *rangeLock) unlock(s *span) {
	l.mu.Lock()
	defer l.mu.Unlock()
	at := slices.Index(l.spans, s)
	for _, later := range l.spans[at+1:] {
		if later.ready != nil && later.conflicts(s) {
			close(later.ready)
			later.ready = nil
		}
	}
	l.spans = slices.Delete(l.spans, at, at+1)
}
