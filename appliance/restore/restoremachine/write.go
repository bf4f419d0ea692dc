package restoremachine

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/appliance/restore/vmrestore"
	"github.com/weirstor/weir/target/shell"
)

// pauseTime limits the pause of the rounds, in case the record is lost. After it, the guard makes
// the rounds fail.
const pauseTime = 24 * time.Hour

// pause pauses the rounds of a machine that is restored in place, or resumes them if the time is 0.
func (s *Service) pause(ctx context.Context, r record, d time.Duration) {
	if _, ok := s.vms.Source(r.Machine); ok && r.inPlace() {
		if _, err := s.protections.PauseProtection(ctx, r.Machine, api.ProtectionPause{Seconds: d.Seconds()}); err != nil {
			s.proc.Log.Info("the rounds were not paused or resumed for a restore", "machine", r.Machine, "err", err)
		}
	}
}

// write carries out a stored record until the VM may start. The point must be pinned.
func (s *Service) write(ctx context.Context, m machine, r record, opt vmrestore.Options, report func(api.Progress)) (vmrestore.Result, error) {
	s.pause(ctx, r, pauseTime)
	for i, d := range m.point.Disks {
		if r.Undo == "" { // otherwise the gateway's copy has what the images have
			m.point.Disks[i].Near = m.group.Content(d.Volume.GetName())
		}
	}

	m.point = s.Seeds.Offer(ctx, m.point)
	opt.Stamp, opt.Salvage, opt.Progress = r.Stamp, r.Salvage, report
	result, err := m.sync(ctx, r, opt)
	if err != nil {
		return result, fromCluster(err)
	}

	report(api.Progress{What: "allowing VM " + r.Target.Name + " to start"})
	if err := s.release(ctx, m, r, result, opt.Baseline); err != nil {
		return result, err
	}

	s.noteEnded(r.Target.UUID)
	level, text := r.outcome(cluster.PointLabel(m.info), result)
	m.group.Event(level, "machine.restored", text)
	return result, nil
}

// outcome returns the event for a finished restore.
func (r record) outcome(point string, result vmrestore.Result) (level, text string) {
	level = "info"
	text = fmt.Sprintf("VM %s was restored to %s of machine %s, and %s were written", r.Target.Name, point, r.Machine, humanize.IBytes(uint64(result.Written)))
	if len(result.Assumed) > 0 {
		text += "; the other blocks have yet to be compared"
	}
	if len(result.Lost) > 0 {
		level, text = "warning", text+"; it has zeroes in place of "+result.Lost.Text()
	}

	for _, disk := range result.Untracked {
		level, text = "warning", text+"; the storage or another program had changed disk "+disk+", and the undo snapshot lacks those changes"
	}

	for _, saved := range result.Saved {
		text += "; the overwritten blocks of disk " + saved.Disk + " are saved in " + saved.File
	}

	if r.Undo != "" {
		text = api.Step(text+"; to undo it, run", r.command(r.Undo))
	}
	return level, text
}

// sync marks the machine and writes its disks. If the VM has run on another host meanwhile, it
// compares them again.
func (m machine) sync(ctx context.Context, r record, opt vmrestore.Options) (vmrestore.Result, error) {
	if err := m.mark(ctx, r); err != nil {
		return vmrestore.Result{}, err
	}

	for {
		before := m.foreignRuns()
		result, err := vmrestore.Sync(ctx, r.Target, m.point, opt)
		if err != nil || !r.inPlace() {
			return result, err
		}
		if err = m.refresh(ctx); err == nil {
			err = m.checkHere()
		}
		if err != nil || m.foreignRuns() == before {
			return result, err
		}
	}
}

