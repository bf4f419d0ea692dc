package scrub

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/target"
)

// fix is an unreadable block together with its correct content.
type fix struct {
	volume uint32
	number uint64 // the oldest point that refers to this location
	at     index.Loc
	block  storepack.Block
	proven bool // the content has the digest of the block
}

func (f fix) blockRange(slot uint64) target.Range {
	return target.Range{Off: int64(slot)*index.SlotBlocks + int64(f.block.Index), Len: 1}
}

// fixBatch collects fixes for one volume, so that they are stored together. Storing needs the
// group's work lock, and on a busy node each acquisition waits for the ingestion of a whole point.
type fixBatch struct {
	group   ident.GroupID
	volume  ident.VolumeID
	numbers []uint32                     // of the volume in the index, ascending
	slots   map[uint64]map[index.Loc]fix // by slot and damaged location
	bytes   int64                        // of content in slots

	unproven []target.Range // blocks of a locked group for which content with the right leaf was refused
}

func (k *pass) newBatch(g ident.GroupID, v ident.VolumeID) (*fixBatch, error) {
	if _, err := k.groups.Get(g); err != nil {
		return nil, err
	}

	_, all, err := k.s.VolumesOf(g)
	if err != nil {
		return nil, err
	}
	if len(all[v]) == 0 {
		return nil, fmt.Errorf("%w: %s", store.ErrNoVolume, v)
	}

	slices.Sort(all[v])
	return &fixBatch{group: g, volume: v, numbers: all[v], slots: map[uint64]map[index.Loc]fix{}}, nil
}

func (b *fixBatch) has(slot uint64, at index.Loc) bool {
	_, ok := b.slots[slot][at]
	return ok
}

func (b *fixBatch) full() bool { return b.bytes >= store.BatchBytes }

// collect adds the unreadable blocks of a slot whose leaves match content, which starts at block
// first. It considers only the blocks that among accepts. It does not hold the work lock, so
// reading blocks, possibly from the bucket, does not delay new points.
func (k *pass) collect(b *fixBatch, slot uint64, first int, content []byte, among func(*index.Block) bool) error {
	return k.withRelocator(func(m *index.Relocator) error {
		fixes, err := k.fixes(m, b, slot, first, content, among)
		if err != nil || len(fixes) == 0 {
			return err
		}

		for at, f := range fixes {
			if k.offered && !f.proven && k.s.Locked(b.group) {
				b.unproven = append(b.unproven, f.blockRange(slot))
				delete(fixes, at)
			} else if !b.has(slot, at) {
				b.bytes += int64(len(f.block.Data))
			}
		}

		maps.Copy(fixes, b.slots[slot])
		if len(fixes) > 0 {
			b.slots[slot] = fixes
		}
		return nil
	})
}

// withRelocator calls f with a Relocator that sees the current state of the index.
func (k *pass) withRelocator(f func(*index.Relocator) error) error {
	m, err := k.s.Index.NewRelocator()
	if err != nil {
		return err
	}
	return errors.Join(f(m), m.Close())
}

// fixes finds the unreadable blocks of a slot whose leaves match content, which starts at block
// first.
func (k *pass) fixes(
	m *index.Relocator, batch *fixBatch, slot uint64, first int, content []byte, among func(*index.Block) bool,
) (map[index.Loc]fix, error) {
	fixes := map[index.Loc]fix{}
	for _, volume := range slices.Backward(batch.numbers) { // the oldest entry comes last
		entries, err := m.Entries(volume, slot)
		if err != nil {
			return nil, err
		}

		for e := range entries {
			for i := first; i < index.SlotBlocks && (i-first)*leaf.BlockSize < len(content); i++ {
				b := &entries[e].Slot[i]
				data := content[(i-first)*leaf.BlockSize : min((i-first+1)*leaf.BlockSize, len(content))]
				if b.IsZero() || !among(b) || !k.s.Opt.LeafKeys.Verify(data, b.Leaf) {
					continue
				}
				if _, err := k.read(b); !store.IsDamage(err) {
					continue
				}

				// Content that has the leaf only under another function may be a forgery.
				scheme, err := k.schemeOf(batch, volume, entries[e].Number)
				if store.IgnoreNoPoint(err) != nil {
					return nil, err
				}
				if err != nil || scheme.Of(int64(slot)*index.SlotBlocks+int64(i), data) != b.Leaf {
					continue
				}

				digests, err := k.s.Index.Digests.Of(volume, slot, entries[e].Number)
				if err != nil {
					return nil, err
				}

				proven := digests[i] == index.DigestOf(data)
				if fixes[b.Loc].proven && !proven {
					data, proven = fixes[b.Loc].block.Data, true
				}

				fixes[b.Loc] = fix{
					volume: volume,
					number: entries[e].Number,
					at:     b.Loc,
					proven: proven,
					block:  storepack.Block{Index: uint8(i), Class: b.Class, Leaf: b.Leaf, Data: data},
				}
			}
		}
	}

	return fixes, nil
}

