package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/shell"
	"github.com/weirstor/weir/target/stall"
)

const (
	commitPoll = 5 * time.Millisecond  // between two checks of the ledger
	diskPause  = 20 * time.Millisecond // between two attempts, because the cluster may refuse to wait
)

// AwaitCommit waits for a committed point that contains all writes up to end, and returns it.
// Meanwhile a machine's first copy does not wait for its turn.
func (g *Group) AwaitCommit(ctx context.Context, end ident.Seq, report func(api.Progress)) (ident.Point, error) {
	defer g.skipTurn()()
	return g.awaitCommitInTurn(ctx, end, report)
}

// awaitCommitInTurn is like AwaitCommit, but leaves the order of the first copies as it is.
func (g *Group) awaitCommitInTurn(ctx context.Context, end ident.Seq, report func(api.Progress)) (ident.Point, error) {
	if g.Shipper == nil {
		return ident.Point{}, api.Advise(fmt.Errorf("%w: replication is off", api.ErrUnavailable), "start with --replication on")
	}

	tick := time.NewTicker(commitPoll)
	defer tick.Stop()

	start := g.Path.Pending().Epochs
	var told time.Time
	var sent stall.Position
	last, began := -1, time.Now()
	for {
		if p := g.Path.Ledger().Committed; p.End >= end && g.RemainingHead() == nil {
			return p, nil
		}
		if err := g.CheckCommitting(); err != nil {
			return ident.Point{}, err
		}
		if err := g.checkNotPurged(); err != nil {
			return ident.Point{}, err
		}

		pending := g.Path.Pending()
		start = max(start, pending.Epochs)
		if pending.Epochs != last || time.Since(told) >= daemon.ProgressInterval {
			last, told = pending.Epochs, time.Now()
			sent.Update(ctx, g.sendPosition())

			progress := api.Progress{
				What:    "committing",
				Done:    int64(start - pending.Epochs),
				Total:   int64(start),
				Unit:    "points",
				Waiting: g.WaitingFor(began),
			}

			report(progress)
			if reportWait, ok := ctx.Value(waitReportKey{}).(func(api.Progress)); ok && progress.Waiting != "" {
				reportWait(progress)
			}
		}

		select {
		case <-ctx.Done():
			return ident.Point{}, apierr.Timeout(ctx, g.CommitObstacle())
		case <-tick.C:
		}
	}
}

type waitReportKey struct{}

// WithWaitReport returns a context with which AwaitCommit also calls report while a commit is held
// up. It is for operations that wait for commits through calls that report no progress.
func WithWaitReport(ctx context.Context, report func(api.Progress)) context.Context {
	return context.WithValue(ctx, waitReportKey{}, report)
}

// CommitObstacle explains why no point is being committed, or returns "" if no reason is known. It
// includes a refusal that the shipper is retrying.
func (g *Group) CommitObstacle() string {
	st := g.Shipper.Status()
	if err := cmp.Or(st.Damage, st.Refused); st.Reason == "" && err != nil {
		st.Reason = err.Error()
	}
	return g.Cluster.WaitReason(st.Reason)
}

// CommitObstacleWithAdvice is CommitObstacle followed by the way out.
func (g *Group) CommitObstacleWithAdvice() string {
	obstacle := g.CommitObstacle()
	switch {
	case obstacle == "":
		return ""
	case g.Cluster.Outage().Unreached():
		return shell.Append(obstacle, g.Cluster.Outage().Action())
	}
	return shell.Append(obstacle, api.Step("to see what to do, run", "weir status"))
}

// CheckCommitting returns an error if nothing more will be committed until an operator acts.
func (g *Group) CheckCommitting() error {
	if err := g.Path.Err(); err != nil {
		return err
	}
	st := g.Shipper.Status()
	switch st.State {
	case replicate.Blocked, replicate.Fenced, replicate.Stopped:
		return fmt.Errorf("%w: replication is %s: %s", api.ErrUnavailable, st.State, st.Reason)
	}
	return nil
}

