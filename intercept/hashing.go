package intercept

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
)

// A volume's leaf scheme is that of its last commit. When a commit changes the scheme, the affected
// entries of the volume's tables become stale: they still verify reads, but a request for leaves
// hashes the content instead. Rehash replaces them, or RestoreLeaves if the group lacks content.

func sharedHashings(hs checkpoint.Hashings) *atomic.Pointer[checkpoint.Hashings] {
	shared := new(atomic.Pointer[checkpoint.Hashings])
	shared.Store(&hs)
	return shared
}

// hashing returns the present description of the leaves of b's volume. A writer of entries must get
// it while it holds b.writing, so that Rehash cannot overtake it.
func (b *base) hashing() checkpoint.Hashing { return b.hashings.Load().Of(b.number) }

// leafOf returns the leaf that a table stores for the content p of a block.
func (b *base) leafOf(block int64, p []byte) leaf.Leaf { return b.hashing().Scheme.Of(block, p) }

// leavesOf is like leafOf for the blocks in p, which is at offset off.
func (b *base) leavesOf(p []byte, off int64) []leaf.Leaf {
	return b.hashing().Scheme.Append(nil, off/leaf.BlockSize, p)
}

// matches reports whether p, the content of a block, is intact according to its entry.
func (b *base) matches(e leaf.Entry, block int64, p []byte) bool {
	return !e.Known || b.anyLeaf(block, p, e.Matches)
}

// hasLeaf is like matches for a leaf from a redo file.
func (b *base) hasLeaf(want leaf.Leaf, block int64, p []byte) bool {
	return b.anyLeaf(block, p, func(l leaf.Leaf) bool { return l == want })
}

// anyLeaf reports whether accept is true for the leaf of p with any function that the volume's
// files may have used.
func (b *base) anyLeaf(block int64, p []byte, accept func(leaf.Leaf) bool) bool {
	h := b.hashing()
	usual := h.Scheme.KeyAt(block)
	other := func(k leaf.Key) bool { return k != usual && accept(k.Of(p)) }
	return accept(usual.Of(p)) || other(leaf.Key{}) || other(h.Scheme.Key) || slices.ContainsFunc(h.Former, other)
}

// entriesIn is like entriesAt, but returns an unknown entry wherever the stored leaf may not be that
// of the scheme want.
func (b *base) entriesIn(want leaf.Scheme, first int64, n int, at *pastPoint) ([]leaf.Entry, error) {
	// The scheme can change during the read, and so can the stale blocks.
	before := b.hashing()
	entries, err := b.entriesAt(first, n, at)
	after := b.hashing()
	if err != nil {
		return nil, err
	}

	for _, blocks := range []leaf.Span{before.Stale, after.Stale, before.Scheme.Differs(want), after.Scheme.Differs(want)} {
		for block := max(first, blocks.From); block < min(first+int64(n), blocks.To); block++ {
			if hashesData(entries[block-first]) {
				entries[block-first] = leaf.Entry{}
			}
		}
	}
	return entries, nil
}

// hashesData reports whether e has the leaf of a block that is not zero, and so depends on the scheme.
func hashesData(e leaf.Entry) bool { return e.Known && !e.Bad() && mayHoldData(e) }

// Scheme returns the leaf scheme of the volume's last commit, or the one that its first commit is
// going to have.
func (v *Volume) Scheme() leaf.Scheme { return v.base.hashing().Scheme }

// SchemeOf returns the leaf scheme of the state hash that l has for v.
func (l Ledger) SchemeOf(v *Volume) leaf.Scheme { return l.hashings.Of(v.number).Scheme }

// LeafKey returns the key for the leaves of new volumes. It is zero until a cluster has issued one.
func (g *Group) LeafKey() leaf.Key { return g.dir.hashings.Load().Key() }

// SetLeafKey durably changes the result of LeafKey. The volumes that no commit has listed use the
// key at once.
func (g *Group) SetLeafKey(key leaf.Key) error {
	if key == g.LeafKey() {
		return nil
	}

	g.catalog.changing.Lock()
	defer g.catalog.changing.Unlock()

	// A group without content would have to fetch stale leaves from the provider. Its first round
	// usually begins before its first session, but has not reached the tables, which then stay exact.
	lacksContent := g.dir.lacksContent()
	if lacksContent {
		g.destager.working.Lock()
		defer g.destager.working.Unlock()
	}

	return g.ledger.update(func(s *checkpoint.State) {
		next := checkpoint.NewHashings(key)
		for _, b := range g.bases.all() {
			h := s.Hashings.Of(b.number)
			_, listed := s.States[b.id]
			if _, staged := s.States[b.id.Staging()]; !listed && !staged {
				if h = h.With(key.Scheme()); lacksContent && b.hasNoLeaves() {
					h = h.RehashedTo(leaf.AllBlocks)
				}
			}
			next = next.With(b.number, h)
		}
		s.Hashings = next
	})
}

