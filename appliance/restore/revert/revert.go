package revert

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/noreturn"
	"github.com/weirstor/weir/admin/pointtime"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/machine/machinedef"
	"github.com/weirstor/weir/appliance/restore/revert/reverter"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/shell"
)

// Handler reverts volumes to a recovery point.
type Handler struct {
	groups Groups
}

// Groups is the part of group.Set that this package uses.
type Groups interface {
	BeginChange() (end func())
	CheckNameFree(name string, except *group.Home) error
	Find(name string) (*group.Group, error)
	LookUp(name string) (in *group.Group, found *intercept.Volume, err error)
	Serving() (out []*group.Group)
}

// New returns the service for the groups in a set.
func New(groups Groups) *Handler {
	return &Handler{groups: groups}
}

// Revert implements admin.Reverter.
func (s *Handler) Revert(ctx context.Context, group string, in api.RevertRequest, report func(api.Progress)) (api.Revert, error) {
	named, err := s.groups.Find(group)
	if err != nil {
		return api.Revert{}, err
	}

	x := revertRun{g: named, report: report}
	if g, v, err := s.groups.LookUp(in.Volume); err == nil && named.Home.Had(v.ID().String()) { // the volume may have moved to another group
		x.g = g
	}
	if err := x.g.CheckReplicating(); err != nil {
		return api.Revert{}, err
	}

	if !in.DryRun && !in.Time.IsZero() { // an assembly can take minutes, and must not hold up other operations
		if _, err := s.revertPoint(ctx, named, in, report); err != nil {
			return api.Revert{}, err
		}
	}

	op, do := gate.Op{Kind: gate.Revert}, revertRun.run
	if in.DryRun {
		op.Kind, do = gate.PreviewRevert, revertRun.dryRun
	}

	ctx, done, err := x.g.Gate.Begin(ctx, op)
	if err != nil {
		return api.Revert{}, err
	}
	defer done()

	to, err := s.revertPoint(ctx, named, in, report)
	if err != nil {
		return api.Revert{}, err
	}

	x.to = to.Point
	var backlog *api.RevertBacklog
	var asking sync.WaitGroup
	asking.Go(func() { backlog = x.backlog(ctx) })
	kept, release, err := x.pin(ctx, to.Point)
	asking.Wait()
	if err != nil {
		return api.Revert{}, err
	}
	defer release()

	out, err := do(x, ctx, reverter.Request{
		To:            kept,
		Volume:        in.Volume,
		Yes:           in.Yes,
		Provider:      x.g.Remote,
		Report:        report,
		KeepPresent:   x.keepPresent,
		DiscardUnsent: in.DiscardUnsent,
		Requeue:       x.g.Shipper.Requeue,
		Elsewhere:     func(volume string) error { return s.groups.CheckNameFree(volume, nil) },
		Making: func(create func() error) error {
			defer s.groups.BeginChange()()
			defer x.g.RecordVolumes()
			return create()
		},
	})

	out.To, out.Backlog = describe.Snapshot(to.group, to.Point, false), backlog
	out.To.Journal = to.Journal
	out.To.Coverage = to.Coverage
	if out.Uncommitted && x.g.Quota().Full {
		out.Warnings = append(out.Warnings, api.Step("the group is at its quota, so nothing is replicated until you delete snapshots or raise the quota with",
			"weir group quota "+shell.Word(x.g.Name)+" SIZE"))
	}

	return out, err
}

// foundPoint is a recovery point and the name of its group.
type foundPoint struct {
	group string
	cluster.Selected
}

// revertPoint finds the requested point in g. If that point lacks the volume, it returns the newest
// matching point from the volume's former groups.
func (s *Handler) revertPoint(ctx context.Context, g *group.Group, in api.RevertRequest, report func(api.Progress)) (foundPoint, error) {
	p, err := revertRun{g: g, report: report}.choose(ctx, in)
	v := group.VolumeIn(g.Path, in.Volume)
	same := func(x *rpc.VolumeState) bool {
		id, err := rpc.ToUUID(x.GetVolume())
		return err == nil && v.ID().SameLineage(ident.VolumeID{UUID: id})
	}

	failed := err != nil && !errors.Is(err, api.ErrNotFound)
	if v == nil || slices.ContainsFunc(p.Point.GetVolumes(), same) || failed {
		return foundPoint{g.Name, p}, err
	}

	var newest foundPoint
	for _, former := range s.groups.Serving() {
		if former == g || !former.Home.Had(v.ID().String()) {
			continue
		}
		old, err := revertRun{g: former, report: report}.choose(ctx, in)
		if err != nil && !errors.Is(err, api.ErrNotFound) {
			return foundPoint{}, err
		}
		if slices.ContainsFunc(old.Point.GetVolumes(), same) && old.Point.GetTime() > newest.Point.GetTime() {
			newest = foundPoint{former.Name, old}
		}
	}

	if newest.Point == nil {
		return foundPoint{g.Name, p}, err
	}

	newest.Coverage = newest.Coverage.OfFormerGroup()
	return newest, nil
}

