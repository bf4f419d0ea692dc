package readahead

import (
	"container/list"
	"maps"
	"sync"
	"time"
	"weak"
)

// keptFor is how long a fetch stays in the cache without being read.
const keptFor = time.Minute

// Pool is the memory for the requests in flight and for the cache. Requests displace cached content.
// A transfer or a read never waits for the memory of another one: if the Pool is full, it continues
// with one request at a time. A Pool is safe for concurrent use.
type Pool struct {
	capacity  int64 // bytes
	roundTrip func() time.Duration

	// mu also guards the Windows and Readers of the Pool.
	mu struct {
		sync.Mutex
		used    int64                 // bytes
		fetches list.List             // of *fetch; the last one is evicted first
		active  map[*Window]time.Time // when each Window was last used
		shared  map[[16]byte]weak.Pointer[Reader]
		expiry  *time.Timer // nil unless a call of expire is scheduled
		closed  bool
	}
}

// NewPool returns a Pool of the given bytes. roundTrip returns the line's current round trip.
func NewPool(capacity int64, roundTrip func() time.Duration) *Pool {
	p := &Pool{capacity: capacity, roundTrip: roundTrip}
	p.mu.active = make(map[*Window]time.Time)
	p.mu.shared = make(map[[16]byte]weak.Pointer[Reader])
	return p
}

// Close ends all read-ahead, and waits for it. Later reads fetch only what they need.
func (p *Pool) Close() error {
	p.mu.Lock()
	p.mu.closed = true
	if p.mu.expiry != nil {
		p.mu.expiry.Stop()
	}
	p.mu.Unlock()

	p.discard(func(*fetch) bool { return true })
	return nil
}

// discard drops the selected fetches. It cancels those that read ahead, and waits for them.
func (p *Pool) discard(selected func(*fetch) bool) {
	var canceled []*fetch
	p.mu.Lock()
	p.eachLocked(func(f *fetch) bool {
		switch {
		case !selected(f):
		case f.finished:
			p.dropLocked(f)
		case f.cancel != nil:
			f.cancel()
			canceled = append(canceled, f)
		}
		return true
	})
	p.mu.Unlock()

	for _, f := range canceled {
		<-f.done
	}
}

// eachLocked visits the fetches in the order of eviction, until visit returns false. visit may drop
// its fetch.
func (p *Pool) eachLocked(visit func(*fetch) bool) {
	for entry := p.mu.fetches.Back(); entry != nil; {
		f := entry.Value.(*fetch)
		entry = entry.Prev()
		if !visit(f) {
			return
		}
	}
}

// evictLocked drops cached content until n more bytes fit, and reports whether they do.
func (p *Pool) evictLocked(n int64) bool {
	fits := func() bool { return p.mu.used+n <= p.capacity }
	p.eachLocked(func(f *fetch) bool {
		if f.finished && !fits() {
			p.dropLocked(f)
		}
		return !fits()
	})
	return fits()
}

// addLocked enters a fetch that is about to begin.
func (p *Pool) addLocked(f *fetch) {
	for _, block := range f.blocks {
		f.reader.index[block] = f
	}
	f.entry = p.mu.fetches.PushFront(f)
	f.usedAt = time.Now()
	p.mu.used += f.size()

	if p.mu.expiry == nil && !p.mu.closed {
		p.mu.expiry = time.AfterFunc(keptFor, p.expire)
	}
}

// dropLocked forgets a fetch. The reads that already refer to it can still use its data.
func (p *Pool) dropLocked(f *fetch) {
	for _, block := range f.blocks {
		delete(f.reader.index, block)
	}
	p.mu.fetches.Remove(f.entry)
	p.mu.used -= f.size()
}

// expire frees the content that is no longer read.
func (p *Pool) expire() {
	p.discard(func(f *fetch) bool { return f.finished && time.Since(f.usedAt) >= keptFor })

	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.fetches.Len() == 0 || p.mu.closed {
		p.mu.expiry = nil
		return
	}
	p.mu.expiry.Reset(keptFor)
}

// shareLocked returns the bytes that w may use. The Windows that were used within the horizon divide
// three quarters of the Pool. The rest lets content that was read ahead stay until it is needed.
func (p *Pool) shareLocked(w *Window, horizon time.Duration) int64 {
	now := time.Now()
	p.mu.active[w] = now
	maps.DeleteFunc(p.mu.active, func(_ *Window, used time.Time) bool { return now.Sub(used) > horizon })
	return p.capacity / 4 * 3 / int64(len(p.mu.active))
}
