package intercept

import (
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target"
)

// dirty calls fn for every block in a range of b's volume that destaging may have changed between the points that end at from
// and to. The order is unspecified, and a block may be reported twice.
//
// Of the blocks that existed at from, the changed ones are in the shadows between the two points. Blocks that were added by a
// later resize started as zeroes, and older shadows do not track them. Such a block has changed if it holds data at to. That
// data is either still in the base or in a shadow at or after to.
func (sh *shadows) dirty(b *base, within target.Range, from, to ident.Seq, fn func(block int64)) error {
	first, end := within.Off/leaf.BlockSize, alignUp(within.End())/leaf.BlockSize
	added := first
	for _, s := range *sh.chain.Load() {
		if s.end == from {
			added = max(first, alignUp(s.table.size(b.number))/leaf.BlockSize)
		}
	}
	scan := func(of *base, begin int64, wanted func(leaf.Entry) bool) error {
		return of.leaves.ScanFrom(begin, end, func(block int64, e leaf.Entry) bool {
			if wanted(e) {
				fn(block)
			}
			return true
		})
	}
	// Scan the base before loading the chain, so that a block which the destager discards meanwhile is found in a shadow.
	if err := scan(b, added, written); err != nil {
		return err
	}
	for _, s := range *sh.chain.Load() {
		info := s.table.find(b.number)
		if s.end < from || info == nil {
			continue
		}
		saved, err := s.file(sh.dir, info, false)
		switch {
		case saved == nil:
		case s.end < to:
			err = scan(saved, first, leaf.Entry.Set)
		default:
			err = scan(saved, added, written)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
