package gc

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica/internal/group"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
)

// stepBlocks is the approximate number of blocks that a rewriter examines between two updates of
// the index.
const stepBlocks = 4096

// rewriter moves the live blocks of one group out of a pack. It holds the group's work lock only
// while it updates the index. That is enough, because ingestion never refers to a dead block, and a
// block that dies meanwhile only wastes space.
type rewriter struct {
	job     *job
	s       *store.Store
	domain  *domain
	group   *group.Group
	numbers map[uint32][]uint32
	w       *store.Writer

	appended   []storepack.Batch // by the current step
	newBytes   int64             // the size of their frames of whole blocks
	deltaBytes int64             // and of those of deltas
}

func (e *rewriter) run(ctx context.Context, frames []store.Frame) (err error) {
	e.w = e.job.newWriter()
	defer e.w.Close()

	encrypter, err := e.s.Opt.Keys.Encrypter(ctx, e.group.ID())
	if err != nil {
		return err
	}

	e.w.Builder = storepack.Builder{
		Encrypter:   encrypter,
		Frees:       true,
		Reclaims:    e.job.sparse,
		Bulk:        true,
		Cold:        e.job.cold,
		Compressors: e.job.compressors,
	}

	e.w.Deltas.Builder = storepack.Builder{
		Encrypter: encrypter,
		Frees:     true,
		Reclaims:  e.job.sparse,
		Bulk:      true,
		Cold:      true,
		Deltas:    true,
	}

	e.w.Copies = e.domain.copies

	// A rebuild applies a point's frames in the order of their packs, so a frame must not move to
	// an older pack.
	for _, b := range []*storepack.Builder{&e.w.Builder, &e.w.Deltas.Builder} {
		if err := e.s.PackStore.FinishOlder(e.job.no, b); err != nil {
			return err
		}
	}

	// The entries of an interrupted point may have content that the complete point replaces. A copy
	// of it would mislead a rebuild.
	e.group.Exclusive(func() { err = e.s.Index.ForgetUnfinished(e.group.ID()) })
	parts := partsOf(frames)
	slices.SortStableFunc(parts, e.compareSlots)

	for len(parts) > 0 && err == nil {
		n := e.stepLength(parts)
		err = cmp.Or(e.step(parts[:n]), ctx.Err())
		parts = parts[n:]
	}

	e.s.NoteDamage(e.w.Damage)
	return err
}

func partsOf(frames []store.Frame) (parts []store.Part) {
	for i := range frames {
		parts = frames[i].AppendParts(parts)
	}
	return parts
}

func (e *rewriter) compareSlots(a, b store.Part) int {
	return cmp.Or(cmp.Compare(e.numbers[a.Frame.Head.Volume][0], e.numbers[b.Frame.Head.Volume][0]), cmp.Compare(a.Slot, b.Slot))
}

// stepLength returns the number of parts for the next step. The parts of one slot stay together:
// once a shared location has moved, the slot's other references to it would look dead, and would be
// missing in a rebuild.
func (e *rewriter) stepLength(parts []store.Part) (n int) {
	for blocks := 0; n < len(parts) && (blocks < stepBlocks || e.compareSlots(parts[n-1], parts[n]) == 0); n++ {
		blocks += max(1, parts[n].DataBlocks())
	}
	return n
}

// step makes the new frames durable, then the references, and then points the index to them.
func (e *rewriter) step(parts []store.Part) (err error) {
	defer e.release()
	if err := e.job.withdrawFull(e.domain); err != nil {
		return err
	}
	if err := e.write(parts); err != nil {
		return err
	}
	if err := storepack.SyncAll(e.appended); err != nil {
		return err
	}
	if err := e.s.AddReferences(e.w.References()); err != nil {
		return err
	}

	e.group.Exclusive(func() { err = e.relocate() })
	if err != nil {
		return err
	}
	return e.account()
}

func (e *rewriter) release() {
	for _, b := range e.appended {
		b.Release()
	}
	e.appended = nil
	e.newBytes, e.deltaBytes = 0, 0
	e.w.Reset()
}