// start starts a restored VM, if that was requested.
func (s *Service) start(ctx context.Context, r record) error {
	if !r.Start {
		return nil
	}

	var err error
	if domain := r.Target.Power(); r.inPlace() {
		err = domain.StartAfter(ctx, func(ctx context.Context) { s.logUntracked(r, s.vms.TrackStart(ctx, r.Machine)) })
	} else {
		err = domain.Start(ctx)
	}

	if err == nil {
		_ = s.noteStarted(r) // the worker repeats it
		return nil
	}

	err = fmt.Errorf("%w: VM %s is restored, but has not started: %v", api.ErrConflict, r.Target.Name, err)
	s.proc.EventsOf(r.Machine)("error", "machine.restore_failed", err.Error())
	return api.WithAdvice(err, api.Step("remove the cause, and start it", shell.Join("virsh", "--connect", r.Target.Libvirt, "start", r.Target.Name)))
}

// noteStarted records that any later pause of the VM is not the restore's.
func (s *Service) noteStarted(r record) error {
	r.Written, r.Resume = true, false
	return s.file(r.Target.UUID).Write(s.proc.Files, r)
}

func (s *Service) logUntracked(r record, reason error) {
	if reason != nil {
		s.proc.Log.Info("the first round after a restore may read whole disks", "machine", r.Machine, "reason", reason)
	}
}

// writtenSince returns the end of the point that the gateway's copy should have, and where the
// restored disks differ from it.
func (m machine) writtenSince(ctx context.Context, result vmrestore.Result, base *vmrestore.Baseline) (end uint64, _ map[string]vm.Written) {
	if base == nil {
		newest, err := m.newestPoint(ctx)
		if err != nil {
			return 0, nil
		}
		base = &vmrestore.Baseline{Point: newest}
	}
	return base.ID.GetEnd(), result.WrittenSince(ctx, m.point, base.Point)
}

// release lets the VM start. The mark ends before the guard, so that no other host takes disks that
// have run since for half-written.
func (s *Service) release(ctx context.Context, m machine, r record, result vmrestore.Result, base *vmrestore.Baseline) error {
	var end uint64
	var disks map[string]vm.Written

	if result.ReliesOnTracking() {
		if err := s.vms.CompareSoon(r.Machine); err != nil {
			return err
		}
	}

	if r.inPlace() {
		if err := s.protections.NoteRestored(r.Machine, r.Point.End, s.pinID(r.Target.UUID, r.Point), r.Target.Only, result.Assumed); err != nil {
			return err
		}
		end, disks = m.writtenSince(ctx, result, base)
		if err := m.cluster.ClearWriting(ctx, m.id); err != nil {
			return err
		}
		if err := s.vms.NoteRestored(r.Machine); err != nil {
			return err
		}
	}

	r.Written, r.Resume = true, r.Start && r.inPlace()
	if err := s.store(r); err != nil {
		return err
	}

	err := vmrestore.Release(ctx, r.Target)
	if err == nil && len(disks) > 0 {
		s.logUntracked(r, s.vms.NoteWritten(ctx, r.Machine, end, disks))
	}
	return err
}

// explainFailure adds the state of the VM to an error of write. If the VM is unchanged, it ends the
// restore.
func (s *Service) explainFailure(ctx context.Context, r record, cause error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cluster.CallTimeout)
	defer cancel()

	guarded, err := vmrestore.Guarded(ctx, r.Target)
	stored, _ := s.read(r.Target.UUID)
	switch {
	case err == nil && !guarded && stored.Written:
		return fmt.Errorf("%w; VM %s was restored all the same", cause, r.Target.Name)
	case err == nil && !guarded:
		s.pause(ctx, r, 0)
		if r.Canceled = true; !r.inPlace() || r.Torn || s.store(r) != nil {
			s.remove(r.Target.UUID)
		}
		return fmt.Errorf("VM %s was not restored: %w", r.Target.Name, cause)
	}

	finish := "the gateway tries to finish the restore by itself; to follow or repeat it"
	if isFinal(cause) {
		finish = cmp.Or(api.ProblemOf(cause).Action, "remove the cause") + "\nto finish the restore"
	}
	return api.Advise(fmt.Errorf("the restore of VM %s is not complete, and a half-written VM cannot start: %w", r.Target.Name, cause), "%s", r.advice(finish))
}
