package codec

import "github.com/weirstor/weir/intercept/vfs"

// scout goes through the chunks of a frame ahead of the decoder, to tell which old content they need. It checks nothing: at the first thing that makes
// no sense it stops, and the decoder will say why.
type scout struct {
	frame  frameReader // a copy of the decoder's at the beginning
	head   int64       // of the segment at hand; -1 before the first
	tokens uint64      // that are left of it
	end    int64       // of the last chunk
	lead   int         // chunks by which it is ahead of the decoder, which counts it down
}

// advance gives the scout a lead of two batches of reads, unless it has one still.
func (s *scout) advance(needs func(volume uint64, off, n int64)) {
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

// chunk passes the next chunk, and returns where it begins and whether it copies from there.
func (s *scout) chunk() (off int64, self, ok bool) {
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
		_, _ = s.frame.next() // span has read it
	}
	off = s.end + int64(gap)
	s.tokens, s.end = s.tokens-used, off+length
	return off, self, true
}

// segment begins the next segment, if there is one.
func (s *scout) segment() bool {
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
