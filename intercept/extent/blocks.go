package extent

// Blocks builds a Sealed map from ranges that have no log records. Ranges can be added in any
// order. The zero value is empty.
type Blocks struct {
	active *Active
	run    Entry // the most recent contiguous ranges, coalesced into one entry
}

// Add adds the range [off, off+n) with the given tag.
func (b *Blocks) Add(off, n int64, tag uint32) {
	if b.active == nil {
		b.active = NewActive()
	}

	if off != b.run.End() || tag != b.run.Tag || int64(b.run.Len)+n > LenMax {
		b.endRun()
		b.run = Entry{Off: off, Tag: tag}
	}

	if n > LenMax {
		b.active.Insert(b.run, off, n)
		return
	}

	b.run.Len += uint32(n)
}

func (b *Blocks) endRun() {
	b.active.Insert(b.run, b.run.Off, int64(b.run.Len))
	b.run = Entry{}
}

// Sealed returns the added ranges. All entries have log position 0.
func (b *Blocks) Sealed() *Sealed {
	if b.active == nil {
		return new(Sealed)
	}
	b.endRun()
	return b.active.Seal()
}

// Bytes is the number of bytes that the entries cover.
func (m *Sealed) Bytes() int64 {
	var n int64
	for _, e := range m.list {
		n += int64(e.Len)
	}
	return n
}
