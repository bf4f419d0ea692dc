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
	scheme, err := commonScheme(ctx, a, b)
	if err != nil {
		return err
	}

	next := off
	return target.Content(off, end-off, step, func(data, n int64) error {
		for next = max(next, data-data%leaf.BlockSize); next < data+n; next += step {
			first, count := next/leaf.BlockSize, blockdiff.Blocks(min(step, end-next))
			was, err := a.leaves(ctx, scheme, first, count)
			if err != nil {
				return err
			}

			is, err := b.leaves(ctx, scheme, first, count)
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

// commonScheme returns a keyed scheme, in which the provider has stored as many of the devices'
// leaves as possible. It computes the others.
func commonScheme(ctx context.Context, devices ...*Device) (leaf.Scheme, error) {
	ctx, cancel := context.WithTimeout(ctx, ReadTimeout)
	defer cancel()

	for _, d := range devices {
		reply, err := d.calls.ExplainPoint(ctx, &rpc.ExplainPointRequest{Point: d.Point})
		if err != nil {
			return leaf.Scheme{}, apierr.FromCluster(err)
		}

		for _, v := range reply.GetVolumes() {
			if scheme, err := rpc.ToScheme(v.GetScheme()); err != nil || !scheme.Key.IsZero() {
				return scheme.Key.Scheme(), err
			}
		}
	}

	return leaf.NewKey().Scheme(), nil
}

// leaves returns the provider's leaves of d. Blocks beyond its end are zero.
func (d *Device) leaves(ctx context.Context, scheme leaf.Scheme, first, count int64) ([]leaf.Leaf, error) {
	ctx, cancel := context.WithTimeout(ctx, ReadTimeout)
	defer cancel()
	view, err := d.view(ctx)
	if err != nil {
		return nil, err
	}
	leaves, err := view.In(scheme).Leaves()(ctx, first, count)
	return leaves, apierr.FromCluster(err)
}
