package intercept

import "github.com/weirstor/weir/target"

const (
	passingLeast    = 32 << 20  // bytes of large writes in a layer
	passingRunLeast = 256 << 10 // bytes
)

// passing is what a burst of large writes has put where a base had nothing. It leaves the page cache once it is on the disk: filling a volume
// would push out all that hosts read, and new pages cost several times the processor time of used ones. What is overwritten stays, since
// it may be overwritten again and is compared then. It belongs to the baseWriter.
type passing struct {
	on   bool           // for the layer at hand
	runs []target.Range // joined, since Linux keeps a large page that a range has only a part of
}

// note takes whole blocks of b that are about to be written.
func (p *passing) note(b *base, off, end int64) {
	if !p.on || end-off < passingRunLeast {
		return
	}
	if data, err := b.dataFrom(off, end); err != nil || data < end {
		return // an error only keeps them cached
	}
	if n := len(p.runs); n > 0 && p.runs[n-1].End() == off {
		p.runs[n-1].Len += end - off
	} else {
		p.runs = append(p.runs, target.Range{Off: off, Len: end - off})
	}
}

// drop is for when b, of which all runs are, has been synced.
func (p *passing) drop(b *base) {
	for _, r := range p.runs {
		b.file.Drop(r.Off, r.Len)
	}
	p.runs = p.runs[:0]
}
