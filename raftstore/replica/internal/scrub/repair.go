package scrub

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica/internal/group"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/target"
)

// repairBytesMax limits the content of one call to RepairFrom.
const repairBytesMax = 4 << 20

// RepairFrom repairs unreadable blocks from content that the caller supplies. replica.Set.Repair documents the contract.
func (s *Scrubber) RepairFrom(ctx context.Context, id ident.GroupID, v ident.VolumeID, off int64, content []byte) (int64, []Damage, error) {
	k := &pass{s: s.s, groups: s.groups, ctx: ctx}
	n, err := k.repairRange(id, v, off, content)
	if err == nil {
		err = k.resolve(false)
	}
	return n, k.report.Damages, err
}

// repairRange repairs the unreadable blocks of a volume from content, which starts at off. It returns the number of bytes
// repaired.
func (k *pass) repairRange(id ident.GroupID, v ident.VolumeID, off int64, content []byte) (int64, error) {
	if off < 0 || off%leaf.BlockSize != 0 || len(content) > repairBytesMax {
		return 0, fmt.Errorf("%w: %d bytes at %d", target.ErrOutOfRange, len(content), off)
	}
	g, err := k.groups.Get(id)
	if err != nil {
		return 0, err
	}
	_, all, err := k.s.VolumesOf(id)
	if err != nil {
		return 0, err
	}
	numbers := all[v]
	if len(numbers) == 0 {
		return 0, fmt.Errorf("%w: %s", store.ErrNoVolume, v)
	}
	slices.Sort(numbers)
	total := int64(0)
	for at := off; len(content) > 0 && k.ctx.Err() == nil; {
		n := min(int64(len(content)), index.SlotBytes-at%index.SlotBytes)
		repaired, err := k.repairSlot(g, numbers, at, content[:n])
		total += repaired
		if err != nil {
			return total, err
		}
		at, content = at+n, content[n:]
	}
	return total, k.ctx.Err()
}

// fix is an unreadable block together with its correct content.
type fix struct {
	volume uint32
	number uint64 // the oldest point that refers to this location
	at     index.Loc
	block  storepack.Block
}

// repairSlot repairs a range within one slot. It holds the group's work lock only to store the fixes, so that reading blocks,
// possibly from the bucket, does not delay new points.
func (k *pass) repairSlot(g *group.Group, numbers []uint32, off int64, content []byte) (int64, error) {
	slot, first := uint64(off/index.SlotBytes), int(off%index.SlotBytes/leaf.BlockSize)
	var fixes map[index.Loc]fix
	err := k.withMover(func(m *index.Mover) (err error) {
		fixes, err = k.fixes(m, numbers, slot, first, content)
		return err
	})
	if err == nil && len(fixes) > 0 {
		g.Exclusive(func() {
			err = k.withMover(func(m *index.Mover) error { return k.storeFixes(m, g.ID(), numbers, slot, fixes) })
		})
	}
	if err == nil {
		err = k.withMover(func(m *index.Mover) error {
			return k.suspects(m, numbers, slot, first, (len(content)+leaf.BlockSize-1)/leaf.BlockSize)
		})
	}
	if err != nil {
		return 0, err
	}
	n := int64(0)
	for _, f := range fixes {
		n += int64(len(f.block.Data))
	}
	return n, nil
}

// withMover calls f with a Mover that sees the current state of the index.
func (k *pass) withMover(f func(*index.Mover) error) error {
	m, err := k.s.Index.NewMover()
	if err != nil {
		return err
	}
	return errors.Join(f(m), m.Close())
}

// fixes finds the unreadable blocks of a slot whose leaves match content, which starts at block first.
func (k *pass) fixes(m *index.Mover, numbers []uint32, slot uint64, first int, content []byte) (map[index.Loc]fix, error) {
	fixes := map[index.Loc]fix{}
	for _, volume := range numbers {
		entries, err := m.Entries(volume, slot)
		if err != nil {
			return nil, err
		}
		for e := range entries {
			for i := first; i < index.SlotBlocks && (i-first)*leaf.BlockSize < len(content); i++ {
				b := &entries[e].Slot[i]
				data := content[(i-first)*leaf.BlockSize : min((i-first+1)*leaf.BlockSize, len(content))]
				if b.IsZero() || leaf.Of(data) != b.Leaf {
					continue
				}
				if _, err := k.read(b); !store.IsDamage(err) {
					continue
				}
				fixes[b.Loc] = fix{volume: volume, number: entries[e].Number, at: b.Loc,
					block: storepack.Block{Index: uint8(i), Class: b.Class, Leaf: b.Leaf, Data: data}}
			}
		}
	}
	return fixes, nil
}

