package vm

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/target/ranges"
)

// copyStopped copies a VM that is shut off from its images. The moment is that of their last
// change: unchanged images do not show that the VM has not run elsewhere since.
func (s *Source) copyStopped(ctx context.Context, r *protect.Round, transfers []*transfer) (protect.Result, error) {
	inv := s.described
	var moment time.Time
	updated := false
	var reads []offlineRead
	for i, image := range inv.images() {
		t, base := transfers[i], s.baselineOf(r.Disks[i].Name, r.Disks[i].Since)
		switch {
		case base.stamp == "":
			t.compareAll("the VM was shut off, which ends its dirty bitmaps")
		case base.stamp != image.Stamp:
			t.compareAll(fmt.Sprintf("a file of disk %s may have changed while the VM was shut off", t.Name))
		}
		t.tracked, moment = startID(image.Stamp), later(moment, image.Changed)
		updated = updated || t.unread.Len > 0 || len(t.changed) > 0
		// The base is needed again if this round is not sealed.
		reads = append(reads, s.state.base(t.Name, t.Since), offlineRead{Round: r.ID, Disk: t.Name, Stamp: image.Stamp})
	}

	known := s.starts.images()
	for i, image := range inv.images() {
		t, work := transfers[i], phases(s.checkUnchanged)
		if k := known[t.Name]; k != nil {
			work = k.confirming(work)
		} else {
			t.tracked = ""
		}
		if err := s.readImage(ctx, t, image, work); err != nil {
			return protect.Result{}, err
		}
	}

	for i, image := range inv.images() {
		// The comparison that follows a restore takes the place of the second read.
		base := s.baselineOf(r.Disks[i].Name, r.Disks[i].Since)
		if restored := base.restored && base.stamp == image.Stamp; updated && image.OnDevice && !restored {
			if err := s.readAgain(ctx, transfers[i], image); err != nil {
				return protect.Result{}, err
			}
		}
	}

	if err := s.checkUnchanged(ctx); err != nil {
		return protect.Result{}, err
	}

	result := protect.Result{
		Moment:      moment,
		Application: inv.ShutDown,
		ShutOff:     true,
		Doubt:       s.doubt(inv),
		Skipped:     r.MaySkip && !updated,
	}

	if result.Skipped {
		return result, nil
	}
	return result, s.update(func(st *state) { st.Offline = reads })
}

// confirming returns phases whose steps count only if the image is unchanged afterwards. The work
// that they have done is therefore still valid when the VM has started.
func (k *knownImage) confirming(work []phase) (out []phase) {
	for _, p := range work {
		var changes ranges.Set // before the first step
		out = append(out, phase{p.due, func(t *transfer, ctx context.Context, e export, n int64) error {
			if changes == nil {
				changes = slices.Clone(t.changed)
			}
			unread := t.unread
			if err := p.step(t, ctx, e, n); !k.changed() {
				return err
			}
			t.round.Expect(unread.Len - t.unread.Len)
			t.unread = unread
			t.addChanges(changes)
			return errChanged
		}})
	}

	return out
}

// continuesRunning describes the VM again, and reports whether it has started with a bitmap that
// lets the round keep its work.
func (s *Source) continuesRunning(ctx context.Context, r *protect.Round, transfers []*transfer) bool {
	if r.Urgent() {
		return false
	}

	m, err := s.Describe(ctx)
	if err != nil || !s.described.Running || !slices.EqualFunc(m.Disks, r.Disks, func(a api.SourceDisk, b *protect.Disk) bool { return a == b.SourceDisk }) {
		return false
	}

	for i, d := range s.described.Disks {
		if name, _ := s.config.tracking(d, transfers[i].tracked); name != "" {
			return true
		}
	}

	return false
}

// readAgain returns an error unless a disk equals its complete copy. Another host may write to a
// shared device without any trace on this one. If two passes over all such disks agree, the disks
// had that content between the passes.
func (s *Source) readAgain(ctx context.Context, t *transfer, image disk) error {
	var off int64
	step := func(t *transfer, ctx context.Context, e export, n int64) error {
		next := target.Range{Off: off, Len: min(n, t.Size-off)}
		off = next.End()
		if equal, err := t.Matches(ctx, t.throttled(ctx, e), next); equal || err != nil {
			return err
		}
		return cmp.Or(s.checkUnchanged(ctx), fmt.Errorf("the VM is shut off here, but its disk %s is changing, so it may be running on another host; "+
			"the last recovery point is kept. If it has moved, stop its protection here, and protect it where it runs", t.Name))
	}
	return s.readImage(ctx, t, image, []phase{{func(t *transfer) bool { return off < t.Size }, step}})
}

// readImage runs the phases of work on t. It gives up soon after the VM has started.
func (s *Source) readImage(ctx context.Context, t *transfer, image disk, work []phase) error {
	if !slices.ContainsFunc(work, func(p phase) bool { return p.due(t) }) {
		return nil
	}

	read := func(e export) (err error) {
		for _, p := range work {
			for err == nil && p.due(t) {
				if err := drain(ctx, t.round, s.checkUnchanged); err != nil {
					return err
				}
				if err = s.runTurn(ctx, p, t, image, e); err == nil && p.due(t) {
					err = s.checkUnchanged(ctx)
				}
			}
		}
		return err
	}

	return serveImage(ctx, image, func(at client.Place) error { return withExport(ctx, t.Disk, at, read) })
}

// runTurn works for the time of a job. A comparison of more than one step takes turns with the long
// rounds of other VMs.
func (s *Source) runTurn(ctx context.Context, p phase, t *transfer, image disk, e export) error {
	if left := image.dataIn(t.unread.Len); left > stepMax && !t.round.Urgent() {
		end, err := awaitLongTurn(ctx, t.round, left, cmp.Or(t.Reason, t.reason))
		if err != nil {
			return err
		}
		defer end()
	}
	return p.run(ctx, t, e, s.pace.step, time.Now().Add(s.pace.jobTime))
}

// checkUnchanged returns an error unless the VM is still shut off, and its images are as they were
// described.
func (s *Source) checkUnchanged(ctx context.Context) error {
	now, err := s.inspect(ctx)
	if err != nil {
		return fmt.Errorf("the VM cannot be inspected again, so it is unknown whether it was started during the round: %w", err)
	}
	if now.Running || !slices.EqualFunc(now.images(), s.described.images(), func(a, b disk) bool { return a.Stamp == b.Stamp }) {
		return errChanged
	}
	return nil
}
