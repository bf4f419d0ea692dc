package restoremachine

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/noreturn"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/restore/vmrestore"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/replicate/rpc"
)

// shutdownPatience is how long a guest may take to shut down.
const shutdownPatience = time.Minute

// halts reports whether the undo snapshot is taken before QEMU ends.
func (q *request) halts() bool {
	return q.plan.Running && q.save && q.plan.HaltError == nil && !q.unverified
}

// prepare stops the VM, saves its state, and stores the record.
func (s *Service) prepare(ctx context.Context, q *request, report func(api.Progress)) error {
	if len(q.damaged) > 0 && covers(q.OnlyDisks(), q.damaged) {
		defer s.protections.AllowDamage(q.record.Machine)()
	}

	if q.plan.Running {
		if err := s.prefetch(ctx, q, report); err != nil {
			return fmt.Errorf("VM %s was neither stopped nor changed: %w", q.plan.Domain, fromCluster(err))
		}
		report(api.Progress{What: "shutting down VM " + q.plan.Domain})
	}

	if q.halts() {
		err := s.halt(ctx, q, report)
		if err == nil {
			return s.store(q.record)
		} else if ctx.Err() != nil || q.machine.refresh(ctx) != nil { // a second snapshot would fail too
			return fmt.Errorf("VM %s was not restored, and is resumed if the restore has paused it: %w", q.plan.Domain, err)
		}
		q.machine.group.Event("warning", "machine.restore_slow", fmt.Sprintf("the restore of VM %s must read its whole disks while it is off: %v", q.plan.Domain, err))
	}

	if err := s.stopAndSave(ctx, q, report); err != nil {
		return err
	}
	return s.store(q.record)
}

// fromCluster converts an error if it means that the cluster has not answered.
func fromCluster(err error) error {
	if rpc.IsUnreachable(err) || rpc.IsTimeout(err) {
		return apierr.FromCluster(err)
	}
	return err
}

// prefetch does all work for which the VM need not stop. That may take long, so it plans the
// restore again afterwards.
func (s *Service) prefetch(ctx context.Context, q *request, report func(api.Progress)) error {
	if q.halts() {
		report(api.Progress{What: "copying the latest changes of VM " + q.plan.Domain})
		if err := s.catchUp(ctx, q, report); err != nil {
			return err
		}
	}

	newest, err := q.machine.newestPoint(ctx)
	if err == nil {
		q.known.Fetched, err = vmrestore.Prefetch(ctx, q.record.Target, s.Seeds.Offer(ctx, q.machine.point), newest, vmrestore.Options{Salvage: q.Salvage, Progress: report})
	}
	if err == nil {
		err = q.machine.refresh(ctx)
	}
	if err != nil {
		return err
	}
	return s.plan(ctx, q)
}

// catchUp has a round committed, so that little is left for that of the undo snapshot. A round that
// fails is not an error, because that of a stopped VM may still succeed.
func (s *Service) catchUp(ctx context.Context, q *request, report func(api.Progress)) error {
	g := q.machine.group
	ctx, stop := g.WithRoundLimit(ctx)
	defer stop()
	defer s.expectEarlier(g, q.record)()

	s.pause(ctx, q.record, 0)
	if q.situation().verifiesRunning() {
		result := g.Protector().Verify(ctx, q.restoredVolumes(), report)
		q.verified = result != nil && result.Error == ""
		q.unverified = !q.verified
	}
	if !q.verified {
		if err := g.Protector().CatchUp(ctx); err != nil {
			return err
		}
	}

	return s.awaitLastRound(ctx, g)
}

// restoredVolumes returns the copies of all disks except those that --only leaves out.
func (q *request) restoredVolumes() []*intercept.Volume {
	only := q.OnlyDisks()
	return slices.DeleteFunc(slices.Clone(q.machine.group.Path.Volumes()), func(v *intercept.Volume) bool {
		id := v.ID()
		isNamed := func(d vmrestore.Disk) bool {
			return slices.Contains(only, d.Name) && bytes.Equal(d.Volume.GetVolume(), id.UUID[:])
		}
		return len(only) > 0 && !slices.ContainsFunc(q.machine.point.Disks, isNamed)
	})
}

// halt stops the VM, and saves its state with an incremental round. If it is interrupted, the
// worker resumes the VM.
func (s *Service) halt(ctx context.Context, q *request, report func(api.Progress)) (err error) {
	if r := q.record; !q.plan.Paused {
		r.Canceled, r.Resume = true, true
		if err := s.store(r); err != nil {
			return err
		}
	}

	q.record.Stamp, err = vmrestore.Halt(ctx, q.record.Target, shutdownPatience, func() error {
		if err := s.saveState(ctx, q, report); err != nil {
			return err
		}
		return noreturn.Pass(ctx) // QEMU ends next, which cannot be undone
	})
	if q.stopped = err == nil; !q.stopped {
		q.known.Baseline = nil
	}
	return err
}

// stopAndSave powers the VM off if it runs, and then saves its state from the images.
func (s *Service) stopAndSave(ctx context.Context, q *request, report func(api.Progress)) error {
	if q.plan.Running {
		if err := noreturn.Pass(ctx); err != nil {
			return err
		}
		if err := vmrestore.Stop(ctx, q.record.Target, shutdownPatience); err != nil {
			return fmt.Errorf("stopping VM %s: %w", q.plan.Domain, err)
		}
		q.stopped = true
	}

	if q.record.Target.Returned {
		if err := vmrestore.ForgetMigration(ctx, q.record.Target); err != nil {
			return err
		}
	}

	if err := s.plan(ctx, q); err != nil { // the VM has stopped, or a worker may have changed it
		return err
	}
	if q.result.Running = q.stopped; !q.save {
		return nil
	}

	if err := s.saveState(ctx, q, report); err != nil {
		return api.Advise(fmt.Errorf("VM %s is shut off and unchanged, because its present state cannot be saved: %w", q.plan.Domain, err),
			"remove the cause, or "+noUndoAdvice)
	}

	return nil
}

// cancel removes what a restore that has written nothing leaves behind.
func (s *Service) cancel(ctx context.Context, r record) error {
	if !r.Resume {
		return s.groups.Cluster.ClearWriting(ctx, r.Point.Group)
	}
	return s.unpause(ctx, r)
}

// unpause resumes a VM that an interrupted restore may have left paused.
func (s *Service) unpause(ctx context.Context, r record) error {
	m, err := s.findProtected(r.Point.Group.String())
	if err == nil && m.refresh(ctx) == nil { // an outage of the cluster must not keep the VM down
		err = m.checkHere()
	}
	if err != nil || m.status.State == api.ProtectionPromoted { // the source of a failed-over machine stays paused
		return err
	}
	return r.Target.Power().Resume(ctx)
}
