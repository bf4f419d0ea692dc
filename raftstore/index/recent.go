package index

import "sync"

// recentCount covers the lookups between the prefetch of a block and its read.
const recentCount = 160

// recentLookups is a ring of the latest results of Reader.Lookup. They stay valid, because a Reader
// sees a snapshot.
type recentLookups struct {
	count   int // results that were ever put
	keys    [recentCount]lookupKey
	written [recentCount]uint64
	slots   [recentCount]Slot
}

type lookupKey struct {
	slot, number uint64
	volume       uint32
}

var recentPool = sync.Pool{New: func() any { return new(recentLookups) }}

// KeepRecent makes the Reader answer a lookup from memory if it repeats a recent one.
func (r *Reader) KeepRecent() {
	if r.recent == nil {
		r.recent = recentPool.Get().(*recentLookups)
	}
}

func (l *recentLookups) get(key lookupKey, s *Slot) (written uint64, ok bool) {
	for i := range min(l.count, recentCount) {
		if l.keys[i] == key {
			*s = l.slots[i]
			return l.written[i], true
		}
	}
	return 0, false
}

func (l *recentLookups) put(key lookupKey, written uint64, s *Slot) {
	i := l.count % recentCount
	l.keys[i] = key
	l.written[i] = written
	l.slots[i] = *s
	l.count++
}

func (l *recentLookups) release() {
	l.count = 0
	recentPool.Put(l)
}
