package readahead

import (
	"slices"
	"sort"
	"time"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/ranges"
)

// A Reader predicts in two ways. It reads ahead of each stream of ascending reads. For hosts, it
// also reads around a miss that is close to an earlier read, because a file system keeps the files
// of a directory together, but programs open them in another order.
//
// Every byte that is read earns the credit to fetch two and a half. With the headers, even a reader
// that defeats every prediction therefore costs less than three times its bytes.

// Distances, in blocks.
const (
	mebibyte = 1 << 20 / leaf.BlockSize

	streamSlack = mebibyte     // by which a read may miss the position of its stream
	streamMin   = mebibyte     // a shorter stream may be chance
	streamLong  = 4 * mebibyte // a longer stream is a copy, which reads nothing twice

	nearby       = 8 * mebibyte
	aroundAfter  = mebibyte
	aroundBefore = mebibyte / 2
)

const (
	streamsMax = 8

	// Callers read through a hole of up to shortHoleBytes, instead of skipping it.
	shortHoleBytes = 64 << 10
)

// read is one read of a Reader's caller.
type read struct {
	first, end int64 // blocks
	bytes      int64
	missed     bool // some blocks were neither cached nor in flight
}

// stream is a series of reads that ascend through the volume. Its numbers count blocks.
type stream struct {
	next     int64 // the end of the furthest read
	frontier int64 // the end of the read-ahead; at least next
	length   int64 // of all reads
	window   *Window
}

// NoteHoles takes a list of the volume's extents that the caller is about to copy. The Reader then
// reads ahead across the holes, instead of in them.
func (r *Reader) NoteHoles(extents []target.Extent) {
	var holes ranges.Set
	for _, x := range extents {
		if x.Kind != target.Data {
			holes.Add(x.Off, x.Len)
		}
	}

	var long ranges.Set
	for _, hole := range holes {
		if first := blocksIn(hole.Off); hole.Len > shortHoleBytes {
			long.Add(first, hole.End()/leaf.BlockSize-first)
		}
	}

	// A stream that has finished the previous list stands in front of that list's last hole.
	r.pool.mu.Lock()
	defer r.pool.mu.Unlock()
	r.holes = ranges.Union(r.holes[max(0, len(r.holes)-1):], long)
	r.listed = true
}

// skipHoleLocked returns the end of the hole that contains a block, or else the block.
func (r *Reader) skipHoleLocked(block int64) int64 {
	i := sort.Search(len(r.holes), func(i int) bool { return r.holes[i].End() > block })
	if i < len(r.holes) && r.holes[i].Off <= block {
		return r.holes[i].End()
	}
	return block
}

// predictLocked records a read, whose blocks are in holders, and starts to fetch what may follow it.
func (r *Reader) predictLocked(x read, holders []*fetch) {
	r.credit = min(r.credit+x.bytes*5/2, windowBytesMax)
	isNear := slices.ContainsFunc(r.streams, func(s *stream) bool { return max(s.next-x.end, x.first-s.next) <= nearby })
	s, continued := r.followLocked(x)

	for _, f := range slices.Compact(slices.Clone(holders)) {
		f.usedAt = time.Now()
		switch {
		case s.length <= streamLong:
			r.pool.mu.fetches.MoveToFront(f.entry)
		case f.blocks[len(f.blocks)-1] < x.end: // a copy must not displace the rest of the cache
			r.pool.mu.fetches.MoveToBack(f.entry)
		}
	}

	if continued && (s.length >= streamMin || r.listed) {
		r.extendLocked(s)
	}
	if r.forHosts && x.missed && isNear {
		r.readAroundLocked(x)
	}
}

// followLocked adds a read to the stream that it continues, or to a new one.
func (r *Reader) followLocked(x read) (s *stream, continued bool) {
	i := slices.IndexFunc(r.streams, func(s *stream) bool {
		return x.first >= s.next-streamSlack && x.first <= r.skipHoleLocked(s.frontier)+streamSlack
	})
	if i >= 0 {
		s = r.streams[i]
		r.streams = slices.Delete(r.streams, i, i+1)
	} else {
		s = &stream{window: r.pool.NewWindow(r.source.Received)}
		r.streams = r.streams[:min(len(r.streams), streamsMax-1)]
	}
	r.streams = slices.Insert(r.streams, 0, s)

	s.length += x.end - x.first
	s.next = max(s.next, x.end)
	s.frontier = max(s.frontier, s.next)
	return s, i >= 0
}

// extendLocked fills the window of a stream.
func (r *Reader) extendLocked(s *stream) {
	// The read-ahead beyond the end of a file delays the file's last part, so it must stay small in
	// proportion. A caller that has listed the extents reads all of them.
	distance := s.length * 3 / 2
	if !r.listed {
		distance = min(distance, max(streamLong, s.length/4))
	}

	requestBytes := s.window.requestBytesLocked()
	distance = min(distance, s.window.limitLocked(requestBytes)/leaf.BlockSize)
	request := max(1, min(requestBytes/leaf.BlockSize, distance/requestsMin))

	span := s.frontier - s.next
	ahead := span - r.holes.Within(s.next, span).Len()
	for ; ahead+request <= distance && request*leaf.BlockSize <= r.credit; ahead += request {
		blocks, end := r.absentLocked(s.frontier, request)
		if len(blocks) > 0 && !r.readAheadLocked(blocks, s.window) {
			return
		}
		s.frontier = end
	}
}

// absentLocked passes over the next count blocks that are outside holes. It returns those that are
// neither cached nor in flight, and the block at which it has stopped.
func (r *Reader) absentLocked(block, count int64) (absent []int64, end int64) {
	for range count {
		block = r.skipHoleLocked(block)
		if block >= r.blocks {
			break
		}
		if r.index[block] == nil {
			absent = append(absent, block)
		}
		block++
	}
	return absent, block
}

// readAroundLocked fetches the nearest blocks on both sides of a read. If the credit does not cover
// both, the blocks after the read get two thirds of it.
func (r *Reader) readAroundLocked(x read) {
	start := max(0, x.first-aroundBefore)
	before, _ := r.absentLocked(start, x.first-start)
	after, _ := r.absentLocked(x.end, aroundAfter)

	affordable := int(max(0, r.credit) / leaf.BlockSize)
	after = after[:min(len(after), affordable-min(len(before), affordable/3))]
	before = before[max(0, len(before)-(affordable-len(after))):]

	r.readAheadLocked(after, nil)
	r.readAheadLocked(before, nil)
}
