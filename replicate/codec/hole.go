package codec

import "github.com/weirstor/weir/classify"

// hole is a stretch of one volume that is zeroes before and after the epoch.
type hole struct {
	change   int // index of changes
	off, end int64
}

// holeMin is how long a range must be that a hole is looked for in: to read a short one costs less than the question.
const holeMin = 64 << 10

// holeAt returns where the hole at off ends, off if there is none: leaf blocks that contain nothing on either side, of those before end. One
// step for all of it: a host that discards a whole disk writes to next to nothing.
func (j *job) holeAt(i int, off, end int64) int64 {
	if h := &j.hole; h.change == i && h.off <= off && off < h.end {
		return min(h.end, end)
	}
	if end-off < holeMin {
		return off
	}
	c := &j.changes[i]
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
	j.gone = j.seen
}
