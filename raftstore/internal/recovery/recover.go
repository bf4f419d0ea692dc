package recovery

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/replica"
)

// ErrWouldDrop means that a recovery has stopped, because it cannot keep all retained points.
var ErrWouldDrop = errors.New("the recovery would drop retained recovery points")

// objectsLost is the gap in the object numbers after a recovery that drops points. A missing
// manifest may use those numbers.
const objectsLost = 1 << 24

// Outcome is the result of Source.Recover.
type Outcome struct {
	Result
	IndexKept bool      // the node's index was intact, and is still in place
	Dropped   []Dropped // also set with ErrWouldDrop
}

// Recover installs the index of the recovered node, gives the bucket a new identity, and returns
// the cluster's State. It fills in the fields of in that describe the stored data. Unless
// acceptLoss is set, it returns ErrWouldDrop instead of dropping a retained point.
func (r *Source) Recover(ctx context.Context, in *meta.RecoveryInput, acceptLoss bool, report func(done, of int64)) (_ *meta.State, out Outcome, err error) {
	m := r.manifests
	e := &evidence{saved: in.Saved, manifests: m, objects: newObjectTable(slices.Concat(m.earlier, in.Saved, m.states))}
	chosen, err := r.chooseIndex(ctx, e, report)
	if err != nil {
		return nil, out, err
	}
	if e.rebuild != nil {
		defer func() { err = errors.Join(err, e.rebuild.Discard()) }()
	}
	if out.IndexKept = chosen == e.intact; !out.IndexKept {
		out.Rebuilt = e.rebuild.Rebuilt
	}

	in.LeafKey = e.leafKey()
	in.LastObject = max(e.objects.last, chosen.LastObject)

	if out.Dropped, _ = e.droppedBy(chosen); len(out.Dropped) > 0 {
		if !acceptLoss {
			out.Damaged = slices.AppendSeq(out.Damaged, maps.Values(m.unreadable))
			out.Damaged = slices.AppendSeq(out.Damaged, maps.Values(e.objects.lost(m.sizes)))
			return nil, out, ErrWouldDrop
		}
		if out.Held, err = r.preserve(ctx, in, out.Dropped); err != nil {
			return nil, out, err
		}
	}

	if !out.IndexKept {
		if err := e.rebuild.Install(len(out.Dropped) > 0); err != nil {
			return nil, out, err
		}
		out.Kept = e.rebuild.Kept
	}

	out.Points = len(chosen.Points)
	if err := r.findLost(ctx, e.objects, replica.Inspection{
		AllPacks: out.IndexKept,
		Packs:    out.DamagedPacks,
		Progress: report,
	}, &out.Result); err != nil {
		return nil, out, err
	}

	s, err := r.state(ctx, in, chosen, e.objects)
	return s, out, err
}

// chooseIndex completes e, and returns the contents of the node's own index, unless a rebuilt one
// has more of the points.
func (r *Source) chooseIndex(ctx context.Context, e *evidence, report func(done, of int64)) (_ *index.Contents, err error) {
	if err := e.objects.addUnlisted(ctx, r.manifests); err != nil {
		return nil, err
	}
	if e.intact, err = replica.IntactIndex(ctx, r.opt); err != nil {
		return nil, err
	}

	usable := false
	if e.intact != nil {
		needed, known := e.objects.neededBy(e.intact)
		usable = known && (len(needed) == 0 || len(r.manifests.sizes) > 0) // with an empty bucket, the gateways must start over
	}

	if _, lacks := e.droppedBy(e.intact); usable && lacks == 0 && !e.bucketMayHaveMore() && !replica.HasKeptPacks(r.opt) {
		return e.intact, nil
	}
	if e.rebuild, err = replica.PrepareRebuild(ctx, r.opt, r.manifests.index, report); err != nil {
		return nil, err
	}

	_, intactLacks := e.droppedBy(e.intact)
	_, rebuiltLacks := e.droppedBy(e.rebuild.Contents)
	if usable && cmp.Or(intactLacks-rebuiltLacks, len(e.rebuild.Contents.Points)-len(e.intact.Points)) <= 0 {
		return e.intact, e.rebuild.Discard()
	}
	return e.rebuild.Contents, nil
}

// preserve keeps the names, the numbers and the objects of the dropped points for a later recovery.
// It returns the directory of the hold in the bucket, if there is one.
func (r *Source) preserve(ctx context.Context, in *meta.RecoveryInput, dropped []Dropped) (held string, err error) {
	in.Dropped = map[ident.GroupID]uint64{}
	for _, d := range dropped {
		in.Dropped[d.Group] = d.newest
	}
	if err := saveEarlier(r.opt.Dir, in.Saved); err != nil || r.manifests.bucket == nil {
		return "", err
	}
	in.LastObject += min(objectsLost, (meta.MaxObjectNumber-in.LastObject)/2)
	return r.hold(ctx, in.LastObject)
}

func (r *Source) state(ctx context.Context, in *meta.RecoveryInput, c *index.Contents, objects *objectTable) (*meta.State, error) {
	for _, p := range c.Points {
		in.Points = append(in.Points, meta.SurvivingPoint{Group: p.Group, Number: p.Number, Commit: string(p.Commit)})
	}

	in.Unlisted, _ = objects.neededBy(c) // chooseIndex has checked that they are known
	in.Objects = map[uint32]bool{}
	for _, o := range in.Unlisted {
		in.Objects[o.Number] = true
	}

	in.Manifests, in.Earlier = r.manifests.states, slices.Concat(readEarlier(r.opt.Dir, r.opt.Logger), r.manifests.earlier)
	if b := r.manifests.bucket; b != nil {
		in.Bucket = ident.NewUUID()
		// From here on, any node of the old cluster that is still running finds that the bucket is
		// not its own.
		if err := b.Rename(ctx, in.Bucket); err != nil {
			return nil, err
		}
	}

	return in.State()
}