// revertRun performs the parts of one revert that involve the gateway and the cluster.
type revertRun struct {
	g      *group.Group
	report func(api.Progress)
	to     *rpc.PointInfo // set once it is chosen
}

func (x revertRun) find(ctx context.Context, point string) (*rpc.PointInfo, error) {
	ctx, cancel := context.WithTimeout(ctx, cluster.CallTimeout)
	defer cancel()
	id := x.g.Path.ID()
	return cluster.FindPoint(ctx, x.g.Cluster.Calls, id.UUID[:], point)
}

// choose finds the requested point. A name takes precedence over a time.
func (x revertRun) choose(ctx context.Context, in api.RevertRequest) (cluster.Selected, error) {
	if in.Point != "" {
		p, err := x.find(ctx, in.Point)
		switch {
		case !errors.Is(err, api.ErrNotFound):
			return cluster.Selected{Point: p}, err
		case in.Time.IsZero():
			return cluster.Selected{}, pointtime.WithExamples(err)
		}
	}

	return x.g.Cluster.PointAt(ctx, x.g.Path.ID(), cluster.TimeQuery{
		Time:    in.Time,
		Preview: in.DryRun,
		Report:  x.report,
		Source:  x.g,
	})
}

// pin pins a point until release is called, and waits until the provider can read it.
func (x revertRun) pin(ctx context.Context, p *rpc.PointInfo) (kept replicate.RetainedPoint, release func(), err error) {
	if release, err = x.g.Shared.Pins.Pin(ctx, "a revert", p.GetPoint()); err != nil {
		return kept, nil, err
	}
	if kept, err = x.readable(ctx, p); err != nil {
		release()
	}
	return kept, release, err
}

// readable waits until a replica has ingested a point, which happens some time after the commit.
func (x revertRun) readable(ctx context.Context, p *rpc.PointInfo) (replicate.RetainedPoint, error) {
	kept, err := replicate.RetainedPointOf(p)
	if err != nil || len(kept.Volumes) == 0 || p.GetVerified() {
		return kept, err
	}

	for {
		if _, err := x.g.Remote.Leaves(ctx, kept.Point, kept.Volumes[0].Volume, kept.Volumes[0].Scheme, 0, 1); !errors.Is(err, rpc.ErrNotIngested) {
			return kept, apierr.FromCluster(err)
		}
		x.report(api.Progress{What: fmt.Sprintf("waiting for the provider to ingest point %d", kept.Point.End)})
		if backoff.Sleep(ctx, cluster.IngestPoll) != nil {
			return kept, apierr.Timeout(ctx, "the provider has not ingested the committed points")
		}
	}
}

// backlog returns the group's unsent writes and its quota.
func (x revertRun) backlog(ctx context.Context) *api.RevertBacklog {
	_, _ = x.g.Cluster.RefreshGroup(ctx, x.g.Path.ID()) // the cached status is good enough
	p := x.g.Path.Pending()
	out := &api.RevertBacklog{Bytes: p.Bytes + p.ActiveBytes, Overflow: p.Overflow, Quota: *x.g.Quota()}
	if p.Draining > 0 {
		out.Seconds = float64(out.Bytes) / p.Draining
	}
	return out
}

// keepPresent implements reverter.Request.KeepPresent. It waits for the backlog before it names a
// point, so that an attempt that is interrupted or refused meanwhile leaves no snapshot.
func (x revertRun) keepPresent(ctx context.Context) (name string, kept replicate.RetainedPoint, err error) {
	if err = x.g.CheckAccepted(ctx); err == nil {
		err = x.g.UnlessRefused(ctx, func(ctx context.Context) error {
			end, err := x.g.Path.Seal(ctx, "")
			if err == nil {
				_, err = x.g.AwaitCommit(ctx, end, func(p api.Progress) {
					p.What = reverter.StepKeep
					x.report(p)
				})
			}

			if err != nil {
				return fmt.Errorf("nothing was reverted: %s: %w", reverter.StepKeep, err)
			}

			name, kept, err = x.snapshotPresent(ctx)
			return err
		})
	}

	if errors.Is(err, group.ErrRefused) {
		err = api.Advise(fmt.Errorf("nothing was reverted, because the present state cannot be kept: %w", err),
			"add --no-undo to revert now and lose the unsent writes to these volumes; or %s", api.ProblemOf(err).Action)
	}

	return name, kept, err
}