// hasNoLeaves reports whether b's table is readable, and has no entry that depends on the scheme.
func (b *base) hasNoLeaves() bool {
	first, err := b.leaves.Find(0, leaf.AllBlocks, hashesData)
	return err == nil && first == leaf.AllBlocks
}

// withSchemes returns hs after a commit that has the given schemes.
func (bs *bases) withSchemes(hs checkpoint.Hashings, schemes map[ident.VolumeID]leaf.Scheme) checkpoint.Hashings {
	for _, b := range bs.all() {
		scheme, listed := schemes[b.id]
		if !listed {
			scheme, listed = schemes[b.id.Staging()]
		}
		if listed {
			hs = hs.With(b.number, hs.Of(b.number).With(scheme))
		}
	}
	return hs
}

// initHashing durably records the scheme of the new volume whose base is b. The scheme is nil for
// the group's usual one.
func (c *catalog) initHashing(b *base, scheme *leaf.Scheme, imported *Import) error {
	usual := b.hashing()
	h := usual
	if imported != nil {
		h = checkpoint.Hashing{Scheme: imported.key.Scheme()}.With(usual.Scheme)
	} else if scheme != nil {
		h.Scheme = *scheme
	}

	if h.Equal(usual) {
		return nil
	}
	return c.ledger.update(func(s *checkpoint.State) { s.Hashings = s.Hashings.With(b.number, h) })
}

// rehashBatch is the number of blocks after which Rehash records its progress.
const rehashBatch = 1 << 18

// Rehash replaces the stale leaves of the volume by hashing its content. Hosts are not held. It
// does nothing in a group that lacks content. It fails at a block that cannot be repaired, and with
// ErrBusy while the log overflows, and can then be repeated.
func (v *Volume) Rehash(ctx context.Context) error {
	b, buf := v.base, []byte(nil)
	for h := b.hashing(); !h.Stale.Empty() && !v.group.dir.lacksContent(); h = b.hashing() {
		if err := v.checkNoShadows(); err != nil {
			return err
		}

		block, err := b.leaves.Find(h.Stale.From, h.Stale.To, hashesData)
		for done := 0; err == nil && block < h.Stale.To && done < rehashBatch; done += stepBlocks {
			buf = slices.Grow(buf[:0], stepBlocks*leaf.BlockSize)[:stepBlocks*leaf.BlockSize]
			if err = b.rehash(buf, block); isDamage(err) {
				v.repair(block*leaf.BlockSize, (block+stepBlocks)*leaf.BlockSize)
				err = b.rehash(buf, block)
			}
			if err = cmp.Or(err, ctx.Err(), v.checkWrite(0, 0)); err == nil {
				block, err = b.leaves.Find(block+stepBlocks, h.Stale.To, hashesData)
			}
		}

		if err == nil {
			err = v.recordRehashed(h, block)
		}
		if err != nil {
			return fmt.Errorf("replacing the leaves of volume %q: %w", v.name, err)
		}
	}
	return nil
}

// rehash verifies the blocks from first on that fit into buf, and stores their present leaves.
func (b *base) rehash(buf []byte, first int64) error {
	b.writing.Lock()
	defer b.writing.Unlock()

	entries, err := b.entriesAt(first, len(buf)/leaf.BlockSize, nil)
	if err != nil {
		return err
	}
	if err := b.readBlocks(buf, first*leaf.BlockSize); err != nil {
		return readError(err, "base", first*leaf.BlockSize, len(buf))
	}

	var blocks []int64
	var leaves []leaf.Leaf
	for i, e := range entries {
		block, p := first+int64(i), buf[i*leaf.BlockSize:][:leaf.BlockSize]
		if !hashesData(e) {
			continue
		}

		l := b.leafOf(block, p)
		if e.Matches(l) {
			continue
		}
		if !e.Matches(leaf.Key{}.Of(p)) && !b.matches(e, block, p) { // the entry is usually an XXH3
			return b.mismatch(block)
		}
		blocks, leaves = append(blocks, block), append(leaves, l)
	}
	return b.leaves.StoreEach(blocks, leaves)
}

// checkNoShadows returns ErrBusy if the group has a shadow, whose entries may be copies of stale
// ones.
func (v *Volume) checkNoShadows() error {
	if len(*v.group.shadows.chain.Load()) > 0 {
		return fmt.Errorf("the write log of volume %q overflows: %w", v.name, ErrBusy)
	}
	return nil
}

// recordRehashed durably records that the stale entries of h below block have been replaced.
func (v *Volume) recordRehashed(h checkpoint.Hashing, block int64) error {
	g := v.group
	g.destager.working.Lock()
	defer g.destager.working.Unlock()

	if err := v.checkNoShadows(); err != nil {
		return err
	}
	if err := latchSync(g.log, v.base.syncLeaves()); err != nil {
		return err
	}

	return g.ledger.update(func(s *checkpoint.State) {
		if s.Hashings.Of(v.number).Equal(h) {
			s.Hashings = s.Hashings.With(v.number, h.RehashedTo(block))
		}
	})
}
