package appliance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
)

const (
	commitPoll = 5 * time.Millisecond  // between two looks at the ledger
	diskPause  = 20 * time.Millisecond // after a look, for the cluster may answer at once that it can not wait
)

// Wait implements admin.Worker.
func (s *verifier) Wait(ctx context.Context, volume string, report func(api.Progress)) (api.WaitResult, error) {
	began := time.Now()
	g, v, err := s.groups.volume(volume)
	if err != nil {
		return api.WaitResult{}, err
	}
	end, err := g.path.Seal(ctx, "")
	if err != nil {
		return api.WaitResult{}, fmt.Errorf("sealing: %w", err)
	}
	point, err := g.firstSynced(ctx, v, end, func(p api.Progress) {
		if why := g.hindrance(); why != "" {
			p.What += ": " + why
		}
		report(p)
	})
	if err != nil {
		return api.WaitResult{}, err
	}
	if err := cmp.Or(s.groups.awaitDisksMoved(ctx, v), g.missing.wait(ctx, v.Name(), report)); err != nil {
		return api.WaitResult{}, err
	}
	disks, err := g.followed(ctx, point, v.ID(), report)
	if v.Handle().Volume() != v { // it has moved meanwhile, with its disks
		return s.Wait(ctx, volume, report)
	}
	if err != nil {
		return api.WaitResult{}, err
	}
	return api.WaitResult{Volume: v.Name(), Point: apiPoint(g.orSentAnew(point)), Committed: true, Disks: disks, Seconds: time.Since(began).Seconds()}, nil
}

// committed returns a committed point that holds everything up to end.
func (g *group) committed(ctx context.Context, end ident.Seq, report func(api.Progress)) (ident.Point, error) {
	if g.shipper == nil {
		return ident.Point{}, api.Advise(fmt.Errorf("%w: replication is off", api.ErrUnavailable), "start with --replication on")
	}
	tick := time.NewTicker(commitPoll)
	defer tick.Stop()
	start := g.path.Pending().Epochs
	var told time.Time
	last := -1
	for {
		if p := g.path.Ledger().Committed; p.End >= end {
			return p, nil
		}
		if err := g.stuck(); err != nil {
			return ident.Point{}, err
		}
		pending := g.path.Pending()
		start = max(start, pending.Epochs)
		if pending.Epochs != last || time.Since(told) >= tellEvery {
			last, told = pending.Epochs, time.Now()
			report(api.Progress{What: "committing", Done: int64(start - pending.Epochs), Total: int64(start), Unit: "points"})
		}
		select {
		case <-ctx.Done():
			return ident.Point{}, waitError(ctx, g.hindrance())
		case <-tick.C:
		}
	}
}

// hindrance says why no point is committed at present; "" when nothing is known. A refusal counts also while the shipper tries again.
func (g *group) hindrance() string {
	st := g.shipper.Status()
	if err := cmp.Or(st.Damage, st.Refused); st.Reason == "" && err != nil {
		st.Reason = err.Error()
	}
	return g.cluster.blame(st.Reason)
}

// stuck returns why nothing will be committed without an operator.
func (g *group) stuck() error {
	if err := g.path.Err(); err != nil {
		return err
	}
	st := g.shipper.Status()
	switch st.State {
	case replicate.Blocked, replicate.Fenced, replicate.Stopped:
		return fmt.Errorf("%w: replication is %s: %s", api.ErrUnavailable, st.State, st.Reason)
	}
	return nil
}

// waitError says what a wait that ended with its context was waiting for.
func waitError(ctx context.Context, reason string) error {
	if reason == "" {
		reason = "the provider has not committed it yet"
	}
	if cause := context.Cause(ctx); errors.Is(cause, api.ErrTimeout) {
		return fmt.Errorf("%w: %s", cause, reason)
	}
	return fmt.Errorf("%w: %w: %s", api.ErrTimeout, ctx.Err(), reason)
}

