package scrub

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/target"
)

// repairBytesMax limits the content of one call to RepairFrom.
const repairBytesMax = 4 << 20

// RepairFrom repairs unreadable blocks from content that the caller supplies. replica.Set.Repair
// documents the contract.
func (s *Scrubber) RepairFrom(ctx context.Context, id ident.GroupID, v ident.VolumeID, off int64, content []byte) (int64, []Damage, error) {
	k := &pass{s: s.s, groups: s.groups, ctx: ctx, offered: true}
	n, err := k.repairRange(id, v, off, content)
	if err == nil {
		err = k.resolve(false)
	}
	return n, k.report.Damages, err
}

// repairRange repairs the unreadable blocks of a volume from content, which starts at off. It
// returns the number of bytes repaired.
func (k *pass) repairRange(id ident.GroupID, v ident.VolumeID, off int64, content []byte) (int64, error) {
	if off < 0 || off%leaf.BlockSize != 0 || len(content) > repairBytesMax {
		return 0, fmt.Errorf("%w: %d bytes at %d", target.ErrOutOfRange, len(content), off)
	}

	b, err := k.newBatch(id, v)
	if err != nil {
		return 0, err
	}

	total := int64(0)
	err = k.eachSlot(off, content, func(slot uint64, first int, part []byte) error {
		if err := k.collect(b, slot, first, part, func(*index.Block) bool { return true }); err != nil || !b.full() {
			return err
		}
		n, err := k.commit(b)
		total += n
		return err
	})
	if err != nil {
		return total, err
	}

	n, err := k.commit(b)
	if err != nil {
		return total, err
	}

	return total + n, k.eachSlot(off, content, func(slot uint64, first int, part []byte) error {
		return k.withRelocator(func(m *index.Relocator) error {
			return k.suspects(m, b.numbers, slot, first, (len(part)+leaf.BlockSize-1)/leaf.BlockSize)
		})
	})
}

// eachSlot splits content, which starts at off, into slots. first is the block of the slot at which
// part starts.
func (k *pass) eachSlot(off int64, content []byte, f func(slot uint64, first int, part []byte) error) error {
	for len(content) > 0 && k.ctx.Err() == nil {
		n := min(int64(len(content)), index.SlotBytes-off%index.SlotBytes)
		if err := f(uint64(off/index.SlotBytes), int(off%index.SlotBytes/leaf.BlockSize), content[:n]); err != nil {
			return err
		}
		off, content = off+n, content[n:]
	}
	return k.ctx.Err()
}

// suspects records which of count blocks of a slot, starting at first, are unreadable.
func (k *pass) suspects(m *index.Relocator, numbers []uint32, slot uint64, first, count int) error {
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

// queuedMax limits the suspects that wait for one batch. Those that share blocks, or cannot be
// repaired, do not fill it.
const queuedMax = 1024

// repairQueue holds the suspects of one volume whose fixes are collected, but not stored yet.
type repairQueue struct {
	volume  *scrubVolume
	batch   *fixBatch
	waiting []queuedRepair
}

type queuedRepair struct {
	suspect suspect
	damage  Damage // is reported if the suspect remains unreadable
	err     error  // why its fixes could not be collected
}

// queueRepair collects the fixes for a suspect that the point p contains.
func (k *pass) queueRepair(x suspect, unreadable []badBlock, d Damage, v *scrubVolume, p *index.Point) {
	q := &k.repairs
	var err error
	if q.volume != v {
		k.finishRepairs()
		if q.batch, err = k.newBatch(v.group, v.id); err != nil {
			k.addUnrepaired(d, err)
			return
		}
		q.volume = v
	}

	if slices.ContainsFunc(unreadable, func(b badBlock) bool { return !q.batch.has(x.Slot, b.at) }) {
		var content []byte
		content, err = k.fetch(x, v, p)
		own := func(block *index.Block) bool { // another point may have other content with the same leaf
			return slices.ContainsFunc(unreadable, func(b badBlock) bool { return b.at == block.Loc })
		}
		err = cmp.Or(k.collect(q.batch, x.Slot, x.first, content, own), err)
	}

	if q.waiting = append(q.waiting, queuedRepair{x, d, err}); q.batch.full() || len(q.waiting) == queuedMax {
		k.finishRepairs()
	}
}

// finishRepairs stores the queued fixes durably, reads the suspects again, and reports those that
// are still unreadable.
func (k *pass) finishRepairs() {
	q := k.repairs
	if k.repairs = (repairQueue{}); q.batch == nil {
		return
	}

	n, storeErr := k.commit(q.batch)
	k.report.Repaired += n

	for _, r := range q.waiting {
		if left, err := k.unreadable(r.suspect); err != nil || len(left) > 0 {
			for _, b := range left {
				k.unresolved[b.at.Pack] = true
				k.unresolved[b.base.Pack] = true
			}
			for _, d := range r.damage.only(left) {
				k.addUnrepaired(d, cmp.Or(r.err, storeErr, err, errNoCopy))
			}
		}
	}
}

var (
	errNoCopy = errors.New("no other replica and no standby disk has the content")
	errLocked = errors.New("no other replica has the content, and no standby disk has content that is proved to be that of the locked group")
)

// only narrows d to the given blocks, if there are any.
func (d Damage) only(blocks []badBlock) (parts []Damage) {
	if len(blocks) == 0 {
		return []Damage{d}
	}
	for _, b := range blocks {
		d.Off, d.Len = b.off, leaf.BlockSize
		parts = append(parts, d)
	}
	return parts
}

func (k *pass) addUnrepaired(d Damage, why error) {
	d.Err = fmt.Errorf("%w; not repaired: %w", d.Err, why)
	k.add(d)
}

// fetch returns the suspect's blocks at the point p, as far as any source has them. The error says
// why some are missing.
func (k *pass) fetch(x suspect, v *scrubVolume, p *index.Point) ([]byte, error) {
	rec, err := k.s.Index.Points.Point(v.group, p.Number) // p lacks its commit
	if err != nil {
		return nil, err
	}
	stored, err := store.NewPoint(rec)
	if err != nil {
		return nil, err
	}
	view := k.s.View(stored, v.id)
	if view == nil {
		return nil, fmt.Errorf("%w: %s", store.ErrNoVolume, v.id)
	}

	why := errNoCopy
	if k.s.Locked(v.group) {
		why = errLocked
	}

	content, complete, err := view.WithSalvage(v.group, v.id).WithReplicas(func(b []byte, off int64) bool {
		if err := k.s.ReadPeer(k.ctx, p.Point, v.id, b, off); !errors.Is(err, store.ErrNoReplica) {
			why = cmp.Or(err, fmt.Errorf("%w: the peer has other content for %d bytes at %d", store.ErrMismatch, len(b), off))
		}
		return true
	}).Salvage(x.Slot*index.SlotBlocks+uint64(x.first), x.count)
	if complete {
		return content, nil
	}
	return content, cmp.Or(err, why)
}
