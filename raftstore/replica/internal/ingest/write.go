package ingest

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica/internal/group"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
)

// write appends all blocks of the assembly to store packs, and passes their entries to the index.
func (a *assembly) write() error {
	for _, v := range a.order {
		if err := a.writeVolume(v); err != nil {
			return err
		}
	}

	if err := a.storeBatches(); err != nil {
		return err
	}

	for _, v := range a.order {
		for _, b := range v.blocks {
			a.release(b)
		}
		clear(v.blocks)
	}

	return nil
}

func (a *assembly) writeVolume(v *newVolume) error {
	if len(v.blocks) == 0 {
		return nil
	}

	order := make([]uint64, 0, len(v.blocks))
	for i := range v.blocks {
		order = append(order, i)
	}

	slices.Sort(order)

	for len(order) > 0 {
		slot, n := order[0]/index.SlotBlocks, 1
		for n < len(order) && order[n]/index.SlotBlocks == slot {
			n++
		}
		if err := a.writeSlot(v, slot, order[:n]); err != nil {
			return err
		}
		order = order[n:]
	}

	return nil
}

// writeSlot adds the blocks of one slot whose content has really changed to a batch.
func (a *assembly) writeSlot(v *newVolume, slot uint64, order []uint64) error {
	w := pendingSlot{volume: v.number, slot: slot}
	if err := a.lookUp(&w); err != nil {
		return err
	}

	var changed [index.SlotBlocks]storepack.Block
	n, referred := 0, false
	for _, i := range order {
		if at := v.blocks[i].remote; at != nil {
			now := &w.now[i%index.SlotBlocks]
			v.state = v.state.Replace(v.id, i, now.Leaf, at.Leaf)
			a.notePoison(v, i, now.Leaf, at.Leaf, nil)
			*now, referred = *at, true
			continue
		}

		k, differs, err := a.change(v, i, v.blocks[i], &w.now[i%index.SlotBlocks])
		if err != nil {
			return err
		}

		if differs {
			changed[n] = k
			n++
		}
	}

	if n == 0 && !referred {
		return nil
	}
	return a.add(&w, changed[:n])
}

// lookUp fills in the entries of w's slot: at the previous point, and as far as this point has
// flushed it.
func (a *assembly) lookUp(w *pendingSlot) error {
	at, err := a.reader.Lookup(w.volume, w.slot, a.e.Number, &w.now)
	if w.older = w.now; err != nil || at != a.e.Number {
		return err
	}
	w.own = new(w.now)
	_, err = a.reader.Lookup(w.volume, w.slot, a.e.Number-1, &w.older)
	return err
}

// add adds a slot to the current batch, and stores the batches once there are enough to occupy the
// worker pool.
func (a *assembly) add(w *pendingSlot, changed []storepack.Block) error {
	if n := len(a.batches); n == 0 || a.batches[n-1].full() {
		p := batchPool.Get().(*batch)
		p.builder.Encrypter, p.builder.Bulk, p.builder.Hurry = a.encrypter, a.lane == group.Large, a.fast
		a.batches = append(a.batches, p)
	}
	p := a.batches[len(a.batches)-1]
	if p.add(w, changed); p.full() && len(a.batches) == 2*a.pool.Size() {
		return a.storeBatches()
	}
	return nil
}

func (a *assembly) release(b *newBlock) {
	a.bytes -= blockCost
	if b.data != nil {
		blockPool.Put(b.data)
		b.data = nil
		a.bytes -= leaf.BlockSize
	}
}

