package restoremachine

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/appliance/restore/vmrestore"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target/backoff"
)

var retryDelays = backoff.Policy{First: time.Second, Max: 5 * time.Minute}

// isFinal reports whether an error will recur until an operator acts.
func isFinal(err error) bool {
	return errors.Is(err, api.ErrConflict) || errors.Is(err, api.ErrDiffers) || errors.Is(err, api.ErrNotFound) || errors.Is(err, api.ErrInvalid)
}

// work carries out the record of a domain, if there is one.
func (s *Service) work(ctx context.Context, uuid string) {
	defer s.causes.Delete(uuid)

	for delay := time.Duration(0); backoff.Sleep(ctx, delay) == nil; delay = retryDelays.Next(delay) {
		r, err := s.read(uuid)
		if errors.Is(err, os.ErrNotExist) {
			return
		} else if err != nil {
			s.workDamaged(ctx, uuid, err)
			return
		}

		if r.Canceled {
			err = s.cancel(ctx, r)
		} else if err = s.resume(ctx, r); err == nil {
			s.noteEnded(uuid)
			err = s.copyRestored(ctx, r)
		}

		switch {
		case err == nil, r.Canceled && isFinal(err):
			s.remove(uuid)
			return
		case ctx.Err() != nil:
			return
		}

		s.causes.Store(uuid, api.ProblemOf(err).Cause())
		s.pause(ctx, r, 0) // the failing rounds then raise an alert

		if isFinal(err) {
			problem := api.ProblemOf(s.explainFailure(ctx, r, err))
			s.proc.EventsOf(r.Machine)("error", "machine.restore_failed", api.Steps(problem.Detail, problem.Action))
			if now, _ := s.read(uuid); now.Canceled {
				continue
			}
			s.removeWhenUnguarded(ctx, r)
			return
		}

		s.proc.Log.Warn("a restore is not complete; retrying", "machine", r.Machine, "err", err)
	}
}

// removeWhenUnguarded ends a failed restore once an operator has deleted the VM, or a failback has
// written it. It also ends it when another gateway has taken the machine, because the record would
// overwrite newer data if the machine came back.
func (s *Service) removeWhenUnguarded(ctx context.Context, r record) {
	const poll = 2 * time.Second
	for backoff.Sleep(ctx, poll) == nil {
		seen, _, _ := s.groups.Cluster.LatestOf(r.Point.Group)
		taken := r.inPlace() && seen != nil && seen.GetGatewayName() != s.proc.CertName
		if guarded, err := vmrestore.Guarded(ctx, r.Target); taken || err == nil && !guarded {
			s.remove(r.Target.UUID)
			return
		}
	}
}

// resume returns nil once the VM is restored and may start. It compares a guarded VM again even if
// the record says that it was written, because the guard may be that of a later restore or of a
// failback.
func (s *Service) resume(ctx context.Context, r record) error {
	if r.ofServer() {
		return nil
	}

	guarded, err := vmrestore.Guarded(ctx, r.Target)
	if err == nil && r.Resume && !guarded {
		if err = s.unpause(ctx, r); err == nil {
			err = s.noteStarted(r)
		}
	}

	if err != nil || r.Written && !guarded {
		return err
	}

	m, err := s.findRecorded(ctx, r)
	if err == nil && r.inPlace() {
		err = m.checkHere()
	}
	if err != nil {
		return err
	}
	if err := s.pin(ctx, r); err != nil {
		return err
	}

	if plan, err := vmrestore.Inspect(ctx, r.Target, m.point); err != nil {
		return err
	} else if plan.Missing { // an operator may have deleted it, or this is the other host of a pair
		return api.Advise(fmt.Errorf("%w: the restore was interrupted, and libvirt has no such VM", api.ErrNotFound), "%s", api.Step("to create it", r.repetition()))
	}

	if _, err = s.write(ctx, m, r, vmrestore.Options{}, func(api.Progress) {}); err == nil {
		_ = s.start(ctx, r) // it reports a failure as an event
	}
	return err
}

// copyRestored resumes the rounds, and waits until the provider has the restored disks.
func (s *Service) copyRestored(ctx context.Context, r record) error {
	g, err := s.groups.Find(r.Point.Group.String())
	if errors.Is(err, api.ErrNotFound) || !r.inPlace() || err == nil && (g.Protector() == nil || g.Shipper == nil) {
		return nil
	} else if err != nil {
		return err
	}
	defer g.ExpectRestored(r.Number)()

	restored := s.proc.Clock.Now() // a round begins as soon as the pause ends, and must count
	s.pause(ctx, r, 0)
	source, _ := s.vms.Source(r.Machine)
	request := !r.ofServer() && !vm.RoundWouldLock(ctx, source) // the operator starts the VM next
	if last := awaitRound(ctx, groupRounds{s, g}, restored, request); last != nil {
		_ = awaitCounted(ctx, g, ident.Seq(last.End)) // the group's status reports a failure
	}
	return ctx.Err()
}

// awaitCounted waits until the point with an end is committed, and is included in the shipper's
// counters.
func awaitCounted(ctx context.Context, g *group.Group, end ident.Seq) error {
	_, err := g.AwaitCommit(ctx, end, func(api.Progress) {})
	for err == nil && g.Shipper.Status().Head.End < end {
		err = backoff.Sleep(ctx, 10*time.Millisecond)
	}
	return err
}
