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
)

const (
	commitPoll = 5 * time.Millisecond  // between two looks at the ledger
	diskPause  = 20 * time.Millisecond // after a look, for the cluster may answer at once that it can not wait
)

// AwaitCommit returns a committed point that holds everything up to end.
func (g *Group) AwaitCommit(ctx context.Context, end ident.Seq, report func(api.Progress)) (ident.Point, error) {
	if g.Shipper == nil {
		return ident.Point{}, api.Advise(fmt.Errorf("%w: replication is off", api.ErrUnavailable), "start with --replication on")
	}
	tick := time.NewTicker(commitPoll)
	defer tick.Stop()
	start := g.Path.Pending().Epochs
	var told time.Time
	last := -1
	for {
		if p := g.Path.Ledger().Committed; p.End >= end {
			return p, nil
		}
		if err := g.CheckCommitting(); err != nil {
			return ident.Point{}, err
		}
		pending := g.Path.Pending()
		start = max(start, pending.Epochs)
		if pending.Epochs != last || time.Since(told) >= daemon.ProgressInterval {
			last, told = pending.Epochs, time.Now()
			report(api.Progress{What: "committing", Done: int64(start - pending.Epochs), Total: int64(start), Unit: "points"})
		}
		select {
		case <-ctx.Done():
			return ident.Point{}, apierr.Timeout(ctx, g.CommitObstacle())
		case <-tick.C:
		}
	}
}

// CommitObstacle says why no point is committed at present; "" when nothing is known. A refusal counts also while the shipper tries again.
func (g *Group) CommitObstacle() string {
	st := g.Shipper.Status()
	if err := cmp.Or(st.Damage, st.Refused); st.Reason == "" && err != nil {
		st.Reason = err.Error()
	}
	return g.Cluster.WaitReason(st.Reason)
}

// CheckCommitting returns why nothing will be committed without an operator.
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

// AwaitDisks returns the disks of a volume when each shows point or a later one. A disk that will not get there without an
// operator is an error.
func (g *Group) AwaitDisks(ctx context.Context, point ident.Point, volume ident.VolumeID, report func(api.Progress)) ([]api.Disk, error) {
	var failing time.Time // since when a disk is out of reach; zero: none is
	var said lastRefusal
	why := "disks have not caught up"
	for {
		point = g.OrResent(point)
		all := g.confirm(ctx, point, true) == nil
		disks, listErr := g.DisksOf(ctx, volume)
		switch {
		case listErr == nil && all:
			return disks, nil
		case listErr == nil && cluster.LaggingDisk(disks, point) == "": // disks of other volumes keep nobody
			err := g.confirm(ctx, point, false)
			if err == nil {
				return disks, nil
			}
			if err := g.CheckCommitting(); err != nil {
				return nil, err
			}
			why = said.note(err)
		case listErr == nil:
			if err := cluster.StalledDisk(disks, &failing, time.Now()); err != nil {
				return nil, err
			}
			why = cluster.LaggingDisk(disks, point)
			report(diskProgress(disks, point))
		case ctx.Err() == nil && !errors.Is(listErr, context.DeadlineExceeded): // a busy cluster is asked again
			return nil, listErr
		}
		if backoff.Sleep(ctx, diskPause) != nil {
			return nil, apierr.Timeout(ctx, g.Cluster.WaitReason(why))
		}
	}
}

// confirm returns nil if the cluster says within diskWait that it has point, and with disks that all of the group's show it. The ledger
// can not tell: an idle group learns only from the next check of its session that the cluster went back to an earlier state.
func (g *Group) confirm(ctx context.Context, point ident.Point, disks bool) error {
	ctx, cancel := context.WithTimeout(ctx, DiskWait)
	defer cancel()
	_, err := g.Cluster.Calls.WaitPoint(ctx, &rpc.WaitPointRequest{Point: rpc.FromPoint(point), Disks: disks})
	return err
}

// lastRefusal is the last answer of the cluster that has not confirmed a point. A call that merely ran out of time is none.
type lastRefusal struct{ err error }

