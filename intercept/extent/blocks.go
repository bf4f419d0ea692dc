package extent

// Blocks collects ranges in any order of which only the location is known, for a Sealed without records. The zero Blocks is
// empty.
type Blocks struct {
	active *Active
	run    Entry // the last ranges, as long as each continues the one before: they become one entry
}

// Add says that [off, off+n) is part of it.
func (b *Blocks) Add(off, n int64, tag uint8) {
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

// Sealed returns what was added; entries have position 0.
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
