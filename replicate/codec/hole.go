package codec

import "github.com/weirstor/weir/classify"

// hole is a range of one volume that is zero both before and after the epoch.
type hole struct {
	change   int // index of changes
	off, end int64
}

// holeMin is the minimum length of a range in which to look for a hole. Reading a shorter range is
// cheaper than asking.
const holeMin = 64 << 10

// holeAt returns the end of the hole that starts at off, or off if there is none. The hole consists
// of the leaf blocks before end that have no data in either the old or the new content. It is found
// in one step, because a discard of a whole disk covers a huge range that holds almost no data.
func (j *job) holeAt(i int, off, end int64) int64 {
	if h := &j.hole; h.change == i && h.off <= off && off < h.end {
		return min(h.end, end)
	}

	c := &j.changes[i]
	if end-off < holeMin || c.Whole {
		return off
	}

	stop := min(end, c.Size)
	to := dataFrom(c.Old, off, stop)
	if to > off {
		to = dataFrom(c.New, off, to)
	}

	if to < stop {
		to = blockFloor(to)
	} else {
		to = end
	}

	if to > off {
		j.hole = hole{i, off, to}
	}
	return to
}

// skip counts the blocks [off, end), which are part of a hole, as unchanged.
func (j *job) skip(i int, off, end int64) {
	c, s := &j.changes[i], &j.summary.Volumes[i]
	n := min(end, c.Size) - off
	s.Counts[classify.ZeroBlock].HostBytes += uint64(n)
	s.Encodings[classify.ZeroBlock][EncodedNotice].Bytes += uint64(n)
	j.notices[i].add(off, off+n, (end-off)/blockSize)
	j.seen += end - off
	j.doneBytes = j.seen
}