// followed returns the disks of a volume when each shows point or a later one. A disk that will not get there without an
// operator is an error.
func (g *group) followed(ctx context.Context, point ident.Point, volume ident.VolumeID, report func(api.Progress)) ([]api.Disk, error) {
	var failing time.Time // since when a disk is out of reach; zero: none is
	var said lastRefusal
	why := "disks have not caught up"
	for {
		point = g.orSentAnew(point)
		all := g.confirm(ctx, point, true) == nil
		disks, listErr := g.disksOf(ctx, volume)
		switch {
		case listErr == nil && all:
			return disks, nil
		case listErr == nil && waitsFor(disks, point) == "": // disks of other volumes keep nobody
			err := g.confirm(ctx, point, false)
			if err == nil {
				return disks, nil
			}
			if err := g.stuck(); err != nil {
				return nil, err
			}
			why = said.note(err)
		case listErr == nil:
			if err := refusing(disks, &failing, time.Now()); err != nil {
				return nil, err
			}
			why = waitsFor(disks, point)
			report(diskProgress(disks, point))
		case ctx.Err() == nil && !errors.Is(listErr, context.DeadlineExceeded): // a busy cluster is asked again
			return nil, listErr
		}
		if backoff.Sleep(ctx, diskPause) != nil {
			return nil, waitError(ctx, g.cluster.blame(why))
		}
	}
}

// confirm returns nil if the cluster says within diskWait that it has point, and with disks that all of the group's show it. The ledger
// can not tell: an idle group learns only from the next check of its session that the cluster went back to an earlier state.
func (g *group) confirm(ctx context.Context, point ident.Point, disks bool) error {
	ctx, cancel := context.WithTimeout(ctx, diskWait)
	defer cancel()
	_, err := g.cluster.calls.WaitPoint(ctx, &rpc.WaitPointRequest{Point: rpc.FromPoint(point), Disks: disks})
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

// orSentAnew returns point, or the newest committed one if that is on another timeline: so a cluster that has lost point gets its content again.
func (g *group) orSentAnew(point ident.Point) ident.Point {
	if now := g.path.Ledger().Committed; now.Timeline != point.Timeline {
		return now
	}
	return point
}

func (g *group) disksOf(ctx context.Context, volume ident.VolumeID) ([]api.Disk, error) {
	all, err := g.disks(ctx)
	var out []api.Disk
	for _, d := range all {
		if d.VolumeID == volume.String() {
			out = append(out, d)
		}
	}
	return out, err
}

// refusing returns why a disk will not follow without an operator: it was changed by somebody else, or it has been out of
// reach since failing, which refusing keeps, for longer than diskGrace.
func refusing(disks []api.Disk, failing *time.Time, now time.Time) error {
	failed := slices.IndexFunc(disks, func(d api.Disk) bool { return d.State == "failed" })
	switch conflict := slices.IndexFunc(disks, func(d api.Disk) bool { return d.State == "conflict" }); {
	case conflict >= 0:
		d := disks[conflict]
		return api.Advise(fmt.Errorf("%w: disk %s of volume %s: %s", api.ErrConflict, d.Place, d.Volume, d.Error),
			"%s", d.WayOut())
	case failed < 0:
		*failing = time.Time{}
	case failing.IsZero():
		*failing = now
	case now.Sub(*failing) > diskGrace:
		d := disks[failed]
		return api.Advise(fmt.Errorf("%w: the write is committed, but disk %s at node %s does not follow: %s", api.ErrUnavailable, d.Place, d.Node, d.Error),
			"bring the node or the disk back, or weir disk detach %s", d.ID)
	}
	return nil
}

// waitsFor says which disk does not show the point or a later one yet, and what it does; "" when all show it.
func waitsFor(disks []api.Disk, point ident.Point) string {
	for _, d := range disks {
		if d.State == "clean" && d.Point.Timeline == point.Timeline.String() && d.Point.End >= uint64(point.End) {
			continue
		}
		text := fmt.Sprintf("disk %s at node %s is %s, at point %d", d.Place, d.Node, d.State, d.Point.End)
		if d.Error != "" {
			text += ": " + d.Error
		}
		return text
	}
	return ""
}

func diskProgress(disks []api.Disk, point ident.Point) api.Progress {
	p := api.Progress{What: cmp.Or(waitsFor(disks, point), "disks follow"), Total: int64(len(disks)), Unit: "disks"}
	for _, d := range disks {
		if d.Point.End >= uint64(point.End) {
			p.Done++
		}
	}
	return p
}

// sealedPoint returns a committed point that holds everything written before the call.
func (g *group) sealedPoint(ctx context.Context) (ident.Point, error) {
	end, err := g.path.Seal(ctx, "")
	if err != nil {
		return ident.Point{}, fmt.Errorf("sealing: %w", err)
	}
	return g.committed(ctx, end, func(api.Progress) {})
}

const tellEvery = time.Second / 4 // between two reports of the same progress

const diskGrace = 15 * time.Second // that a disk may be out of reach before waiting for it is given up

const diskWait = time.Second // of waiting for disks, between two looks at their state
