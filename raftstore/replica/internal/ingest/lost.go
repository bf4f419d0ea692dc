package ingest

import (
	"context"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/replicate/pack"
)

// lostBlocks are the blocks of a copied point that no peer can read. They keep their leaves, and
// become references to a pack that does not exist. The point thus matches its state hash, reads of
// the blocks fail, and a scrub repairs them if a good copy appears.
type lostBlocks struct {
	frame      storepack.Ref // of the last slot; zero if no block is lost
	slot       storepack.Address
	references storepack.References
}

// copyAroundLoss copies a run of which the peers have lost a part, one block at a time.
func (c *comparison) copyAroundLoss(ctx context.Context, run *call) error {
	for from := 0; from < run.count; from += CopyCalls {
		var single pending
		for i := from; i < min(from+CopyCalls, run.count); i++ {
			single.calls = append(single.calls, call{
				first:   run.first + uint64(i),
				count:   1,
				leaves:  run.leaves[i : i+1],
				classes: run.classes,
			})
		}

		calls, err := single.ask(ctx, c.read)
		for i := 0; i < len(calls) && err == nil; i++ {
			if k := &calls[i]; k.lost {
				class, _ := k.classes.run(int64(k.first)*leaf.BlockSize, leaf.BlockSize)
				err = c.to.putLost(c.v, k.first, storepack.BlockHead{Class: class, Leaf: k.leaves[0]})
			} else {
				err = c.emit(k)
			}
		}

		if err != nil {
			return err
		}
	}

	return nil
}

func (pb *pointBuilder) putLost(v *newVolume, i uint64, k storepack.BlockHead) error {
	l, at := &pb.lost, storepack.Address{Volume: v.number, Point: pb.e.Number, Slot: i / index.SlotBlocks}
	if l.frame.Pack == 0 {
		l.frame = storepack.Ref{Pack: pb.s.PackStore.NewMissing(), Len: pack.FrameHeadBytes}
	}

	if at != l.slot {
		l.slot = at
		l.frame.At++
	}

	at.Index = uint8(i % index.SlotBlocks)
	l.references.Add(at, k, l.frame, at.Index, 0)
	pb.put(v, i, index.Block{Leaf: k.Leaf, Class: k.Class, Loc: index.Loc{Ref: l.frame, Block: at.Index}})
	return pb.flushIfFull()
}

// reportLost makes a scrub list the lost blocks of the point, which must be committed.
func (pb *pointBuilder) reportLost() {
	if no := pb.lost.frame.Pack; no != 0 {
		pb.s.Opt.Logger.Error("replica: a point was copied without the blocks that no replica can read",
			"point", pb.point)
		pb.s.DamagedPacks.Note(no, storepack.ErrNotFound)
	}
}
