package layout

import (
	"cmp"
	"slices"

	"github.com/weirstor/weir/classify/fs"
)

// segment maps the n bytes at offset in of an inner device to offset out of the volume.
type segment struct{ in, n, out int64 }

// layer is a device, such as a partition or a logical volume, that is stored in segments of the
// volume. The segments are sorted by inner offset and do not overlap. Gaps between them read as
// zeroes.
type layer struct {
	r    fs.View // the volume
	segs []segment
	// doubt explains why the partition table does not confirm this device's layout. Inner layers
	// inherit it.
	doubt string
	// alias and id are the device's paths below /dev/disk by its name and by its UUID, such as
	// "by-partlabel/home", or "".
	alias, id string
	// partitioned is set once a partition table has been found on the device.
	partitioned bool
}

// whole returns a layer that consists of the n bytes at offset off of the volume.
func whole(r fs.View, off, n int64) *layer { return &layer{r: r, segs: []segment{{0, n, off}}} }

// within returns the device that consists of the given segments of l. It keeps at most maxSegments
// pieces.
func (l *layer) within(segs []segment) *layer {
	in := &layer{r: l.r, doubt: l.doubt}
	slices.SortFunc(segs, func(a, b segment) int { return cmp.Compare(a.in, b.in) })

	end := int64(0)
	for _, s := range segs {
		if s.in < end || s.n <= 0 {
			continue
		}
		end = s.in + s.n
		l.each(s.out, s.n, func(at, off, n int64) bool {
			in.segs = append(in.segs, segment{s.in + at - s.out, n, off})
			return len(in.segs) < maxSegments
		})
		if len(in.segs) == maxSegments {
			break
		}
	}

	return in
}

func (l *layer) size() int64 {
	if len(l.segs) == 0 {
		return 0
	}
	last := l.segs[len(l.segs)-1]
	return last.in + last.n
}

// covers reports whether each of size bytes is in exactly one segment.
func (l *layer) covers(size int64) bool {
	var end int64
	for _, s := range l.segs {
		if s.in != end {
			return false
		}
		end += s.n
	}
	return end == size
}

// each maps the n bytes at inner offset off to the volume. It calls f with the inner offset, volume
// offset and length of each piece, until f returns false.
func (l *layer) each(off, n int64, f func(in, out, n int64) bool) {
	i, _ := slices.BinarySearchFunc(l.segs, off, func(s segment, off int64) int {
		if s.in+s.n <= off {
			return -1
		}
		return 1
	})

	for ; i < len(l.segs) && l.segs[i].in < off+n; i++ {
		s := l.segs[i]
		from, to := max(off, s.in), min(off+n, s.in+s.n)
		if to > from && !f(from, s.out+from-s.in, to-from) {
			return
		}
	}
}

// ReadAt implements fs.View.
func (l *layer) ReadAt(p []byte, off int64) error {
	var err error
	covered := int64(0)
	l.each(off, int64(len(p)), func(in, out, n int64) bool {
		clear(p[covered : in-off])
		err = l.r.ReadAt(p[in-off:in-off+n], out)
		covered = in - off + n
		return err == nil
	})
	clear(p[covered:])
	return err
}
