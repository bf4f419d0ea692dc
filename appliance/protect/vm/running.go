package vm

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/target/ranges"
)

// jobPatience is how long a round that has done some work waits for its next job to begin.
const jobPatience = 10 * time.Minute

// tpmRetriesMax limits the jobs that are repeated because the TPM changed while they began. A guest
// that writes to its TPM all the time still gets a point, whose TPM is a moment newer than its
// disks.
const tpmRetriesMax = 3

var jobDelays = backoff.Policy{First: 250 * time.Millisecond, Max: 5 * time.Second}

// liveRound is a round of a running VM. It runs backup jobs until one of them completes all the
// work that is left.
type liveRound struct {
	source    *Source
	round     *protect.Round
	transfers []*transfer // without the UEFI variables
	pace      pace

	jobs     int    // that were attempted
	previous string // the latest job that has succeeded
	complete bool   // the copies show that job's moment

	tpmRetries int
}

// idle reports whether the round needs no backup, because the bitmaps since the last sealed round
// were all empty when the VM was described. A freeze is always due, because it makes the guest
// write what it has cached.
func (s *Source) idle(r *protect.Round) bool {
	inv := s.described
	if !r.MaySkip || r.Last || inv.Busy || s.config.Freeze && !inv.Paused {
		return false
	}
	for i, d := range inv.images() {
		name, _ := s.config.tracking(d, s.trackedSince(d.Name, r.Disks[i].Since))
		if name == "" || !slices.ContainsFunc(d.Bitmaps, func(b bitmap) bool { return b.Name == name && b.Dirty != nil && *b.Dirty == 0 }) {
			return false
		}
	}
	return true
}

// copyRunning copies a running VM. It also returns the VM as the last job found it.
func (s *Source) copyRunning(ctx context.Context, r *protect.Round, transfers []*transfer) (protect.Result, inventory, error) {
	l := &liveRound{source: s, round: r, transfers: transfers, pace: s.pace}

	// Only the last job needs a freeze. That is usually the first one, and otherwise one that
	// follows when the round has caught up.
	snap, err := l.runJob(ctx, s.config.Freeze)
	for freeze := false; err == nil && !l.complete; {
		snap, err = l.nextJob(ctx, freeze)
		if l.complete && s.config.Freeze && !freeze {
			l.complete, freeze = false, true
		}
	}

	if err != nil {
		return protect.Result{}, inventory{}, err
	}
	if snap.NotFrozen != "" {
		s.warnings = append(s.warnings, "the file systems were not frozen, so the recovery point is only crash-consistent: "+snap.NotFrozen)
	}
	if s.config.QMP != "" && !slices.EqualFunc(snap.Inventory.Disks, s.described.Disks, func(a, b disk) bool { return a.Image == b.Image }) {
		err = s.recordPresence(snap.Inventory)
	}
	return protect.Result{Moment: snap.Moment, Application: snap.Frozen}, snap.Inventory, err
}

// nextJob is like runJob, but waits while the job cannot begin, so that an administrator's command
// or a restart of libvirt does not cost the round its progress.
func (l *liveRound) nextJob(ctx context.Context, freeze bool) (snapshot, error) {
	if err := drain(ctx, l.round, l.checkSameVM); err != nil { // this wait does not count against the patience
		return snapshot{}, err
	}

	giveUp := time.Now().Add(jobPatience)
	for delay := jobDelays.First; ; delay = jobDelays.Next(delay) {
		snap, err := l.runJob(ctx, freeze)
		if snap.Error == "" || time.Now().After(giveUp) {
			return snap, err
		}
		l.round.Waiting(snap.Error)
		if err := l.checkSameVM(ctx); err != nil {
			return snap, err
		}
		if err := backoff.Sleep(ctx, delay); err != nil {
			return snap, err
		}
	}
}

// checkSameVM returns an error if a round that is waiting can no longer succeed.
func (l *liveRound) checkSameVM(ctx context.Context) error {
	switch now, err := l.source.inspectHypervisor(ctx); {
	case errors.Is(err, errGone) || errors.Is(err, errMigrated):
		return err
	case err == nil && (!now.Running || !slices.Equal(now.sourceDisks(), l.source.described.sourceDisks())):
		return errChanged
	}
	return nil
}

