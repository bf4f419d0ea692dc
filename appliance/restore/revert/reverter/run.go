package reverter

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/noreturn"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/blocksync"
	"github.com/weirstor/weir/replicate/rpc"
)

// Run performs a revert. It returns when the result is on the gateway's stable storage and hosts
// may attach; the epoch that ends at end commits it. ctx can interrupt it only before the first
// write. Run supersedes a revert that has stopped half way.
func (r *Reverter) Run(ctx context.Context, q Request) (out api.Revert, end ident.Seq, err error) {
	if err := r.claim(); err != nil {
		return out, 0, err
	}
	defer r.release()

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(r.life, cancel)()

	items, out, err := r.plan(q)
	if err == nil {
		err = r.checkConfirmed(q, items)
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
		r.opt.Group.SetSpan(r.latest().Span) // prepare may have opened one
		return out, 0, err
	}

	out.Before = rec.Before
	if q.Writing != nil {
		q.Writing()
	}

	err = r.finish(rec, q.Report)
	return out, r.latest().Span.End, err
}

// reserve keeps hosts from attaching the volumes, including those that are not recreated yet. Each
// volume gets its own reservation, which outlasts a revert that stops half way.
func (r *Reverter) reserve(ctx context.Context, items []item) error {
	var volumes []ident.UUID
	for _, it := range items {
		volumes = append(volumes, it.id.UUID)
	}

	release, err := r.opt.Access.Guard(ctx, beingReverted, volumes...)
	if err != nil {
		return err
	}
	defer release()

	for _, id := range volumes {
		r.opt.Access.Reserve(ctx, id, beingReverted)
	}

	return nil
}

func (r *Reverter) unreserve(items []item) {
	for _, it := range items {
		if !r.halfWritten(it.id) {
			r.opt.Access.Unreserve(it.id.UUID)
		}
	}
}

// prepare performs all steps before the first write, and returns the record to finish. It stores
// the amount of differing data in told.
func (r *Reverter) prepare(ctx context.Context, q Request, items []item, told []api.RevertVolume) (rec record, err error) {
	var present replicate.RetainedPoint // zero if the provider does not have the volumes' present state
	if stopped := r.latest(); stopped.Span.Open() {
		rec.Span, rec.Before = stopped.Span, stopped.Before
	}

	switch {
	case q.DiscardUnsent:
		if rec.Span, err = r.opt.Group.SpanBacklog(); err != nil {
			return rec, fmt.Errorf("nothing was reverted: %w", err)
		}
		q.Requeue()
	case !rec.Span.Open():
		q.Report(api.Progress{What: StepKeep})
		if rec.Before, present, err = q.KeepPresent(ctx); err != nil {
			return rec, err
		}
	}

	name := patchPrefix + ident.NewUUID().String()
	f, err := r.opt.Files.FS().Create(filepath.Join(r.opt.Dir, name))
	if err != nil {
		return rec, err
	}
	defer f.Close()

	p := &patch{fs: r.opt.Files.FS(), dir: r.opt.Dir, file: f}
	changes := changesUpTo(ctx, q, items, present)
	for i, it := range items {
		if told[i].Bytes, err = it.fetch(ctx, q, changes[i], p); err != nil {
			return rec, fmt.Errorf("nothing was reverted: volume %s: %w", it.was.Name, err)
		}
		rec.Volumes = append(rec.Volumes, it.id)
	}

	if err := errors.Join(f.Datasync(), ctx.Err()); err != nil {
		return rec, fmt.Errorf("nothing was reverted: %w", err)
	}
	if err := noreturn.Pass(ctx); err != nil {
		return rec, fmt.Errorf("nothing was reverted: %w", err)
	}

	rec.To, rec.Patch, rec.PatchBytes = q.To.Point.End, name, p.size
	if rec.Span, err = r.begin(ctx, q, items, rec.Span); err != nil {
		return rec, fmt.Errorf("nothing was reverted: %w", err)
	}
	return rec, nil
}

// begin recreates deleted volumes, and begins a span unless span is already open. If it fails, the
// volumes are deleted again.
func (r *Reverter) begin(ctx context.Context, q Request, items []item, span intercept.Span) (intercept.Span, error) {
	if err := r.checkConfirmed(q, items); err != nil { // the fetch may have taken hours
		return span, err
	}
	if q.Making == nil || !slices.ContainsFunc(items, func(it item) bool { return it.volume == nil }) {
		return r.beginSpan(ctx, q, items, span)
	}
	err := q.Making(func() (err error) {
		span, err = r.beginSpan(ctx, q, items, span)
		return err
	})
	return span, err
}

