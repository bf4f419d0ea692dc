package reverter

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/blocksync"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
)

// Request is one revert.
type Request struct {
	To       replicate.RetainedPoint // the caller keeps this point pinned
	Volume   string                  // "" for all volumes of To
	Yes      bool                    // as in api.RevertRequest
	Provider replicate.Content
	Report   func(api.Progress)

	// DiscardUnsent skips KeepPresent, and commits the group's backlog together with the revert, so
	// that what the revert overwrites is never sent. Requeue must then stop the upload that is in
	// progress.
	DiscardUnsent bool
	Requeue       func()

	// Writing, if set, is called before the first write.
	Writing func()

	// Elsewhere, if set, refuses a volume name that another group has.
	Elsewhere func(volume string) error

	// Making, if set, must call create, which recreates deleted volumes, while no other volume can
	// take a name.
	Making func(create func() error) error

	// KeepPresent commits the group's present state as a named point, and waits until the provider
	// can read it.
	KeepPresent func(ctx context.Context) (name string, p replicate.RetainedPoint, err error)
}

// item is one volume of a revert. Volumes are matched by name, and namesake says whether that is
// all they share.
type item struct {
	was    chain.VolumeState
	volume *intercept.Volume // nil if it was deleted
	id     ident.VolumeID    // ID of volume, or of the volume that will be created
}

// namesake reports whether the item's volume is not the point's volume, nor one that a revert has
// recreated from it.
func (it item) namesake() bool { return !it.id.SameLineage(it.was.Volume) }

// destination describes the present content of the volume. A deleted volume is empty.
func (it item) destination() blocksync.Destination {
	if v := it.volume; v != nil {
		return blocksync.Destination{Size: v.Size(), DataFrom: v.DataFrom, Read: v.Inspect}
	}
	return blocksync.Destination{
		Size:     it.was.Size,
		DataFrom: func(_, end int64) int64 { return end },
		Leaves:   func(_ context.Context, _, count int64) ([]leaf.Leaf, error) { return make([]leaf.Leaf, count), nil },
	}
}

// plan finds the volumes of a request, and describes them in the same order. It includes the
// volumes of an unfinished revert.
func (r *Reverter) plan(q Request) (items []item, out api.Revert, err error) {
	var names, there []string
	for _, was := range q.To.Volumes {
		there = append(there, was.Name)
	}

	if names = slices.Clone(there); q.Volume != "" {
		names = []string{q.Volume}
	}

	for _, v := range r.opt.Group.Volumes() {
		switch {
		case slices.Contains(names, v.Name()):
		case r.halfWritten(v.ID()):
			names = append(names, v.Name())
		default:
			out.Others = append(out.Others, v.Name())
		}
	}

	for _, name := range names {
		i := slices.Index(there, name)
		if i < 0 {
			return nil, out, api.Advise(fmt.Errorf("%w: volume %q in point %d", api.ErrNotFound, name, q.To.Point.End), "it has: %s", strings.Join(there, ", "))
		}

		it := item{was: q.To.Volumes[i], id: q.To.Volumes[i].Volume.Recreated()}
		if v, err := r.opt.Group.Volume(name); err == nil { // its only error is that there is none
			it.volume, it.id = v, v.ID()
		} else if err := q.elsewhere(name); err != nil && q.Volume != "" {
			return nil, out, err
		} else if err != nil {
			out.Others = append(out.Others, name)
			continue
		}

		if err := it.possible(); err != nil {
			return nil, out, err
		}

		items, out.Volumes = append(items, it), append(out.Volumes, api.RevertVolume{
			Name:     name,
			Deleted:  it.volume == nil,
			Namesake: it.namesake(),
		})

		if it.namesake() {
			out.Warnings = append(out.Warnings, r.namesakeText(it))
		}
	}

	if q.DiscardUnsent {
		out.Discarded = r.opt.Group.PendingNames()
	}
	return items, out, nil
}

func (q Request) elsewhere(volume string) error {
	if q.Elsewhere == nil {
		return nil
	}
	return q.Elsewhere(volume)
}

func (r *Reverter) halfWritten(v ident.VolumeID) bool {
	rec := r.latest()
	return rec.Span.Open() && slices.Contains(rec.Volumes, v)
}

func (it item) possible() error {
	switch v := it.volume; {
	case it.was.Partial:
		return api.Advise(fmt.Errorf("%w: the first sync of volume %s was not complete at that point", api.ErrConflict, it.was.Name), "choose a later one")
	case v != nil && (v.Size() < it.was.Size || v.BlockSize() != it.was.BlockSize):
		return api.WithAdvice(fmt.Errorf("%w: %s was another volume at that point, of %d bytes in blocks of %d, and does not fit into this one",
			api.ErrConflict, it.was.Name, it.was.Size, it.was.BlockSize),
			api.Step("delete this one first, or use the point as a clone", "weir snapshot serve"))
	}
	return nil
}

// at returns the item's volume at a later point, or false if that point does not have the same
// volume.
func (it item) at(p replicate.RetainedPoint) (chain.VolumeState, bool) {
	i := slices.IndexFunc(p.Volumes, func(v chain.VolumeState) bool { return v.Volume == it.was.Volume })
	if i < 0 || it.volume == nil || it.volume.ID() != it.was.Volume {
		return chain.VolumeState{}, false
	}
	return p.Volumes[i], true
}

// DryRun reports what Run would do, assuming that nothing was written after the point newest.
func (r *Reverter) DryRun(ctx context.Context, q Request, newest replicate.RetainedPoint) (api.Revert, error) {
	items, out, err := r.plan(q)
	out.DryRun = true
	if err != nil {
		return out, err
	}

	asking, ctx := errgroup.WithContext(ctx)
	asking.SetLimit(blocksync.VolumesInFlight)
	for i, it := range items {
		now, same := it.at(newest)
		if !same || q.To.Point.Group != newest.Point.Group {
			out.Volumes[i].Bytes = it.was.Size
			continue
		}

		asking.Go(func() (err error) {
			source := q.Provider.Source(newest.Point, now, nil)
			out.Volumes[i].Bytes, err = source.BytesChangedSince(ctx, rpc.FromPoint(q.To.Point))
			return err
		})
	}

	return out, asking.Wait()
}
