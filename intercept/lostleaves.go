package intercept

import (
	"fmt"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs"
)

// Without content, a lost leaf cannot be computed again. It becomes leaf.Bad, which matches no
// block, until RestoreLeaves fetches it or a round writes the block.

const leavesRefetched = "its hashes are taken from the provider or the machine again, and no data was lost"

// markLost fills leaves with leaf.Bad.
func (b *base) markLost(leaves []leaf.Leaf) {
	for i := range leaves {
		leaves[i] = leaf.Bad
	}
	b.leavesLost.Store(true)
}

// replaceLostLeaves gives b a new table in which all leaves are lost.
func (b *base) replaceLostLeaves(dir *groupDir) error {
	_, name := baseNames(dir.path, b.id)
	size, err := b.file.Size()
	if err != nil {
		return err
	}

	lost := make([]leaf.Leaf, leaf.PageEntries)
	b.markLost(lost)

	err = b.putLeaves(dir.fs, name, func(f vfs.File) (*leaf.Table, error) {
		t, err := leaf.CreateTable(f, leaf.DefaultZero)
		for first, end := int64(0), alignUp(size)/leaf.BlockSize; first < end && err == nil; first += leaf.PageEntries {
			err = t.Store(lost[:min(leaf.PageEntries, end-first)], first)
		}
		if err != nil {
			return nil, err
		}
		return t, t.Sync()
	})
	if err == nil {
		dir.damage.repaired(name, leavesRefetched)
	}
	return err
}

// LeavesLost reports whether the volume is known to need RestoreLeaves.
func (v *Volume) LeavesLost() bool { return v.base.leavesLost.Load() || v.NeedsProviderLeaves() }

// NeedsProviderLeaves reports whether the volume has stale leaves that it cannot compute again.
func (v *Volume) NeedsProviderLeaves() bool {
	return v.group.dir.lacksContent() && !v.base.hashing().Stale.Empty()
}

// LeafFetcher returns leaves of a volume at a committed point.
type LeafFetcher func(scheme leaf.Scheme, first, count int64) ([]leaf.Leaf, error)

// RestoreLeaves replaces lost and stale leaves with those that fetch returns for the committed
// point. It returns ErrBusy if the base is ahead of that point.
func (v *Volume) RestoreLeaves(point ident.Point, fetch LeafFetcher) error {
	h, end := v.base.hashing(), alignUp(v.Size())/leaf.BlockSize
	if err := v.replaceLeaves(point, h.Scheme, leaf.Span{To: end}, leaf.Entry.Bad, fetch); err != nil {
		return err
	}

	v.base.leavesLost.Store(false)
	if h.Stale.Empty() {
		return nil
	}

	stale := leaf.Span{From: h.Stale.From, To: min(h.Stale.To, end)}
	if err := v.replaceLeaves(point, h.Scheme, stale, hashesData, fetch); err != nil {
		return err
	}
	return v.recordRehashed(h, h.Stale.To)
}

// replaceLeaves fetches the leaves of those blocks whose entries are outdated.
func (v *Volume) replaceLeaves(point ident.Point, scheme leaf.Scheme, blocks leaf.Span, outdated func(leaf.Entry) bool, fetch LeafFetcher) error {
	const batch = 1 << 14
	for first := blocks.From; ; first += batch {
		var err error
		if first, err = v.base.leaves.Find(first, blocks.To, outdated); err != nil || first >= blocks.To {
			return err
		}

		if err := v.storeFetched(point, scheme, nil, first, outdated); err != nil { // a busy volume need not fetch
			return err
		}

		good, err := fetch(scheme, first, min(batch, blocks.To-first))
		if err == nil {
			err = v.storeFetched(point, scheme, good, first, outdated)
		}
		if err != nil {
			return err
		}
	}
}

// storeFetched does not sync the table. After a crash, the leaves are at worst lost again.
func (v *Volume) storeFetched(point ident.Point, scheme leaf.Scheme, good []leaf.Leaf, first int64, outdated func(leaf.Entry) bool) error {
	g := v.group
	g.destager.working.Lock()
	defer g.destager.working.Unlock()

	if l := g.Ledger(); l.Committed != point || l.SchemeOf(v) != scheme || l.Staged() || ident.Seq(g.ledger.baseEnd.Load()) > point.End {
		return fmt.Errorf("restoring the leaves of volume %q: %w", v.name, ErrBusy)
	}

	entries, err := v.base.entriesAt(first, len(good), nil)
	if err != nil {
		return err
	}

	var blocks []int64
	var leaves []leaf.Leaf
	for i, e := range entries {
		if outdated(e) {
			blocks, leaves = append(blocks, first+int64(i)), append(leaves, good[i])
		}
	}

	return v.base.leaves.StoreEach(blocks, leaves)
}
