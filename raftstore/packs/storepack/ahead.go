package storepack

import (
	"slices"
	"sync"

	"github.com/weirstor/weir/replicate/pack"
)

// Limits of read-ahead. About two fetches are buffered for each of at most aheadStreams streams.
const (
	aheadMin     = 256 << 10 // size of a stream's first fetch; each further fetch is twice as large
	aheadMax     = 2 << 20
	aheadGap     = 128 << 10 // largest gap between two frames of a stream, to skip dead data
	aheadAfter   = 2         // read-ahead starts after this many sequential frames
	aheadStreams = 4
)

// ahead implements read-ahead for objects in the bucket. When it detects sequential reads of
// frames, it fetches longer ranges, the next one while the current one is in use. The data bypasses
// the caches, which a long read would flush.
type ahead struct {
	remote Remote

	mu      sync.Mutex
	streams []*stream // most recently used first
	wg      sync.WaitGroup
}

// stream tracks one sequential reader of an object.
type stream struct {
	no   uint32
	next uint32 // end of the last frame read
	run  int    // number of sequential frames so far
	size uint32 // size of the next fetch
	have []*span
}

// span is a range that was fetched, or is being fetched.
type span struct {
	off, end uint32
	done     chan struct{}
	b        []byte // valid once done is closed; nil if the fetch failed
}

// get returns the bytes of a frame from read-ahead, waiting for the fetch if necessary. If it
// returns nil, the caller must fetch the frame itself.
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

// streamLocked records a read of ref and returns its stream, or nil if there have been too few
// sequential reads.
func (a *ahead) streamLocked(ref Ref) *stream {
	i := slices.IndexFunc(a.streams, func(s *stream) bool { return s.no == ref.Pack && s.fits(ref) })
	if i < 0 {
		s := &stream{no: ref.Pack, next: ref.At + ref.Len, run: 1, size: aheadMin}
		if ref.At == pack.HeaderBytes && slices.ContainsFunc(a.streams, func(o *stream) bool { return o.run > aheadAfter }) {
			s.run, s.size = aheadAfter+1, aheadMax // a sequential reader continues from another object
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

// fits reports whether a frame is within the stream's buffered data or continues the stream.
func (s *stream) fits(ref Ref) bool {
	if len(s.have) > 0 && ref.At >= s.have[0].off && ref.At < s.have[len(s.have)-1].end {
		return true
	}
	return ref.At >= s.next && ref.At-s.next <= aheadGap
}

// extendLocked drops old spans that end before ref, and starts fetching the data ahead of it.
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

// drop removes a stream whose fetch failed. The reader then fetches the frame itself and gets the
// error from that.
func (a *ahead) drop(s *stream) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.streams = slices.DeleteFunc(a.streams, func(o *stream) bool { return o == s })
}

// forget drops the read-ahead data of a deleted or damaged object.
func (a *ahead) forget(no uint32) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.streams = slices.DeleteFunc(a.streams, func(s *stream) bool { return s.no == no })
}

// close waits for the fetches in progress.
func (a *ahead) close() { a.wg.Wait() }
