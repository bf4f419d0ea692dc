package codec

import "github.com/weirstor/weir/intercept/vfs"

// prefetcher walks the chunks of a frame ahead of the decoder, to prefetch the old content that
// they need. It does not report errors: it stops at the first invalid input, which the decoder
// reports when it gets there.
type prefetcher struct {
	frame  frameReader // a copy of the decoder's reader at the start of the frame
	head   int64       // volume and pass of the current segment; -1 before the first
	tokens uint64      // tokens left in the current segment
	end    int64       // end offset of the last chunk
	lead   int         // number of chunks ahead of the decoder, which decrements it
}

// advance moves the prefetcher two prefetch batches ahead of the decoder, unless it is still one
// batch ahead. It calls needs for each range of old content to prefetch.
func (s *prefetcher) advance(needs func(volume uint64, off, n int64)) {
	if s.lead >= vfs.PrefetchCount {
		return
	}

	for s.lead < 2*vfs.PrefetchCount {
		off, self, ok := s.chunk()
		if !ok {
			s.frame.segments, s.tokens = 0, 0
			return
		}
		if s.lead++; s.lead > 0 && (self || (off|s.end)%blockSize != 0) {
			needs(uint64(s.head>>1), blockFloor(off), blockCeil(s.end)-blockFloor(off))
		}
	}
}

// chunk skips the next chunk, and returns its offset and whether it copies from the same address.
func (s *prefetcher) chunk() (off int64, self, ok bool) {
	for s.tokens == 0 {
		if !s.segment() {
			return 0, false, false
		}
	}

	length, self, used, err := s.frame.span(s.tokens)
	gap, gapErr := s.frame.uvarint(colGaps)
	if err != nil || gapErr != nil || gap > MaxOffset || s.end > MaxOffset {
		return 0, false, false
	}

	for range used {
		_, _ = s.frame.next() // span has already validated the token
	}

	off = s.end + int64(gap)
	s.tokens, s.end = s.tokens-used, off+length
	return off, self, true
}

// segment begins the next segment, if there is one.
func (s *prefetcher) segment() bool {
	if s.frame.segments == 0 {
		return false
	}
	s.frame.segments--
	head, tokens, _, err := s.frame.segment()
	if int64(head) != s.head {
		s.end = 0
	}
	s.head, s.tokens = int64(head), tokens
	return err == nil
}
