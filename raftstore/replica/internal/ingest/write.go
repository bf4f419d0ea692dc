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

// write appends all blocks of the pointBuilder to store packs, and passes their entries to the
// index.
func (pb *pointBuilder) write() error {
	for _, v := range pb.order {
		if err := pb.writeVolume(v); err != nil {
			return err
		}
	}

	if err := pb.storeBatches(); err != nil {
		return err
	}

	for _, v := range pb.order {
		for _, b := range v.blocks {
			pb.release(b)
		}
		clear(v.blocks)
	}

	return nil
}

func (pb *pointBuilder) writeVolume(v *newVolume) error {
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
		if err := pb.writeSlot(v, slot, order[:n]); err != nil {
			return err
		}
		order = order[n:]
	}

	return nil
}

// writeSlot adds the blocks of one slot whose content has really changed to a batch.
func (pb *pointBuilder) writeSlot(v *newVolume, slot uint64, order []uint64) error {
	w := pendingSlot{volume: v.number, slot: slot}
	if err := pb.lookUp(&w); err != nil {
		return err
	}

	var changed [index.SlotBlocks]storepack.Block
	n, referred := 0, false
	for _, i := range order {
		if at := v.blocks[i].remote; at != nil {
			now := &w.now[i%index.SlotBlocks]
			v.state = v.state.Replace(v.id, i, now.Leaf, at.Leaf)
			pb.notePoison(v, i, now.Leaf, at.Leaf, nil)
			*now, referred = *at, true
			continue
		}

		k, differs, err := pb.change(v, i, v.blocks[i], &w.now[i%index.SlotBlocks])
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
	return pb.add(&w, changed[:n])
}

// lookUp fills in the entries of w's slot: at the previous point, and as far as this point has
// flushed it.
func (pb *pointBuilder) lookUp(w *pendingSlot) error {
	at, err := pb.reader.Lookup(w.volume, w.slot, pb.e.Number, &w.now)
	w.older = w.now
	if err != nil || at != pb.e.Number {
		return err
	}
	w.own = new(w.now)
	_, err = pb.reader.Lookup(w.volume, w.slot, pb.e.Number-1, &w.older)
	return err
}

// add adds a slot to the current batch, and stores the batches once there are enough to occupy the
// worker pool.
func (pb *pointBuilder) add(w *pendingSlot, changed []storepack.Block) error {
	if n := len(pb.batches); n == 0 || pb.batches[n-1].full() {
		p := batchPool.Get().(*batch)
		p.builder.Encrypter, p.builder.Bulk, p.builder.Hurry = pb.encrypter, pb.lane == group.Large, pb.fast
		pb.batches = append(pb.batches, p)
	}
	p := pb.batches[len(pb.batches)-1]
	if p.add(w, changed); p.full() && len(pb.batches) == 2*pb.pool.Size() {
		return pb.storeBatches()
	}
	return nil
}

func (pb *pointBuilder) release(b *newBlock) {
	pb.bytes -= blockCost
	if b.data != nil {
		blockPool.Put(b.data)
		b.data = nil
		pb.bytes -= leaf.BlockSize
	}
}

// change compares block i with the stored block, and updates the volume's state hash if they
// differ.
func (pb *pointBuilder) change(v *newVolume, i uint64, b *newBlock, now *index.Block) (storepack.Block, bool, error) {
	k := storepack.Block{Index: uint8(i % index.SlotBlocks), Class: b.class}
	if b.data != nil {
		data := b.data[:min(leaf.BlockSize, v.size-int64(i)*leaf.BlockSize)]
		k.Leaf = b.leaf
		if k.Leaf == 0 {
			k.Leaf = v.scheme.Of(int64(i), data)
		}
		if k.Leaf != 0 {
			k.Data = data
		}
	}

	if k.Leaf == now.Leaf {
		if k.Leaf == 0 {
			return k, false, nil
		}

		same, err := pb.sameContent(now, k.Data)
		if store.IsDamage(err) { // storing the block again repairs it from this point on
			pb.s.NoteDamage(err)
		} else if err != nil {
			return k, false, store.ReadError(int64(i)*leaf.BlockSize, leaf.BlockSize, err)
		}

		if same {
			return k, false, nil
		}
	}

	v.state = v.state.Replace(v.id, i, now.Leaf, k.Leaf)
	pb.notePoison(v, i, now.Leaf, k.Leaf, k.Data)
	if k.Data == nil {
		k.Class = 0
	}
	return k, true, nil
}

// storeBatches appends the batches in parallel, and writes their index entries.
func (pb *pointBuilder) storeBatches() (err error) {
	if pb.fast {
		if err := pb.beginFast(); err != nil {
			return err
		}
	}

	pb.pool.Each(len(pb.batches), func(i int) { pb.batches[i].store(pb.s.PackStore, pb.e.Number) })

	for _, p := range pb.batches {
		if p.refs != nil { // recorded even after an error, so that abort releases it
			pb.appended = append(pb.appended, p.appended)
		}
		if err = cmp.Or(err, p.err); err == nil {
			err = pb.indexBatch(p)
		}
		p.recycle()
	}

	pb.batches = nil
	return err
}

// beginFast must precede the storing of lightly compressed frames.
func (pb *pointBuilder) beginFast() error {
	if !pb.outOfSpace { // otherwise the retries would keep the compactor from freeing space
		pb.opt.StoringFast()
	}
	return pb.s.Index.AllowLoose()
}

func (pb *pointBuilder) indexBatch(p *batch) error {
	bytes, err := p.putEntries(pb.intake)
	pb.s.Written.Add(bytes)
	if err != nil || !p.appended.Loose {
		return err
	}
	return pb.s.Index.Packs.PutLoose(p.appended.Pack())
}

// verify compares the state hash of every volume with the commit's.
func (pb *pointBuilder) verify() error {
	var errs []error
	for _, v := range pb.order {
		if v.state != v.want {
			errs = append(errs, &MismatchError{
				Point:  pb.point,
				Volume: v.id,
				Got:    v.state,
				Want:   v.want,
				Ranges: v.touched.extents(),
			})
		}
	}

	return errors.Join(errs...)
}

// commit makes the point durable and visible in the index. It gives up its turn before it waits
// for the sync.
func (pb *pointBuilder) commit(turn *turn) (*store.Point, error) {
	if err := pb.noteRestoredZeroes(); err != nil {
		return nil, errors.Join(err, pb.abort())
	}

	// The poison and the references must be durable before the index has the point.
	if err := pb.storePoison(); err != nil {
		return nil, errors.Join(err, pb.abort())
	}
	if err := pb.s.AddReferences(pb.lost.references); err != nil {
		return nil, errors.Join(err, pb.abort())
	}

	if pb.linked { // the point's record must be in a pack with a higher number than its content
		if err := pb.s.PackStore.FinishPack(); err != nil {
			return nil, errors.Join(err, pb.abort())
		}
	}

	point := &index.Point{Point: pb.point, Number: pb.e.Number, Commit: pb.e.Commit.Encode()}
	if pb.base != nil {
		point.Base = pb.base.Number
	}

	for i := range pb.e.Commit.Volumes {
		v := pb.volumes[pb.e.Commit.Volumes[i].Volume]
		point.Volumes = append(point.Volumes, index.Volume{ID: v.id, Number: v.number, Size: v.size})
	}

	record := storepack.Builder{Encrypter: pb.encrypter}
	record.Record(index.EncodePoint(point))

	_, batch, err := pb.s.PackStore.Append(&record)
	if err != nil {
		return nil, errors.Join(err, pb.abort())
	}
	pb.appended = append(pb.appended, batch)

	// The index must not refer to frames that a crash could lose.
	turn.leave()
	if err := storepack.SyncAll(pb.appended); err != nil {
		return nil, errors.Join(err, pb.abort())
	}

	err = pb.publish(point, batch.Pack())
	pb.end()
	if err = errors.Join(err, pb.reader.Close()); err != nil {
		return nil, fmt.Errorf("point %v: %w", pb.point, err)
	}
	return &store.Point{Point: point, Decoded: pb.e.Commit}, nil
}

// publish makes a point visible whose frames are durable. recordPack holds the point's record.
func (pb *pointBuilder) publish(point *index.Point, recordPack uint32) error {
	if err := pb.intake.Commit(point); err != nil {
		return err
	}
	pb.publishPoison(point)
	pb.reportLost()
	return pb.s.Index.Packs.Register(recordPack)
}
