package pointdev

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/blockdiff"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
)

// Changed calls visit, in address order, with the runs of blocks in [off, end) in which one volume
// differs between two points. Either point may be the older one. The provider lists the runs from
// its index.
func Changed(ctx context.Context, a, b *Device, off, end int64, visit func(target.Range) error) error {
	off -= off % leaf.BlockSize
	if a.Volume != b.Volume || !bytes.Equal(a.Point.GetGroup(), b.Point.GetGroup()) {
		return changedByLeaves(ctx, a, b, off, end, visit)
	}

	for end = min(end, max(a.size, b.size)); off < end; {
		x, err := b.explainSince(ctx, a, off, end)
		if errors.Is(err, rpc.ErrBadRequest) { // only the provider knows the order of two points
			a, b = b, a
			x, err = b.explainSince(ctx, a, off, end)
		}

		if err != nil || !bytes.Equal(x.GetSince().GetDigest(), a.Point.GetDigest()) { // the node is old, or lacks one of the points
			return changedByLeaves(ctx, a, b, off, end, visit)
		}

		next := x.GetEnd()
		for _, c := range x.GetChunks() {
			r := target.Range{Off: c.GetOffset(), Len: c.GetLength()}
			if err := visit(r); err != nil {
				return err
			}
			if x.GetOmitted() > 0 {
				next = r.End()
			}
		}

		if next <= off {
			return fmt.Errorf("%w: the provider's list of the changes of %s ends at %d", target.ErrIO, b.Name, off)
		}

		off = next
	}

	return nil
}

func (d *Device) explainSince(ctx context.Context, older *Device, off, end int64) (*rpc.ExplainPointReply, error) {
	ctx, cancel := context.WithTimeout(ctx, ReadTimeout)
	defer cancel()
	return d.calls.ExplainPoint(ctx, &rpc.ExplainPointRequest{
		Point:  d.Point,
		Volume: d.Volume.UUID[:],
		Since:  older.Point,
		Offset: off,
		Length: end - off,
	})
}

// changedByLeaves is Changed for points that no index relates, such as those of a volume that has
// moved to another group.
func changedByLeaves(ctx context.Context, a, b *Device, off, end int64, visit func(target.Range) error) error {
	const step = 64 << 20
	next := off
	return target.Content(off, end-off, step, func(data, n int64) error {
		for next = max(next, data-data%leaf.BlockSize); next < data+n; next += step {
			first, count := next/leaf.BlockSize, blockdiff.Blocks(min(step, end-next))
			was, err := a.leaves(ctx, first, count)
			if err != nil {
				return err
			}

			is, err := b.leaves(ctx, first, count)
			if err != nil {
				return err
			}

			for at, run := range blockdiff.Runs(is, was) {
				if err := visit(target.Range{Off: next + at*leaf.BlockSize, Len: int64(len(run)) * leaf.BlockSize}); err != nil {
					return err
				}
			}
		}

		return nil
	}, a, b)
}

// leaves returns leaves that the provider has stored for d. Blocks beyond its end are zero.
func (d *Device) leaves(ctx context.Context, first, count int64) ([]leaf.Leaf, error) {
	ctx, cancel := context.WithTimeout(ctx, ReadTimeout)
	defer cancel()
	view, err := d.view(ctx)
	if err != nil {
		return nil, err
	}
	leaves, err := view.Leaves()(ctx, first, count)
	return leaves, apierr.FromCluster(err)
}
