package point

import (
	"context"
	"errors"
	"fmt"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/target"
)

const (
	explainSlotsMax = 1 << 20 // changed slots that one call examines: 64 GiB
	explainTries    = 8       // attempts, in case the point to compare with is forgotten meanwhile
)

// Explain lists at most limit runs of blocks that the point changed in [off, off+n) of the volume.
// An n of 0 means up to the end. A block that was rewritten with the same content does not count as
// changed. At most the first 64 GiB of changes are examined, and less if blocks must be read.
func (p *Reader) Explain(ctx context.Context, v ident.VolumeID, off, n int64, limit int) (store.Explanation, error) {
	to, err := p.view(v)
	if err != nil {
		return store.Explanation{}, err
	}
	if n == 0 {
		n = max(to.Size()-off, 0)
	}
	if err := target.CheckRange(off, n, to.Size()); err != nil {
		return store.Explanation{}, err
	}

	for range explainTries {
		var x store.Explanation
		if x, err = p.explain(ctx, v, to, off, off+n, limit); !errors.Is(err, store.ErrNotIngested) {
			return x, err
		}
		if err := p.check(); err != nil {
			return store.Explanation{}, err
		}
	}

	return store.Explanation{}, err
}

// ExplainSince is like Explain, but lists the differences from any older point of the group. It
// returns store.ErrNotIngested if that point is no longer stored.
func (p *Reader) ExplainSince(ctx context.Context, v ident.VolumeID, since ident.Point, off, n int64, limit int) (store.Explanation, error) {
	to, err := p.view(v)
	if err != nil {
		return store.Explanation{}, err
	}
	if n == 0 {
		n = max(to.Size()-off, 0)
	}
	if err := target.CheckRange(off, n, to.Size()); err != nil {
		return store.Explanation{}, err
	}

	q, err := Open(p.s, p.groups, since)
	if err != nil {
		return store.Explanation{}, err
	}
	if since.Group != p.stored.Group || q.stored.Number > p.stored.Number {
		return store.Explanation{}, fmt.Errorf("%w: point %v is not older than %v", target.ErrOutOfRange, since, p.Identity())
	}

	var from *store.View
	if q.stored.Find(v) != nil {
		if from, err = q.view(v); err != nil {
			return store.Explanation{}, err
		}
	}

	x, err := store.Diff(ctx, from, to, off, off+n, limit, explainSlotsMax)
	if err != nil {
		return store.Explanation{}, fmt.Errorf("explain point %v since %v: %w", p.Identity(), since, err)
	}

	x.Since = since
	return x, errors.Join(q.check(), p.check())
}

// Content lists the non-zero blocks in [off, off+n) of the volume, in the format of Explain. Each
// run has the class of the change that wrote it, in whichever epoch that was.
func (p *Reader) Content(ctx context.Context, v ident.VolumeID, off, n int64, limit int) (store.Explanation, error) {
	to, err := p.view(v)
	if err != nil {
		return store.Explanation{}, err
	}
	if n == 0 {
		n = max(to.Size()-off, 0)
	}
	if err := target.CheckRange(off, n, to.Size()); err != nil {
		return store.Explanation{}, err
	}

	x, err := store.Diff(ctx, nil, to, off, off+n, limit, explainSlotsMax)
	if err != nil {
		return store.Explanation{}, fmt.Errorf("content of point %v: %w", p.Identity(), err)
	}
	return x, p.check()
}

// explain returns store.ErrNotIngested if p, or the point that it is compared with, was forgotten
// meanwhile.
func (p *Reader) explain(ctx context.Context, v ident.VolumeID, to *store.View, off, end int64, limit int) (store.Explanation, error) {
	since, complete, err := p.before()
	if err != nil {
		return store.Explanation{}, err
	}

	var from *store.View
	if since != nil && since.stored.Find(v) != nil {
		if from, err = since.view(v); err != nil {
			return store.Explanation{}, err
		}
	}

	x, err := store.Diff(ctx, from, to, off, end, limit, explainSlotsMax)
	if err != nil {
		return store.Explanation{}, fmt.Errorf("explain point %v: %w", p.Identity(), err)
	}

	x.Complete = complete
	if since != nil {
		x.Since, err = since.Identity(), since.check()
	}
	return x, errors.Join(err, p.check())
}

// before returns the point to compare p with. That is the base of p's epoch if it is stored.
// Otherwise it is the nearest stored point, and complete is false. since is nil if p is the first
// point or no earlier point is stored.
func (p *Reader) before() (since *Reader, complete bool, err error) {
	previous := p.stored.Decoded.Previous
	if previous.IsZero() {
		return nil, true, nil
	}

	since, err = Open(p.s, p.groups, previous)
	if !errors.Is(err, store.ErrNotIngested) {
		return since, true, err
	}

	rec, err := p.s.Index.Points.Before(p.stored.Group, p.stored.Number)
	if store.IsNoPoint(err) {
		return nil, false, nil
	}
	if err != nil {
		return nil, false, err
	}

	since, err = Open(p.s, p.groups, rec.Point)
	return since, false, err
}