// runJob works for the time of one backup job, which a holder keeps.
func (l *liveRound) runJob(ctx context.Context, freeze bool) (snapshot, error) {
	s := l.source
	end, err := l.awaitTurn(ctx)
	if err != nil {
		return snapshot{}, err
	}
	defer end()

	dir, err := os.MkdirTemp("", "weir-vm-")
	if err != nil {
		return snapshot{}, err
	}
	defer os.RemoveAll(dir)

	request := holdRequest{
		Config:   s.config,
		Dir:      s.dir,
		Relay:    filepath.Join(dir, "nbd"),
		Disks:    s.described.sourceDisks(),
		Round:    l.round.ID,
		Job:      jobID(l.round.ID, l.jobs),
		Previous: l.previous,
	}

	request.Config.Freeze = freeze
	for _, t := range l.transfers {
		request.Since = append(request.Since, t.tracked)
	}

	if _, err := s.parts.rereadTPM(); err != nil {
		return snapshot{}, err
	}

	l.jobs++
	holder, err := startHolder(s.machine)
	if err != nil {
		return snapshot{}, err
	}

	snap, err := holder.during(ctx, request, func(snap snapshot) error { return l.readBackup(ctx, relaySocket(request.Relay), snap) })
	if !holder.wait() || err != nil {
		// This is urgent if the holder was killed, so it waits neither for the next round nor stops
		// for ctx.
		s.tidy = false
		urgent, cancel := context.WithTimeout(context.WithoutCancel(ctx), holderExitWait)
		defer cancel()
		_ = s.Tidy(urgent) // Describe repeats it and reports the error
	}

	if err == nil {
		l.previous = request.Job
	}
	return snap, err
}

// relaySocket is the path at which a holder serves its backup.
type relaySocket string

func (s relaySocket) export(name string) client.Place {
	return client.Place{Network: "unix", Address: string(s), Export: name, Pipelined: true}
}

// readBackup adds the changes since the previous job to the work, and does as much of it as the
// pace allows.
func (l *liveRound) readBackup(ctx context.Context, socket relaySocket, snap snapshot) error {
	l.round.Waiting("")
	tpmChanged, err := l.source.parts.rereadTPM() // if not, it had this state at the moment of the backup
	if err != nil {
		return err
	}

	deadline, config := time.Now().Add(l.pace.jobTime), l.source.config
	b := sendCounts{inherited: l.changedBytes()}

	for i, t := range l.transfers {
		if snap.Untracked[i] != "" {
			t.compareAll(snap.Untracked[i])
			continue
		}

		var changes ranges.Set
		err := client.ReadDirtyBitmap(ctx, socket.export(config.object("changes", i)), config.changesBitmap(), func(off, n int64) error {
			changes = append(changes, target.Range{Off: off, Len: n})
			return nil
		})
		if err != nil {
			return fmt.Errorf("disk %s: %w", t.Name, err)
		}

		t.addChanges(changes)
	}

	if slices.ContainsFunc(l.transfers, func(t *transfer) bool { return t.unread.Len > 0 }) {
		b.inherited = 0 // the comparison goes first, so this job says nothing about the rate of sending
	}

	due := l.changedBytes()
	working, cancel := context.WithDeadline(ctx, deadline.Add(l.pace.overrun))
	defer cancel()

	complete, err := l.work(working, socket, deadline)
	_, differs := errors.AsType[*protect.DifferenceError](err)
	overran := err != nil && !differs && working.Err() != nil && ctx.Err() == nil
	if err != nil && !overran {
		return err
	}

	b.left = l.changedBytes()
	b.sent = due - b.left
	if b.losing() && l.round.Backlog.Full() { // the job lacked space, not time
		l.round.Backlog.Widen()
		b = sendCounts{}
	}

	if complete && tpmChanged && l.tpmRetries < tpmRetriesMax {
		complete, l.tpmRetries = false, l.tpmRetries+1
	}

	l.complete, l.pace = complete, l.pace.after(b, overran)
	if complete && snap.Inventory.NVRAM != nil {
		d := l.round.Disks[len(l.transfers)]
		return withExport(ctx, d, socket.export(config.nvramExport()), func(e export) error { return sendSmall(ctx, d, e) })
	}

	return nil
}

func (l *liveRound) changedBytes() (n int64) {
	for _, t := range l.transfers {
		n += t.changed.Len()
	}
	return n
}

// work runs each phase on all disks, until the deadline leaves one incomplete.
func (l *liveRound) work(ctx context.Context, socket relaySocket, deadline time.Time) (complete bool, err error) {
	intact := func(ctx context.Context) error { // the holder accepts a connection only while all jobs of the backup run
		first := l.round.Disks[0]
		return withExport(ctx, first, socket.export(first.Name), func(export) error { return nil })
	}

	for _, p := range phases(intact) {
		for _, t := range l.transfers {
			if p.due(t) {
				err = withExport(ctx, t.Disk, socket.export(t.Name), func(e export) error { return p.run(ctx, t, e, l.pace.step, deadline) })
			}
			if err != nil || p.due(t) {
				return false, err
			}
		}
	}

	return true, nil
}