// schemeOf returns the scheme of the entries that the point with the given number has written. A
// conversion replaces an entry, so all points that see one agree on the function of its leaves.
func (k *pass) schemeOf(b *fixBatch, volume uint32, number uint64) (leaf.Scheme, error) {
	rec, err := k.s.Index.Points.Seeing(b.group, volume, number)
	if err != nil {
		return leaf.Scheme{}, err
	}
	p, err := store.NewPoint(rec)
	if err != nil {
		return leaf.Scheme{}, err
	}
	return p.Decoded.Schemes()[b.volume], nil
}

// commit stores the fixes of b, and returns the number of bytes repaired. It leaves b empty, also
// if it fails.
func (k *pass) commit(b *fixBatch) (int64, error) {
	if len(b.slots) == 0 {
		return 0, nil
	}
	defer func() {
		clear(b.slots)
		b.bytes = 0
	}()

	g, err := k.groups.Get(b.group)
	if err != nil {
		return 0, err
	}

	g.Exclusive(func() {
		if err = k.s.Index.ForgetUnfinished(b.group); err == nil { // only committed entries may get references
			err = k.withRelocator(func(m *index.Relocator) error { return k.storeFixes(m, b) })
		}
	})

	if err != nil {
		return 0, err
	}
	return b.bytes, nil
}

// storeFixes stores the blocks durably, and redirects the entries of all points to them.
func (k *pass) storeFixes(m *index.Relocator, b *fixBatch) error {
	encrypter, err := k.s.Opt.Keys.Encrypter(k.ctx, b.group)
	if err != nil {
		return err
	}

	build := storepack.Builder{Encrypter: encrypter, Frees: true}
	positions := map[uint64]map[index.Loc]storepack.Position{}
	for _, slot := range slices.Sorted(maps.Keys(b.slots)) {
		positions[slot] = map[index.Loc]storepack.Position{}
		for _, f := range b.slots[slot] {
			build.Start(f.volume, f.number)
			positions[slot][f.at] = build.Add(slot, []storepack.Block{f.block})
		}
	}

	refs, appended, err := k.s.PackStore.Append(&build)
	if err != nil {
		return err
	}
	defer appended.Release()

	if err := appended.Sync(); err != nil {
		return err
	}

	var references storepack.References
	for slot, blocks := range positions {
		to := map[index.Loc]index.Loc{}
		for at, p := range blocks {
			to[at] = index.Loc{Ref: refs[p.Frame], Block: p.First}
		}

		for _, volume := range b.numbers {
			if err := k.addReferences(&references, m, b, volume, slot, to); err != nil {
				return err
			}
			if err := m.Relocate(volume, slot, to); err != nil {
				return err
			}
		}
	}

	if err := k.s.AddReferences(references); err != nil {
		return err
	}
	if err := m.Commit(); err != nil {
		return err
	}
	return k.s.Index.Sync()
}

// addReferences adds references for the entries of a slot that shared a damaged block, because its
// new frame names only one address.
func (k *pass) addReferences(list *storepack.References, m *index.Relocator, b *fixBatch, volume uint32, slot uint64, to map[index.Loc]index.Loc) error {
	entries, err := m.Entries(volume, slot)
	if err != nil || !k.s.Index.HasReferences() {
		return err
	}

	var named [index.SlotBlocks]index.Loc // the last base that has got a reference
	for _, e := range entries {
		for i, block := range e.Slot {
			if f, fixed := b.slots[slot][block.Base]; fixed && named[i] != block.Base {
				named[i] = block.Base
				at := to[block.Base]
				list.Add(storepack.Address{Volume: volume, Point: index.BasePoint, Slot: slot, Index: uint8(i)},
					storepack.BlockHead{Class: block.Class, Leaf: f.block.Leaf}, at.Ref, at.Block, 0)
			}

			f, fixed := b.slots[slot][block.Loc]
			if !fixed || f.volume == volume && f.number == e.Number && int(f.block.Index) == i {
				continue
			}

			at := to[block.Loc]
			list.Add(storepack.Address{Volume: volume, Point: e.Number, Slot: slot, Index: uint8(i)},
				storepack.BlockHead{Class: block.Class, Leaf: block.Leaf}, at.Ref, at.Block, 0)
		}
	}

	return nil
}