// AwaitDisks waits until every standby disk of some volumes has reached point or a later one, and
// returns the disks. It fails if a disk needs an operator.
func (g *Group) AwaitDisks(ctx context.Context, point ident.Point, report func(api.Progress),
	volumes ...ident.VolumeID) ([]api.Disk, error) {
	list := func(ctx context.Context, _ bool) ([]api.Disk, error) { return g.DisksOf(ctx, volumes...) }
	return g.awaitDisks(ctx, point, list, report)
}

// AwaitAllDisks is like AwaitDisks for all volumes. It returns no disks, and so takes only one round
// trip if they follow quickly.
func (g *Group) AwaitAllDisks(ctx context.Context, point ident.Point, report func(api.Progress)) error {
	list := func(ctx context.Context, arrived bool) ([]api.Disk, error) {
		if arrived {
			return nil, nil
		}
		return g.Disks.List(ctx)
	}

	_, err := g.awaitDisks(ctx, point, list, report)
	return err
}

// diskLister requests disks from the cluster. arrived says that all of the group's disks have reached
// the awaited point.
type diskLister func(ctx context.Context, arrived bool) ([]api.Disk, error)

// awaitDisks waits for the disks that list returns.
func (g *Group) awaitDisks(ctx context.Context, point ident.Point, list diskLister,
	report func(api.Progress)) ([]api.Disk, error) {
	var failing time.Time // since when a disk has been unreachable; zero if none is
	var said lastRefusal
	var written stall.Position
	why := "disks have not caught up"
	for {
		point = g.PointOrResent(point)
		all := g.confirm(ctx, point, true) == nil
		disks, listErr := list(ctx, all)
		switch {
		case listErr == nil && all:
			return disks, nil
		case listErr == nil && cluster.LaggingDisk(disks, point) == "": // the disks of other volumes do not matter
			err := g.confirm(ctx, point, false)
			if err == nil {
				return disks, nil
			}
			if err := g.CheckCommitting(); err != nil {
				return nil, err
			}
			why = said.note(err)
			if stalled := g.StallText(); stalled != "" {
				report(api.Progress{What: "storing the point", Waiting: stalled})
			}
		case listErr == nil:
			if err := cluster.StalledDisk(disks, &failing, time.Now()); err != nil {
				return nil, err
			}
			why = cluster.LaggingDisk(disks, point)
			progress := diskProgress(disks, point)
			progress.Waiting = g.StallText()
			report(progress)
			written.Update(ctx, laggingPosition(disks, point))
		case ctx.Err() == nil && !errors.Is(listErr, context.DeadlineExceeded): // a timeout of a busy cluster is retried
			return nil, listErr
		}

		if backoff.Sleep(ctx, diskPause) != nil {
			return nil, apierr.Timeout(ctx, g.Cluster.WaitReason(cmp.Or(g.StallText(), why)))
		}
	}
}

// confirm returns nil if the cluster confirms within DiskWait that a node has verified point and,
// if disks is set, that all of the group's disks have reached it. The ledger is not enough: an idle
// group learns only at its next session check that the cluster was restored to an earlier state.
func (g *Group) confirm(ctx context.Context, point ident.Point, disks bool) error {
	ctx, cancel := context.WithTimeout(ctx, DiskWait)
	defer cancel()
	_, err := g.Cluster.Calls.WaitPoint(ctx, &rpc.WaitPointRequest{
		Point:    rpc.FromPoint(point),
		Disks:    disks,
		Verified: true,
	})
	return err
}

// lastRefusal remembers the cluster's last refusal to confirm a point. A timeout does not count as
// a refusal.
type lastRefusal struct{ err error }

// note takes an error of confirm, and returns the reason why the wait continues.
func (r *lastRefusal) note(err error) string {
	if !rpc.IsTimeout(err) && !errors.Is(err, context.Canceled) {
		r.err = err
	}
	why := "the provider has not confirmed the point; if it has lost it, it is sent again"
	if r.err != nil {
		why += fmt.Sprintf(" (last error: %v)", r.err)
	}
	return why
}