// snapshotPresent commits the present state as a snapshot, and waits until the provider can read
// it.
func (x revertRun) snapshotPresent(ctx context.Context) (name string, kept replicate.RetainedPoint, err error) {
	for at := x.g.Proc.Clock.Now().UTC(); err == nil; at = at.Add(time.Second) { // until a name is free
		name = at.Format("before-revert-20060102-150405")
		_, err = x.find(ctx, name)
	}

	if _, err := x.g.MakeSafetyPoint(ctx, name); err != nil {
		return "", kept, fmt.Errorf("nothing was reverted: keeping the present state: %w", err)
	}

	p, err := x.find(ctx, name)
	if err == nil {
		kept, err = x.readable(ctx, p)
	}
	return name, kept, err
}

func (x revertRun) dryRun(ctx context.Context, q reverter.Request) (api.Revert, error) {
	p, err := cluster.NewestReadablePoint(ctx, x.g.Cluster.Calls, x.g.Path.ID())
	if err != nil {
		return api.Revert{}, err
	}
	newest, release, err := x.pin(ctx, p)
	if err != nil {
		return api.Revert{}, err
	}
	defer release()
	return x.g.Reverter.DryRun(ctx, q, newest)
}

// run reverts the volumes, and waits for the standby disks unless unsent writes are discarded. The
// revert stays in effect even if that wait fails.
func (x revertRun) run(ctx context.Context, q reverter.Request) (api.Revert, error) {
	if err := x.g.CheckFirstSync(x.g.Path.Volumes()...); err != nil {
		return api.Revert{}, err
	}

	var number uint64 // of the point whose blocks the revert references, instead of sending them back
	if q.To.Point.Group == x.g.Path.ID() {
		number = x.to.GetNumber()
	}

	q.Writing = func() { x.g.Shipper.ExpectPoint(number) }
	out, end, err := x.g.Reverter.Run(ctx, q)
	x.g.Shipper.ExpectPointUntil(number, end)

	if err != nil {
		return out, err
	}
	if len(out.Others) == 0 {
		out.Warnings = append(out.Warnings, x.revertMachine(ctx)...)
	}

	if q.DiscardUnsent {
		out.Uncommitted = true
		return out, nil
	}

	x.report(api.Progress{What: reverter.StepCommit})
	waiting, stop := noreturn.WhileAttended(ctx)
	defer stop()

	err = x.g.UnlessRefused(waiting, func(ctx context.Context) (err error) {
		out.Disks, err = x.followed(ctx, end, out.Volumes)
		return err
	})
	switch {
	case errors.Is(err, group.ErrRefused), err != nil && noreturn.Unattended(ctx):
		out.Uncommitted = true
	case err != nil:
		return out, fmt.Errorf("the revert is done, and the earlier state is kept as %s, but it has not reached the standby site: %w", out.Before, err)
	}

	return out, nil
}

// revertMachine gives a group whose volumes were all reverted the machine definition of that point
// too, because the old content may not boot with the present hardware. It returns notes for the
// operator.
func (x revertRun) revertMachine(ctx context.Context) []string {
	id := x.g.Path.ID()
	if !bytes.Equal(x.to.GetPoint().GetGroup(), id.UUID[:]) { // the point is of a volume's former group
		return nil
	}

	old, err := x.g.Cluster.Machine(ctx, id.UUID[:], x.to.GetNumber())
	if err == nil {
		if now, _, _ := x.g.Machine(ctx); len(old) == 0 || bytes.Equal(old, now) {
			return nil
		}
		var def api.MachineDefinition
		if def, err = machinedef.Decode(old); err == nil {
			_, err = x.g.SealMachine(ctx, def)
		}
	}

	if err != nil {
		return []string{fmt.Sprintf("the machine definition was not reverted: %v", err)}
	}
	return []string{api.Step("the machine definition was reverted too; to see it, run", "weir group machine "+shell.Word(x.g.Name))}
}

func (x revertRun) followed(ctx context.Context, end ident.Seq, volumes []api.RevertVolume) ([]api.Disk, error) {
	point, err := x.g.AwaitCommit(ctx, end, x.report)
	if err != nil {
		return nil, err
	}

	var ids []ident.VolumeID
	for _, reverted := range volumes {
		v, err := x.g.Volume(reverted.Name)
		if err != nil {
			return nil, err
		}
		ids = append(ids, v.ID())
	}

	return x.g.AwaitDisks(ctx, point, x.report, ids...)
}
