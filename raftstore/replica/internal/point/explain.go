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
	explainSlotsMax = 1 << 20 // changed slots that one call looks at: 64 GiB of changes
	explainTries    = 8       // points to compare with that are forgotten meanwhile
)

// Explain lists what the point changed in [off, off+n) of the volume, 0 for n being to the end, at most limit runs. A
// block that was written with what it had before has not changed. Where more than 64 GiB have changed, it looks at
// the first of them.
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

// ExplainSince lists like Explain what differs between an older point of the group and this one, whatever lies between them.
// ErrNotIngested when the older one is not stored any more.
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
	if since.Group != p.h.Group || q.h.Number > p.h.Number {
		return store.Explanation{}, fmt.Errorf("%w: point %v is not older than %v", target.ErrOutOfRange, since, p.Identity())
	}
	var from *store.View
	if q.h.Find(v) != nil {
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

// Content lists what is not zero in [off, off+n) of the volume at the point, as Explain lists changes: with the class of
// the change that brought it, in whichever epoch that was.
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

// explain returns ErrNotIngested when p, or the point that it is compared with, was forgotten meanwhile.
func (p *Reader) explain(ctx context.Context, v ident.VolumeID, to *store.View, off, end int64, limit int) (store.Explanation, error) {
	since, complete, err := p.before()
	if err != nil {
		return store.Explanation{}, err
	}
	var from *store.View
	if since != nil && since.h.Find(v) != nil {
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

// before returns the point that p is to be compared with: the one that p's epoch was built on, or, complete being false,
// the nearest that is stored. It is nil for the first point, and when nothing before p is stored.
func (p *Reader) before() (since *Reader, complete bool, err error) {
	previous := p.h.Decoded.Previous
	if previous.IsZero() {
		return nil, true, nil
	}
	since, err = Open(p.s, p.groups, previous)
	if !errors.Is(err, store.ErrNotIngested) {
		return since, true, err
	}
	rec, err := p.s.Index.Points.Before(p.h.Group, p.h.Number)
	if store.IsNoPoint(err) {
		return nil, false, nil
	}
	if err != nil {
		return nil, false, err
	}
	since, err = Open(p.s, p.groups, rec.Point)
	return since, false, err
}
