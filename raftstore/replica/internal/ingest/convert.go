package ingest

import (
	"context"
	"slices"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/replicate/chain"
)

// converts reports whether a commit gives a volume of its base, which may be nil, another scheme.
func converts(commit *chain.Commit, base *store.Point) bool {
	if base == nil {
		return false
	}

	before := base.Decoded.Schemes()
	return slices.ContainsFunc(commit.Volumes, func(v chain.VolumeState) bool {
		scheme, continues := before[v.Volume]
		return continues && scheme != v.Scheme
	})
}

// converted returns the blocks whose leaves have another function than at the base point.
func (v *newVolume) converted() leaf.Span {
	if v.old == nil {
		return leaf.Span{}
	}
	return v.scheme.Differs(v.old.Scheme())
}

// convert stores the blocks again whose leaves change with the commit's schemes. It must precede the
// commit's packs. A block without a good copy becomes zero, so the point has its state hash only if
// the packs replace that block, as those of a resync commit do.
func (pb *pointBuilder) convert(ctx context.Context) error {
	for _, v := range pb.order {
		if span := v.converted(); !span.Empty() {
			if err := pb.convertVolume(ctx, v, span); err != nil {
				return err
			}
		}
	}

	// The packs must find the converted blocks in the index.
	if err := pb.write(); err != nil {
		return err
	}
	return pb.flush()
}

// convertVolume visits only the slots that have an entry, so the holes of a volume cost nothing.
func (pb *pointBuilder) convertVolume(ctx context.Context, v *newVolume, span leaf.Span) error {
	view := v.old.WithSalvage(pb.point.Group, v.id).ForIngestion().ForManyCalls()
	content := make([]byte, index.SlotBytes)

	var entry index.Slot
	for from := span.From; from < span.To; {
		if err := ctx.Err(); err != nil {
			return err
		}
		slot, found, err := pb.reader.Next(view.Volume(), uint64(from/index.SlotBlocks), pb.base.Number, &entry)
		if err != nil || !found {
			return err
		}

		first := max(from, int64(slot)*index.SlotBlocks)
		from = min(span.To, int64(slot+1)*index.SlotBlocks)
		if first >= from {
			return nil
		}

		blocks := entry[first%index.SlotBlocks:][:from-first]
		if err := view.ReadIntact(content[:len(blocks)*leaf.BlockSize], uint64(first)); err != nil {
			return err
		}
		if err := pb.rewrite(v, uint64(first), blocks, content); err != nil {
			return err
		}
	}

	return nil
}

// rewrite adds stored blocks to the point again, with their classes. They start at block first.
func (pb *pointBuilder) rewrite(v *newVolume, first uint64, blocks []index.Block, content []byte) error {
	for i := range blocks {
		if blocks[i].IsZero() {
			continue
		}

		b, err := pb.block(v, first+uint64(i), true)
		if err != nil {
			return err
		}
		pb.fill(b, true)
		copy(b.data[:], content[i*leaf.BlockSize:])
		b.class = blocks[i].Class
	}

	v.touched.add(int64(first)*leaf.BlockSize, int64(len(blocks))*leaf.BlockSize)
	return pb.flushIfFull()
}
