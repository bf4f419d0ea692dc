package intercept

import (
	"context"

	"github.com/weirstor/weir/intercept/leaf"
)

// onConflict says what copyEntries does with a block whose entry is set in both tables.
type onConflict bool

const (
	keepEntries    onConflict = false
	replaceEntries onConflict = true
)

// copyEntries copies the entries that are set in from, for a volume of size bytes. It does not sync
// them.
func copyEntries(ctx context.Context, to, from *leaf.Table, size int64, conflict onConflict) error {
	var have, want [leaf.PageEntries]leaf.Entry
	end := alignUp(size) / leaf.BlockSize
	for at := int64(0); ctx.Err() == nil; {
		first, err := from.Find(at, end, leaf.Entry.Set)
		if err != nil || first >= end {
			return err
		}

		n := min(end-first, leaf.PageEntries)
		if err := to.Load(have[:n], first); err != nil {
			return err
		}
		if err := from.Load(want[:n], first); err != nil {
			return err
		}

		var blocks []int64
		var leaves []leaf.Leaf
		for i := range n {
			kept := have[i].Set() && conflict == keepEntries
			if !want[i].Set() || kept {
				continue
			}
			stored, _ := want[i].Leaf() // the value of a bad or ambiguous entry is stored again as it is
			blocks = append(blocks, first+i)
			leaves = append(leaves, stored)
		}

		if err := to.StoreEach(blocks, leaves); err != nil {
			return err
		}

		at = first + n
	}

	return ctx.Err()
}