// write appends the live blocks of parts to the store.
func (e *rewriter) write(parts []store.Part) (err error) {
	slices.SortStableFunc(parts, func(a, b store.Part) int { // a frame has one volume and one point
		return cmp.Or(cmp.Compare(a.Frame.Head.Volume, b.Frame.Head.Volume), cmp.Compare(a.Frame.Head.Point, b.Frame.Head.Point))
	})

	m, err := e.s.Index.NewRelocator()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, m.Close()) }()

	for _, p := range parts {
		blocks, err := store.LiveBlocks(m, e.numbers, p)
		if err == nil {
			err = e.w.Add(blocks)
		}
		if err == nil && e.w.Builder.Len()+e.w.Deltas.Builder.Len() >= store.BatchBytes {
			err = e.flush()
		}
		if err != nil {
			return err
		}
	}

	return e.flush()
}

func (e *rewriter) flush() error {
	refs, err := e.append(&e.w.Builder, &e.newBytes)
	if err != nil {
		return err
	}

	e.w.Resolve(refs)
	if e.w.Deltas.Builder.Empty() {
		return nil
	}
	if err := e.s.Index.AllowDeltas(); err != nil {
		return err
	}

	refs, err = e.append(&e.w.Deltas.Builder, &e.deltaBytes)
	if err == nil {
		e.w.Deltas.Resolve(refs)
	}
	return err
}

// append stores the frames of b, if it has any, and adds their size to bytes.
func (e *rewriter) append(b *storepack.Builder, bytes *int64) ([]storepack.Ref, error) {
	if b.Empty() {
		return nil, nil
	}

	refs, batch, err := e.s.PackStore.Append(b)
	if err != nil {
		return nil, err
	}

	e.appended = append(e.appended, batch)
	for _, r := range refs {
		*bytes += int64(r.Len)
	}

	e.job.pin(batch.Pack()) // later steps may refer to the frames; it succeeds because the batch is pending
	if !b.Cold {
		return refs, e.s.Index.Packs.Register(batch.Pack())
	}
	return refs, e.s.Index.Packs.UpdateState(batch.Pack(), func(s *index.PackState) { s.Cold = true })
}

// relocate updates the index entries. The caller holds the group's work lock.
func (e *rewriter) relocate() error {
	type volumeSlot struct {
		volume uint32
		slot   uint64
	}

	slots := map[volumeSlot]bool{}
	include := func(a storepack.Address) {
		for _, volume := range e.numbers[a.Volume] {
			slots[volumeSlot{volume, a.Slot}] = true
		}
	}

	to := map[index.Loc]index.Loc{}
	for _, p := range e.w.Placed {
		if e.w.Skipped(p.Loc.Ref) { // the frame stays with all of its references until it is repaired
			continue
		}
		to[p.Loc] = p.To
		include(p.Address)
	}

	deltas := map[index.Loc]index.DeltaLoc{}
	for _, p := range e.w.Deltas.Placed {
		deltas[p.Loc] = p.To
		include(p.Address)
	}

	m, err := e.s.Index.NewRelocator()
	if err != nil {
		return err
	}

	for p := range slots {
		if err := m.RelocateWithDeltas(p.volume, p.slot, to, deltas); err != nil {
			return errors.Join(err, m.Close())
		}
	}

	return errors.Join(m.Commit(), m.Close())
}

// account records the sizes and the hints of the blocks that a step has written. Sharing does not
// change the size of a group.
func (e *rewriter) account() error {
	var oldBytes int64
	leaves := map[uint32][]leaf.Leaf{}
	for _, p := range e.w.Placed {
		if !p.Shared {
			oldBytes += int64(p.Bytes)
			leaves[p.To.Pack] = append(leaves[p.To.Pack], p.Leaf)
		}
	}

	var converted index.Size
	for _, p := range e.w.Deltas.Placed {
		if !p.IsDelta() {
			converted.Blocks++
			converted.Bytes += int64(p.Bytes)
		}
	}

	if converted.Blocks > 0 { // otherwise the pack had only deltas, or none were written
		e.s.Index.Sizes.RecordDeltas(e.group.ID(), converted, e.deltaBytes)
	}

	e.s.Rewritten.Add(e.newBytes + e.deltaBytes)
	e.s.Index.Sizes.RecordShrink(e.group.ID(), max(0, oldBytes-e.newBytes))

	for no, list := range leaves {
		if err := e.job.addHints(e.domain, no, list); err != nil {
			return err
		}
	}

	return nil
}
