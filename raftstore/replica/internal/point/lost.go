package point

import (
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/ranges"
)

// Lost returns at most limit ranges of a volume that are lost at this point, in address order.
// These are the blocks with poison, and the blocks within suspects that the store cannot read.
// suspects are the ranges that a scrub could not repair at any point.
func (p *Reader) Lost(v ident.VolumeID, suspects []target.Range, limit int) ([]target.Range, error) {
	w, err := p.view(v)
	if err != nil {
		return nil, err
	}

	var poisoned, damaged []target.Range
	for _, x := range p.s.Poisoned.At(p.stored.Group, v, p.stored.Number, limit) {
		poisoned = append(poisoned, target.Range{Off: x.Off, Len: x.Len})
	}

	for _, r := range ranges.Union(suspects).Within(0, w.Size()) {
		for off := r.Off; off < r.End() && len(damaged) <= limit; off += index.SlotBytes {
			blocks := make([]index.Block, store.BlockCount(min(index.SlotBytes, r.End()-off)))
			if err := w.Blocks(uint64(off/leaf.BlockSize), blocks); err != nil {
				return nil, err
			}
			damaged = ranges.Union(damaged, p.unreadable(blocks, off))
		}
	}

	lost := ranges.Union(poisoned, damaged).Within(0, w.Size())
	return lost[:min(len(lost), limit)], p.check()
}

// unreadable returns the damaged ones of the blocks, which begin at off.
func (p *Reader) unreadable(blocks []index.Block, off int64) (list []target.Range) {
	buf := make([]byte, leaf.BlockSize)
	for i, b := range blocks {
		if store.IsDamage(p.s.ReadBlock(b, buf)) {
			list = append(list, target.Range{Off: off + int64(i)*leaf.BlockSize, Len: leaf.BlockSize})
		}
	}
	return list
}
