package extent

import "iter"

// Sealed is an immutable extent map. The zero value is empty. It is safe for concurrent use.
type Sealed struct {
	list []Entry // sorted, not overlapping
}

// Len is the number of entries.
func (m *Sealed) Len() int { return len(m.list) }

// Append implements Map.
func (m *Sealed) Append(dst []Entry, off, end int64) []Entry {
	if off >= end {
		return dst
	}
	for _, e := range m.list[searchEnd(m.list, off):] {
		if e.Off >= end {
			break
		}
		dst = append(dst, e.Clip(off, end))
	}
	return dst
}

// First implements Map.
func (m *Sealed) First(off, end int64) (Entry, bool) {
	i := searchEnd(m.list, off)
	if off >= end || i == len(m.list) || m.list[i].Off >= end {
		return Entry{}, false
	}
	return m.list[i].Clip(off, end), true
}

// All yields the entries in order.
func (m *Sealed) All() iter.Seq[Entry] {
	return func(yield func(Entry) bool) {
		for _, e := range m.list {
			if !yield(e) {
				return
			}
		}
	}
}

// Next returns the first mapped offset at or after off. It returns false if there is none.
func (m *Sealed) Next(off int64) (int64, bool) {
	i := searchEnd(m.list, off)
	if i == len(m.list) {
		return 0, false
	}
	return max(off, m.list[i].Off), true
}

// ZeroUntil returns the end of the entry that contains off. It returns false unless that entry
// exists and reads as zeroes.
func (m *Sealed) ZeroUntil(off int64) (int64, bool) {
	i := searchEnd(m.list, off)
	if i == len(m.list) || m.list[i].Off > off || !m.list[i].Zero() {
		return 0, false
	}
	return m.list[i].End(), true
}

// Overlaps reports whether any entry overlaps [off, end).
func (m *Sealed) Overlaps(off, end int64) bool {
	i := searchEnd(m.list, off)
	return off < end && i < len(m.list) && m.list[i].Off < end
}

// Merge returns the result of laying newer over older. Every entry of newer must be newer than
// every entry of older.
func Merge(newer, older *Sealed) *Sealed {
	switch {
	case newer.Len() == 0:
		return older
	case older.Len() == 0:
		return newer
	}
	n := 0
	merge(newer.list, older.list, func(Entry) { n++ })
	m := &Sealed{list: make([]Entry, 0, n)}
	merge(newer.list, older.list, func(e Entry) { m.list = append(m.list, e) })
	return m
}

// merge emits, in offset order, the entries of newer and the parts of older that newer does not
// cover.
func merge(newer, older []Entry, emit func(Entry)) {
	at := int64(0) // everything before this offset has been emitted
	j := 0
	for _, e := range newer {
		for j < len(older) && older[j].Off < e.Off {
			if o := older[j]; o.End() > at && at < e.Off {
				emit(o.Clip(at, e.Off))
			}
			if older[j].End() > e.Off {
				break // the rest of older[j] lies after the start of e
			}
			j++
		}

		emit(e)
		at = e.End()
		for j < len(older) && older[j].End() <= at {
			j++
		}
	}

	for ; j < len(older); j++ {
		if o := older[j]; o.End() > at {
			emit(o.Clip(at, o.End()))
		}
	}
}
