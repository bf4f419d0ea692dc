package intercept

import (
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target"
)

// dirty calls fn, in no order and maybe twice, for every block within a range of b's volume that may differ between the points that end
// at from and to, as far as the base has gone on from the first.
//
// Of the blocks that the volume had at from, these are the ones in the shadows between the two points. The others were added since, as
// zeroes, and a shadow from before that does not note them. They differ if they hold data at to: that is still in the base, or was
// saved in a shadow at or after to.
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
	// The base is asked first, and the chain loaded after it: what the destager discards meanwhile is in a shadow by then.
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
