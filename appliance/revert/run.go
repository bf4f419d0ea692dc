package revert

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate"
)

// Run reverts, and returns when that is on the gateway's stable storage and hosts may attach; it is committed with the epoch that ends at
// end. ctx interrupts it only before anything is written. It takes the place of a revert that has stopped half way.
func (r *Reverter) Run(ctx context.Context, q Request) (out api.Revert, end ident.Seq, err error) {
	if err := r.claim(); err != nil {
		return out, 0, err
	}
	defer r.release()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(r.life, cancel)()

	items, out, err := r.plan(q)
	if err == nil && !q.Yes {
		err = r.nobodyWaits(out.Others)
	}
	if err != nil {
		return out, 0, err
	}
	defer r.unreserve(items)
	if err := r.reserve(ctx, items); err != nil {
		return out, 0, err
	}
	rec, err := r.prepare(ctx, q, items, out.Volumes)
	if err != nil {
		return out, 0, err
	}
	out.Before, out.Warnings = rec.Before, r.departures(items)
	err = r.finish(rec, q.Report)
	return out, r.latest().Span.End, err
}

// reserve keeps hosts out of the volumes that are there. None is cut off for it: an initiator comes back by itself, with its cache.
func (r *Reverter) reserve(ctx context.Context, items []item) error {
	for _, it := range items {
		if it.volume == nil {
			continue
		}
		if p := r.opt.Access.Reserve(ctx, it.volume.ID().UUID, beingReverted); p != nil {
			return api.Advise(fmt.Errorf("%w: volume %s is attached by %s (session %d)", api.ErrConflict, p.Name, p.Client, p.ID),
				"unmount and detach it there, or shut that machine down; then give the command again")
		}
	}
	return nil
}

func (r *Reverter) unreserve(items []item) {
	for _, it := range items {
		if it.volume != nil && !r.halfWritten(it.volume) {
			r.opt.Access.Unreserve(it.volume.ID().UUID)
		}
	}
}

// prepare does all that comes before the first write, and returns the record to finish. It notes in told what differs.
func (r *Reverter) prepare(ctx context.Context, q Request, items []item, told []api.RevertVolume) (rec record, err error) {
	var present replicate.Kept // none when the volumes are half written
	if stopped := r.latest(); stopped.Span.Open() {
		rec.Span, rec.Before = stopped.Span, stopped.Before
	} else {
		q.Report(api.Progress{What: StepKeep})
		if rec.Before, present, err = q.KeepPresent(ctx); err != nil {
			return rec, err
		}
	}
	if err := r.recreate(ctx, items); err != nil {
		return rec, err
	}
	f, err := os.CreateTemp(r.opt.Dir, patchPrefix)
	if err != nil {
		return rec, err
	}
	defer f.Close()
	p := &patch{file: f}
	for i, it := range items {
		if told[i].Bytes, err = it.fetch(ctx, q, present, p); err != nil {
			return rec, fmt.Errorf("nothing was reverted: volume %s: %w", it.was.Name, err)
		}
		rec.Volumes = append(rec.Volumes, it.volume.ID())
	}
	if err := errors.Join(f.Sync(), ctx.Err()); err != nil {
		return rec, fmt.Errorf("nothing was reverted: %w", err)
	}
	rec.To, rec.Patch, rec.PatchBytes = q.To.Point.End, filepath.Base(f.Name()), p.size
	if !rec.Span.Open() {
		rec.Span, err = r.opt.Group.BeginSpan()
	}
	return rec, err
}

// recreate makes the volumes that were deleted. A volume without access rules gets those of the volume whose content it gets.
func (r *Reverter) recreate(ctx context.Context, items []item) (err error) {
	for i := range items {
		it := &items[i]
		if it.volume == nil {
			if it.volume, err = r.opt.Group.CreateVolume(intercept.VolumeSpec{Name: it.was.Name, Size: it.was.Size, BlockSize: it.was.BlockSize}); err != nil {
				return fmt.Errorf("making volume %s anew: %w", it.was.Name, err)
			}
		}
		id, rules := it.volume.ID().UUID, r.opt.Access.Rules(it.was.Volume.UUID)
		if rules.Revision == 0 || r.opt.Access.Rules(id).Revision != 0 {
			continue
		}
		rules.Revision = 0
		if _, err := r.opt.Access.Set(ctx, id, it.was.Name, rules); err != nil {
			return fmt.Errorf("access rules of volume %s: %w", it.was.Name, err)
		}
	}
	return r.reserve(ctx, items)
}

// fetch adds to p what differs of the volume, and returns how many bytes that are. It looks at what has changed up to the point present,
// which the volume shows; at all of the volume where that is not known, or was not all.
func (it item) fetch(ctx context.Context, q Request, present replicate.Kept, p *patch) (differ int64, err error) {
	rewind := &replicate.Rewind{Content: q.Provider, Volume: it.volume, Point: q.To.Point, Was: it.was,
		Write: func(off, n int64, data []byte) error {
			differ += n
			return p.add(write{it.volume.ID(), off, n, data})
		},
		Report: func(done, total int64) {
			q.Report(api.Progress{What: StepFetch, Done: done, Total: total, Unit: "bytes"})
		}}
	if now, same := it.at(present); same {
		if ranges, err := replicate.Changed(ctx, q.Provider, q.To.Point, present.Point, now.Volume, now.Size); err == nil {
			if err := rewind.Within(ctx, ranges, now.State); !errors.Is(err, replicate.ErrStateMismatch) {
				return differ, err
			}
		}
	}
	differ = 0
	if err = rewind.All(ctx); errors.Is(err, replicate.ErrStateMismatch) {
		err = api.Advise(fmt.Errorf("%w: %w", api.ErrDiffers, err), "weir scrub finds and repairs damage at the provider")
	}
	return differ, err
}
