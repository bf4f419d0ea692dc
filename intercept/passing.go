package intercept

import (
	"github.com/klauspost/compress/s2"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target"
)

const (
	evictLayerBytesMin = 32 << 20  // large writes that a layer needs for eviction to apply
	evictRunBytesMin   = 256 << 10 // shortest run to evict, and distance between the blocks sampled for compressibility
)

// cacheEvictor drops data from the page cache once it is on the disk, because allocating new pages costs several times the CPU
// time of reusing them. It applies only to incompressible data that a burst of large writes has put into an empty part of a
// base. Overwritten data stays cached, because it may be overwritten again and is then read for comparison. Compressible data
// stays too, because packaging copies from it and would have to wait for a disk that is busy writing. Only the baseWriter uses
// it.
type cacheEvictor struct {
	on   bool           // eviction applies to the current layer
	runs []target.Range // adjacent runs are joined, because Linux keeps a large page that a range covers only in part
}

// note considers for eviction whole blocks that are about to be written to b.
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

// drop evicts the recorded runs. They must all belong to b, which must have been synced.
func (p *cacheEvictor) drop(b *base) {
	for _, r := range p.runs {
		b.file.Drop(r.Off, r.Len)
	}
	p.runs = p.runs[:0]
}