// note takes the error of confirm, and returns why the wait goes on.
func (r *lastRefusal) note(err error) string {
	if !rpc.Unanswered(err) && !errors.Is(err, context.Canceled) {
		r.err = err
	}
	why := "the provider has not confirmed the point; if it has lost it, it is sent anew"
	if r.err != nil {
		why += fmt.Sprintf(" (last error: %v)", r.err)
	}
	return why
}

// OrResent returns point, or the newest committed one if that is on another timeline: so a cluster that has lost point gets its content again.
func (g *Group) OrResent(point ident.Point) ident.Point {
	if now := g.Path.Ledger().Committed; now.Timeline != point.Timeline {
		return now
	}
	return point
}

func (g *Group) DisksOf(ctx context.Context, volume ident.VolumeID) ([]api.Disk, error) {
	all, err := g.Disks(ctx)
	var out []api.Disk
	for _, d := range all {
		if d.VolumeID == volume.String() {
			out = append(out, d)
		}
	}
	return out, err
}

func diskProgress(disks []api.Disk, point ident.Point) api.Progress {
	p := api.Progress{What: cmp.Or(cluster.LaggingDisk(disks, point), "disks follow"), Total: int64(len(disks)), Unit: "disks"}
	for _, d := range disks {
		if d.Point.End >= uint64(point.End) {
			p.Done++
		}
	}
	return p
}

// SealAndCommit returns a committed point that holds everything written before the call.
func (g *Group) SealAndCommit(ctx context.Context) (ident.Point, error) {
	end, err := g.Path.Seal(ctx, "")
	if err != nil {
		return ident.Point{}, fmt.Errorf("sealing: %w", err)
	}
	return g.AwaitCommit(ctx, end, func(api.Progress) {})
}

const DiskWait = time.Second // of waiting for disks, between two looks at their state

const firstSyncPoll = 100 * time.Millisecond // between two looks at how far it is

// describeFirstSync returns how far the first sync of a volume is; nil when it is through.
func describeFirstSync(v *intercept.Volume) *api.FirstSync {
	f, going := v.FirstSync()
	if !going {
		return nil
	}
	out := &api.FirstSync{TotalBytes: f.Total, LeftBytes: f.Left, BytesPerSecond: f.Rate}
	if f.Rate > 0 {
		out.SecondsLeft = float64(f.Left) / f.Rate
	}
	return out
}

// AwaitFirstSync returns a committed point that holds all of a volume and everything up to end.
func (g *Group) AwaitFirstSync(ctx context.Context, v *intercept.Volume, end ident.Seq, report func(api.Progress)) (ident.Point, error) {
	tick := time.NewTicker(firstSyncPoll)
	defer tick.Stop()
	for {
		p, err := g.AwaitCommit(ctx, end, report)
		if err != nil {
			return p, err
		}
		f, going := v.FirstSync()
		if !going {
			return g.Path.Ledger().Committed, nil
		}
		if err := g.CheckCommitting(); err != nil {
			return p, err
		}
		report(api.Progress{What: "first sync", Done: f.Total - f.Left, Total: f.Total, Unit: "bytes"})
		select {
		case <-ctx.Done():
			return p, apierr.Timeout(ctx, fmt.Sprintf("the first sync of volume %s has %d of %d bytes left", v.Name(), f.Left, f.Total))
		case <-tick.C:
		}
	}
}

// CheckFirstSync refuses what needs all of each volume at the provider while a first sync is under way.
func (g *Group) CheckFirstSync(volumes ...*intercept.Volume) error {
	for _, v := range volumes {
		if f, going := v.FirstSync(); going {
			return api.Advise(fmt.Errorf("%w: the first sync of volume %s is at %d %%: the provider does not have all of it", api.ErrConflict, v.Name(),
				100*(f.Total-f.Left)/max(f.Total, 1)), "weir wait %s returns when it does", v.Name())
		}
	}
	return nil
}
