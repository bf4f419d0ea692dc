package extent

import "github.com/weirstor/weir/intercept/wal"

// Entry maps the range [Off, Off+Len) of a volume to bytes [Delta, Delta+Len) of the payload of the
// record at Pos, or to zeroes. An Entry is 32 bytes and contains no pointers.
type Entry struct {
	Off     int64   // bytes
	Pos     wal.Pos // position of the record; higher is newer
	Len     uint32  // bytes; above 0
	Delta   uint32  // bytes; 0 for zeroes
	Payload uint32  // length of the record's whole payload; 0 if the range reads as zeroes
	Tag     uint32  // a classify.Tag
}

// LenMax is the maximum length of an entry in bytes. A longer range is split into several entries.
const LenMax = 1 << 30

// End is the offset after the entry.
func (e Entry) End() int64 { return e.Off + int64(e.Len) }

// Zero reports whether the range reads as zeroes.
func (e Entry) Zero() bool { return e.Payload == 0 }

// Clip returns the part of e within [from, to). The range must overlap e.
func (e Entry) Clip(from, to int64) Entry {
	from, to = max(from, e.Off), min(to, e.End())
	if !e.Zero() {
		e.Delta += uint32(from - e.Off)
	}
	e.Off, e.Len = from, uint32(to-from)
	return e
}

// overlay merges e with old, the sorted entries that overlap e, and appends the result to dst. The
// newer entry wins each overlap.
func overlay(dst []Entry, e Entry, old []Entry) []Entry {
	at, end := e.Off, e.End()
	var tail Entry
	for _, o := range old {
		if o.Pos > e.Pos {
			if at < o.Off {
				dst = append(dst, e.Clip(at, o.Off))
			}
			dst = append(dst, o)
			at = o.End()
			continue
		}

		if o.Off < e.Off {
			dst = append(dst, o.Clip(o.Off, e.Off))
		}
		if o.End() > end {
			tail = o.Clip(end, o.End())
		}
	}

	if at < end {
		dst = append(dst, e.Clip(at, end))
	}
	if tail.Len > 0 {
		dst = append(dst, tail)
	}
	return dst
}

// combine merges the sorted lists x and y and appends the result to dst. The newer entry wins each
// overlap. It modifies x.
func combine(dst, x, y []Entry) []Entry {
	for _, e := range y {
		for len(x) > 0 && x[0].End() <= e.Off {
			dst, x = append(dst, x[0]), x[1:]
		}

		n := 0
		for n < len(x) && x[n].Off < e.End() {
			n++
		}

		dst = overlay(dst, e, x[:n])
		if last := dst[len(dst)-1]; last.End() > e.End() { // the next entry of y may overlap last
			n--
			x[n], dst = last, dst[:len(dst)-1]
		}

		x = x[n:]
	}

	return append(dst, x...)
}

// Map is the lookup interface of Active and Sealed.
type Map interface {
	// Append appends to dst the entries that overlap [off, end), in order, clipped to it.
	Append(dst []Entry, off, end int64) []Entry
	// First returns the first entry that overlaps [off, end), clipped to it; false when there is
	// none.
	First(off, end int64) (Entry, bool)
}

var (
	_ Map = (*Active)(nil)
	_ Map = (*Sealed)(nil)
)
