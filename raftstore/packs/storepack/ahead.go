package storepack

import (
	"slices"
	"sync"

	"github.com/weirstor/weir/replicate/pack"
)

// Bounds of reading ahead. What is read ahead is at most aheadStreams times two fetches.
const (
	aheadMin     = 256 << 10 // bytes of the first fetch of a stream; each further one is twice as long
	aheadMax     = 2 << 20
	aheadGap     = 128 << 10 // that may be left out between two frames of a stream: what is dead in between
	aheadAfter   = 2         // frames in a row make a stream
	aheadStreams = 4
)

// ahead notices that frames of objects are read one after the other, and then fetches longer ranges, the next while one is used. What it
// has is kept apart from the caches, which a long read would empty.
type ahead struct {
	remote Remote

	mu      sync.Mutex
	streams []*stream // the one used last in front
	wg      sync.WaitGroup
}

// stream is a location in an object that somebody reads on from.
type stream struct {
	no   uint32
	next uint32 // where the last frame that was read has ended
	run  int    // frames in a row, so far
	size uint32 // of the next fetch
	have []*span
}

// span is a range that was fetched, or is being fetched.
type span struct {
	off, end uint32
	done     chan struct{}
	b        []byte // once done; nil: it could not be fetched
}

// get returns the bytes of a frame if they were read ahead, or now are; nil: the frame is to be fetched by itself.
func (a *ahead) get(ref Ref) []byte {
	a.mu.Lock()
	s := a.streamLocked(ref)
	if s == nil {
		a.mu.Unlock()
		return nil
	}
	a.extendLocked(s, ref)
	spans := slices.Clone(s.have)
	a.mu.Unlock()
	out := make([]byte, 0, ref.Len)
	for at := ref.At; at < ref.At+ref.Len; {
		i := slices.IndexFunc(spans, func(p *span) bool { return p.off <= at && at < p.end })
		if i < 0 {
			return nil
		}
		p := spans[i]
		<-p.done
		if p.b == nil {
			a.drop(s)
			return nil
		}
		end := min(ref.At+ref.Len, p.end)
		out = append(out, p.b[at-p.off:end-p.off]...)
		at = end
	}
	return out
}

// streamLocked notes that a frame is read, and returns its stream; nil while it is the first, or one of few in a row.
func (a *ahead) streamLocked(ref Ref) *stream {
	i := slices.IndexFunc(a.streams, func(s *stream) bool { return s.no == ref.Pack && s.fits(ref) })
	if i < 0 {
		s := &stream{no: ref.Pack, next: ref.At + ref.Len, run: 1, size: aheadMin}
		if ref.At == pack.HeaderBytes && slices.ContainsFunc(a.streams, func(o *stream) bool { return o.run > aheadAfter }) {
			s.run, s.size = aheadAfter+1, aheadMax // whoever reads on comes from another object
		}
		a.streams = append([]*stream{s}, a.streams[:min(len(a.streams), aheadStreams-1)]...)
		if s.run > aheadAfter {
			return s
		}
		return nil
	}
	s := a.streams[i]
	a.streams = append([]*stream{s}, slices.Delete(a.streams, i, i+1)...)
	s.run++
	s.next = max(s.next, ref.At+ref.Len)
	if s.run <= aheadAfter {
		return nil
	}
	return s
}

// fits reports whether a frame is one that the stream has, or goes on with.
func (s *stream) fits(ref Ref) bool {
	if len(s.have) > 0 && ref.At >= s.have[0].off && ref.At < s.have[len(s.have)-1].end {
		return true
	}
	return ref.At >= s.next && ref.At-s.next <= aheadGap
}

// extendLocked forgets what lies after the frame, and has fetched what is ahead of it.
func (a *ahead) extendLocked(s *stream, ref Ref) {
	for len(s.have) > 2 && s.have[0].end <= ref.At {
		s.have = s.have[1:]
	}
	limit := a.remote.End(s.no)
	from := ref.At
	if n := len(s.have); n > 0 {
		from = s.have[n-1].end
	}
	for len(s.have) == 0 || from < limit && from < ref.At+ref.Len+s.size/2 {
		end := min(from+max(s.size, ref.Len), limit)
		if end <= from {
			return
		}
		s.have = append(s.have, a.fetchLocked(s.no, from, end))
		s.size, from = min(2*s.size, aheadMax), end
	}
}

func (a *ahead) fetchLocked(no, off, end uint32) *span {
	p := &span{off: off, end: end, done: make(chan struct{})}
	a.wg.Go(func() {
		defer close(p.done)
		if b, err := a.remote.Fetch(no, off, end-off); err == nil {
			p.b = b
		}
	})
	return p
}

// drop forgets a stream that could not be fetched: whoever reads gets the error of the frame itself.
func (a *ahead) drop(s *stream) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.streams = slices.DeleteFunc(a.streams, func(o *stream) bool { return o == s })
}

// forget drops what was read ahead of an object that is gone, or damaged.
func (a *ahead) forget(no uint32) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.streams = slices.DeleteFunc(a.streams, func(s *stream) bool { return s.no == no })
}

// close waits for what is being fetched.
func (a *ahead) close() { a.wg.Wait() }
