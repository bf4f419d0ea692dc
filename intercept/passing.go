package intercept

import (
	"github.com/klauspost/compress/s2"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target"
)

const (
	evictLayerBytesMin = 32 << 20  // bytes of large writes in a layer
	evictRunBytesMin   = 256 << 10 // bytes, and between two blocks that are tried
)

// cacheEvictor is incompressible content that a burst of large writes has put where a base had nothing. It leaves the page cache once it is on the
// disk: new pages cost several times the processor time of used ones. What is overwritten stays, since it may be overwritten again and is compared
// then. So does what compresses: packaging copies from it, and would wait for a disk that is busy writing. It belongs to the baseWriter.
type cacheEvictor struct {
	on   bool           // for the layer at hand
	runs []target.Range // joined, since Linux keeps a large page that a range has only a part of
}

// note takes whole blocks that are about to be written to b.
func (p *cacheEvictor) note(b *base, content []byte, off int64) {
	if !p.on || len(content) < evictRunBytesMin || compresses(content) {
		return
	}
	end := off + int64(len(content))
	if data, err := b.dataFrom(off, end); err != nil || data < end {
		return // an error only keeps them cached
	}
	if n := len(p.runs); n > 0 && p.runs[n-1].End() == off {
		p.runs[n-1].Len += end - off
	} else {
		p.runs = append(p.runs, target.Range{Off: off, Len: end - off})
	}
}

func compresses(blocks []byte) bool {
	for at := 0; at < len(blocks); at += evictRunBytesMin {
		if s2.EstimateBlockSize(blocks[at:at+leaf.BlockSize]) >= 0 {
			return true
		}
	}
	return false
}

// drop is for when b, of which all runs are, has been synced.
func (p *cacheEvictor) drop(b *base) {
	for _, r := range p.runs {
		b.file.Drop(r.Off, r.Len)
	}
	p.runs = p.runs[:0]
}
