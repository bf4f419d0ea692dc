package disk

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/poison"
	"github.com/weirstor/weir/target/ranges"
)

// lostBlocks lists the blocks in which a disk has poison in place of its point's content, because
// no good copy was reachable.
type lostBlocks struct {
	volume ident.VolumeID
	blocks ranges.Set
}

// leafOf returns the leaf of a poisoned block.
func (l *lostBlocks) leafOf(block uint64, h hasher) leaf.Leaf {
	data := clip(make([]byte, leaf.BlockSize), block, h.size)
	poison.Fill(l.volume, data)
	return h.leafOf(block, data)
}

// explains reports whether got, the leaf of a block on the disk, is that of the poison which Weir
// has written there.
func (l *lostBlocks) explains(block uint64, h hasher, got leaf.Leaf) bool {
	return l.blocks.Touches(blockRange(block, 1)...) && got == l.leafOf(block, h)
}

// stateOf returns the state hash of a disk that holds c apart from the lost blocks.
func (l *lostBlocks) stateOf(c Content) (leaf.State, error) {
	state := c.State()
	err := eachStep(l.blocks, func(first, count uint64) error {
		want := make([]BlockInfo, count)
		err := c.Blocks(first, want)
		for i := range count {
			state = state.Replace(l.volume, first+i, want[i].Leaf, l.leafOf(first+i, hasherOf(c)))
		}
		return err
	})
	return state, err
}

// gatherAroundLoss fills b with the blocks starting at first, and with poison for those that are
// lost. It keeps the blocks that the disk already has, because these may be the last good copies.
func (k *copier) gatherAroundLoss(to Content, first uint64, b []byte) error {
	want := make([]BlockInfo, blockCount(int64(len(b))))
	if err := to.Blocks(first, want); err != nil {
		return err
	}
	if err := k.backing.ReadAt(b, int64(first)*leaf.BlockSize); err != nil {
		return err
	}

	for i := range want {
		block, data := int64(first)+int64(i), b[i*leaf.BlockSize:min((i+1)*leaf.BlockSize, len(b))]
		if to.Scheme().Of(block, data) == want[i].Leaf {
			continue
		}
		if err := to.ReadAt(data, block*leaf.BlockSize); errors.Is(err, ErrLost) {
			poison.Fill(k.lost.volume, data)
			k.lost.blocks.Add(block, 1)
		} else if err != nil {
			return err
		}
	}

	return nil
}

// publishLost copies the lost blocks of a clean sidecar to the status.
func (d *Disk) publishLost() {
	list := conflictExtents(d.side.Blocks, d.side.From.Size)
	d.status.set(func(s *Status) { s.Lost = list })
}

// Refill writes the lost blocks of which a good copy has become reachable. Like Scrub, it lets
// Follow run between its steps, and ends without an error if the disk is not clean.
func (d *Disk) Refill(ctx context.Context, v Volume) error {
	if len(d.Status().Lost) == 0 {
		return nil
	}

	var lost ranges.Set
	err := d.whileClean(ctx, v, func(context.Context, Content) error {
		lost = slices.Clone(d.copier.lost.blocks)
		return nil
	})
	if err == nil {
		err = eachStep(lost, func(first, count uint64) error {
			return d.whileClean(ctx, v, func(ctx context.Context, c Content) error { return d.refillStep(ctx, c, blockRange(first, count)) })
		})
	}

	if errors.Is(err, errScrubEnded) {
		return nil
	}
	return err
}

func (d *Disk) refillStep(ctx context.Context, c Content, blocks ranges.Set) error {
	p, buf := &plan{}, make([]byte, leaf.BlockSize)
	err := d.copier.walk(ctx, blocks, c, func(block uint64, want BlockInfo, got leaf.Leaf) {
		if got == want.Leaf || d.copier.lost.explains(block, hasherOf(c), got) && c.ReadAt(buf, int64(block)*leaf.BlockSize) == nil {
			p.add(block, want.Class)
		}
	})
	if err != nil || len(p.blocks) == 0 {
		return err
	}
	d.began = time.Now()
	return d.failed(d.change(ctx, markOf(c), c, p))
}