func (r *Reverter) beginSpan(ctx context.Context, q Request, items []item, span intercept.Span) (intercept.Span, error) {
	made, err := r.recreate(ctx, q, items)
	if err == nil && !span.Open() {
		span, err = r.opt.Group.BeginSpan()
	}
	if err != nil {
		for _, name := range made {
			deleteErr := r.opt.Group.DeleteVolume(name)
			err = errors.Join(err, deleteErr)
		}
	}
	return span, err
}

// recreate creates the volumes that were deleted, and returns the names of those that it created,
// even with an error. A volume without access rules inherits those of the volume whose content it
// receives.
func (r *Reverter) recreate(ctx context.Context, q Request, items []item) (made []string, err error) {
	previous := r.latest()
	previous.Recreating = nil

	for _, it := range items {
		if it.volume == nil {
			previous.Recreating = append(previous.Recreating, it.id)
		}
	}

	if previous.Recreating != nil {
		if err := previous.store(r.opt.Files, r.opt.Dir); err != nil {
			return nil, err
		}
	}

	for _, it := range items {
		if it.volume == nil {
			if err := q.elsewhere(it.was.Name); err != nil { // the name may have been taken since the plan was made
				return made, err
			}

			if _, err := r.opt.Group.CreateVolume(intercept.VolumeSpec{
				ID:        it.id,
				Name:      it.was.Name,
				Size:      it.was.Size,
				BlockSize: it.was.BlockSize,
			}); err != nil {
				return made, fmt.Errorf("recreating volume %s: %w", it.was.Name, err)
			}

			made = append(made, it.was.Name)
		}

		if !r.inheritsRules(it) {
			continue
		}

		rules := r.opt.Access.Rules(it.was.Volume.UUID)
		rules.Revision = 0
		if _, err := r.opt.Access.Set(ctx, it.id.UUID, it.was.Name, rules); err != nil {
			return made, fmt.Errorf("access rules of volume %s: %w", it.was.Name, err)
		}
	}

	return made, nil
}

// changesUpTo returns what has changed in each volume between the revert's point and present, which
// is the volumes' current state. The result is nil for a volume whose changes are unknown.
func changesUpTo(ctx context.Context, q Request, items []item, present replicate.RetainedPoint) []*blocksync.Changes {
	sources := make([]*blocksync.Source, len(items))
	for i, it := range items {
		if now, same := it.at(present); same {
			sources[i] = q.Provider.Source(present.Point, now, nil)
		}
	}

	all := blocksync.ChangesOfEach(ctx, sources, rpc.FromPoint(q.To.Point))
	for i, changes := range all {
		if changes != nil {
			changes.State = sources[i].State()
		}
	}
	return all
}

// fetch adds the volume's differences to p, and returns their size in bytes. It compares only the
// changes, or the whole volume if they are nil or incomplete. It also does so for a single volume
// without changes, because such a revert can only be meant to repair damage on the gateway.
func (it item) fetch(ctx context.Context, q Request, changes *blocksync.Changes, p *patch) (differ int64, err error) {
	source, dst := q.Provider.Source(q.To.Point, it.was, nil), it.destination()
	var writing sync.Mutex
	dst.Write = func(off, n int64, data []byte) error {
		writing.Lock()
		defer writing.Unlock()
		differ += n
		return p.add(write{it.id, off, n, data})
	}

	var done, total int64
	dst.Progress = func(n int64) {
		done += n
		q.Report(api.Progress{What: StepFetch, Done: done, Total: total, Unit: "bytes"})
	}

	if changes != nil && (changes.Bytes > 0 || q.Volume == "") {
		total = changes.Bytes
		if err := source.Sync(ctx, dst, changes); !errors.Is(err, blocksync.ErrMismatch) {
			return differ, err
		}
	}

	differ, done, total = 0, 0, dst.Size
	if err = source.Sync(ctx, dst, nil); errors.Is(err, blocksync.ErrMismatch) {
		err = api.Advise(fmt.Errorf("%w: %w", api.ErrDiffers, err), "weir scrub finds and repairs damage at the provider")
	}
	return differ, err
}