// suspects records which of count blocks of a slot, starting at first, are unreadable.
func (k *pass) suspects(m *index.Mover, numbers []uint32, slot uint64, first, count int) error {
	for _, volume := range numbers {
		entries, err := m.Entries(volume, slot)
		if err != nil {
			return err
		}
		for e := range entries {
			at := index.Written{Volume: volume, Slot: slot, Number: entries[e].Number}
			if e > 0 {
				at.Newer = entries[e-1].Number
			}
			for i := first; i < first+count; i++ {
				b := &entries[e].Slot[i]
				if b.IsZero() {
					continue
				}
				if _, err := k.read(b); store.IsDamage(err) {
					k.found = append(k.found, suspect{Written: at, first: i, count: 1, err: err})
				}
			}
		}
	}
	return nil
}

// storeFixes stores the blocks durably, and redirects the entries of all points to them.
func (k *pass) storeFixes(m *index.Mover, g ident.GroupID, numbers []uint32, slot uint64, fixes map[index.Loc]fix) error {
	encrypter, err := k.s.Opt.Keys.Encrypter(k.ctx, g)
	if err != nil {
		return err
	}
	build := storepack.Builder{Encrypter: encrypter, Frees: true}
	position := map[index.Loc]storepack.Position{}
	for _, f := range fixes {
		build.Start(f.volume, f.number)
		position[f.at] = build.Add(slot, []storepack.Block{f.block})
	}
	refs, batch, err := k.s.PackStore.Append(&build)
	if err != nil {
		return err
	}
	defer batch.Release()
	if err := batch.Sync(); err != nil {
		return err
	}
	to := map[index.Loc]index.Loc{}
	for at, p := range position {
		to[at] = index.Loc{Ref: refs[p.Frame], Block: p.First}
	}
	for _, volume := range numbers {
		if err := m.Move(volume, slot, to); err != nil {
			return err
		}
	}
	if err := m.Commit(); err != nil {
		return err
	}
	return k.s.Index.Sync()
}

// repairTimeout limits the time for reading one range from a peer.
const repairTimeout = time.Minute

// repair fetches the suspect's blocks from the cache, or from a peer at the point p, and stores them again if they match the
// leaves in the index. All points that contain the blocks then read the new copy, which is durable on return.
func (k *pass) repair(x suspect, v *scrubVolume, p *index.Point) error {
	off := int64(x.Slot)*index.SlotBytes + int64(x.first)*leaf.BlockSize
	if cached := k.cached(x); cached != nil {
		return k.restore(x, v, off, cached)
	}
	if k.peer == nil {
		return errors.New("no other replica to repair from")
	}
	rec := p.Find(v.id)
	if rec == nil {
		return fmt.Errorf("%w: %s", store.ErrNoVolume, v.id)
	}
	n := min(int64(x.count)*leaf.BlockSize, rec.Size-off)
	ctx, cancel := context.WithTimeout(k.ctx, repairTimeout)
	defer cancel()
	b, err := k.peer.ReadPoint(ctx, p.Point, v.id, off, int(n))
	if err != nil {
		return err
	}
	if int64(len(b)) != n {
		return fmt.Errorf("%w: peer sent %d bytes at %d, asked for %d", target.ErrOutOfRange, len(b), off, n)
	}
	return k.restore(x, v, off, b)
}

// restore repairs the suspect from content, which starts at off, and checks that the blocks are readable afterwards.
func (k *pass) restore(x suspect, v *scrubVolume, off int64, content []byte) error {
	apart := pass{s: k.s, groups: k.groups, ctx: k.ctx} // a separate pass, so that the damage is not reported twice
	if _, err := apart.repairRange(v.group, v.id, off, content); err != nil {
		return err
	}
	if still, err := k.stillDamaged(x); err != nil || !still {
		return err
	}
	return fmt.Errorf("%w: the peer has other content for %d bytes at %d", store.ErrMismatch, len(content), off)
}