// PointOrResent returns point, or the newest committed point if that is on another timeline. A new
// timeline means that the cluster lost point and was sent its content again.
func (g *Group) PointOrResent(point ident.Point) ident.Point {
	if now := g.Path.Ledger().Committed; now.Timeline != point.Timeline {
		return now
	}
	return point
}

// DisksOf requests the standby disks of some volumes from the cluster. The result has the order of the
// volumes.
func (g *Group) DisksOf(ctx context.Context, volumes ...ident.VolumeID) ([]api.Disk, error) {
	all, err := g.Disks.List(ctx)

	var out []api.Disk
	for _, volume := range volumes {
		id := volume.String()
		for _, d := range all {
			if d.VolumeID == id {
				out = append(out, d)
			}
		}
	}
	return out, err
}

func diskProgress(disks []api.Disk, point ident.Point) api.Progress {
	p := api.Progress{
		What:  cmp.Or(cluster.LaggingDisk(disks, point), "disks follow"),
		Total: int64(len(disks)),
		Unit:  "disks",
	}
	for _, d := range disks {
		if d.Point.End >= uint64(point.End) {
			p.Done++
		}
	}
	return p
}

// SealAndCommit returns a committed point that contains everything written before the call.
func (g *Group) SealAndCommit(ctx context.Context) (ident.Point, error) {
	end, err := g.Path.Seal(ctx, "")
	if err != nil {
		return ident.Point{}, g.SealError(err)
	}
	return g.AwaitCommit(ctx, end, func(api.Progress) {})
}

// DiskWait is the interval between two checks of the disks' states during a wait.
const DiskWait = time.Second

const firstSyncPoll = 100 * time.Millisecond // between two checks of its progress

// describeFirstSync returns the progress of a volume's first sync, or nil if it is complete.
func (g *Group) describeFirstSync(v *intercept.Volume) *api.FirstSync {
	f, going := v.FirstSyncProgress()
	if !going {
		return nil
	}
	return api.FirstSync{
		TotalBytes:     f.Total,
		LeftBytes:      f.Left,
		EmptyBytes:     int64(f.ZeroShare * float64(f.Left)),
		BytesPerSecond: f.Rate,
		SecondsLeft:    f.SecondsLeft,
	}.WithTurn(g.Turn())
}

// AwaitFirstSync waits for a committed point that contains the whole volume and all writes up to
// end, and returns it.
func (g *Group) AwaitFirstSync(ctx context.Context, v *intercept.Volume, end ident.Seq, report func(api.Progress)) (ident.Point, error) {
	tick := time.NewTicker(firstSyncPoll)
	defer tick.Stop()

	for {
		p, err := g.awaitCommitInTurn(ctx, end, report)
		if err != nil {
			return p, err
		}

		f, going := v.FirstSyncProgress()
		if !going && !g.inFirstCopy() {
			return g.Path.Ledger().Committed, nil
		}
		if err := g.CheckCommitting(); err != nil {
			return p, err
		}

		report(api.Progress{What: "first sync", Done: f.Total - f.Left, Total: f.Total, Unit: "bytes"})

		select {
		case <-ctx.Done():
			if !going {
				return p, apierr.Timeout(ctx, "the first copy of machine "+g.Name+" is not complete")
			}
			return p, apierr.Timeout(ctx, fmt.Sprintf("the first sync of volume %s has %d of %d bytes left", v.Name(), f.Left, f.Total))
		case <-tick.C:
		}
	}
}

// CheckFirstSync returns an error if the first sync of one of the volumes is still running, so that
// the provider lacks part of it.
func (g *Group) CheckFirstSync(volumes ...*intercept.Volume) error {
	for _, v := range volumes {
		if f, going := v.FirstSyncProgress(); going {
			return api.Advise(fmt.Errorf("%w: the first sync of volume %s is at %d %%, so the provider does not have all of it", api.ErrConflict, v.Name(),
				100*(f.Total-f.Left)/max(f.Total, 1)), "weir wait %s returns when it is complete", shell.Word(v.Name()))
		}
	}
	return g.checkFirstCopy()
}