// change compares block i with the stored block, and updates the volume's state hash if they
// differ.
func (a *assembly) change(v *newVolume, i uint64, b *newBlock, now *index.Block) (storepack.Block, bool, error) {
	k := storepack.Block{Index: uint8(i % index.SlotBlocks), Class: b.class}
	if b.data != nil {
		data := b.data[:min(leaf.BlockSize, v.size-int64(i)*leaf.BlockSize)]
		if k.Leaf = leaf.Of(data); k.Leaf != 0 {
			k.Data = data
		}
	}

	if k.Leaf == now.Leaf {
		if k.Leaf == 0 {
			return k, false, nil
		}

		same, err := a.sameContent(now, k.Data)
		if store.IsDamage(err) { // storing the block again repairs it from this point on
			a.s.NoteDamage(err)
		} else if err != nil {
			return k, false, store.ReadError(int64(i)*leaf.BlockSize, leaf.BlockSize, err)
		}

		if same {
			return k, false, nil
		}
	}

	v.state = v.state.Replace(v.id, i, now.Leaf, k.Leaf)
	a.notePoison(v, i, now.Leaf, k.Leaf, k.Data)
	if k.Data == nil {
		k.Class = 0
	}
	return k, true, nil
}

// storeBatches appends the batches in parallel, and writes their index entries.
func (a *assembly) storeBatches() (err error) {
	if a.fast {
		if err := a.beginFast(); err != nil {
			return err
		}
	}

	a.pool.Each(len(a.batches), func(i int) { a.batches[i].store(a.s.PackStore, a.e.Number) })

	for _, p := range a.batches {
		if p.refs != nil { // recorded even after an error, so that abort releases it
			a.appended = append(a.appended, p.appended)
		}
		if err = cmp.Or(err, p.err); err == nil {
			err = a.indexBatch(p)
		}
		p.recycle()
	}

	a.batches = nil
	return err
}

// beginFast must precede the storing of lightly compressed frames.
func (a *assembly) beginFast() error {
	if !a.outOfSpace { // otherwise the retries would keep the compactor from freeing space
		a.opt.StoringFast()
	}
	return a.s.Index.AllowLoose()
}

func (a *assembly) indexBatch(p *batch) error {
	bytes, err := p.putEntries(a.intake)
	a.s.Written.Add(bytes)
	if err != nil || !p.appended.Loose {
		return err
	}
	return a.s.Index.Packs.PutLoose(p.appended.Pack())
}

// verify compares the state hash of every volume with the commit's.
func (a *assembly) verify() error {
	var errs []error
	for _, v := range a.order {
		if v.state != v.want {
			errs = append(errs, &MismatchError{
				Point:  a.point,
				Volume: v.id,
				Got:    v.state,
				Want:   v.want,
				Ranges: v.touched.extents(),
			})
		}
	}

	return errors.Join(errs...)
}

// commit makes the point durable and visible in the index. It gives up the turn t before it waits
// for the sync.
func (a *assembly) commit(t *turn) (*store.Point, error) {
	if err := errors.Join(a.storePoison(), a.s.AddReferences(a.lost.references)); err != nil {
		return nil, errors.Join(err, a.abort())
	}

	if a.linked { // the point's record must be in a pack with a higher number than its content
		if err := a.s.PackStore.FinishPack(); err != nil {
			return nil, errors.Join(err, a.abort())
		}
	}

	p := &index.Point{Point: a.point, Number: a.e.Number, Commit: a.e.Commit.Encode()}
	if a.base != nil {
		p.Base = a.base.Number
	}

	for i := range a.e.Commit.Volumes {
		v := a.volumes[a.e.Commit.Volumes[i].Volume]
		p.Volumes = append(p.Volumes, index.Volume{ID: v.id, Number: v.number, Size: v.size})
	}

	record := storepack.Builder{Encrypter: a.encrypter}
	record.Record(index.EncodePoint(p))

	_, batch, err := a.s.PackStore.Append(&record)
	if err == nil {
		a.appended = append(a.appended, batch)
		t.leave()
		err = storepack.SyncAll(a.appended)
	}

	if err != nil {
		return nil, errors.Join(err, a.abort())
	}

	if err = a.intake.Commit(p); err == nil {
		a.publishPoison(p)
		a.reportLost()
		err = a.s.Index.Packs.Register(batch.Pack())
	}

	a.end()
	if err = errors.Join(err, a.reader.Close()); err != nil {
		return nil, fmt.Errorf("point %v: %w", a.point, err)
	}
	return &store.Point{Point: p, Decoded: a.e.Commit}, nil
}
