package vm

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/nbd/client"
)

// copyStopped copies a VM that is shut off from its images. The moment is that of their last change: unchanged images do not show
// that the VM has not run elsewhere since.
func (s *Source) copyStopped(ctx context.Context, r *protect.Round) (protect.Result, error) {
	inv := s.described
	var moment time.Time
	var transfers []*transfer
	updated := false
	var reads []offlineRead
	for i, image := range inv.images() {
		t, base := s.newTransfer(r, r.Disks[i]), s.state.base(r.Disks[i])
		switch {
		case base.Stamp == "" || t.Since == "":
			t.compareAll("the VM was shut off, which ends its dirty bitmaps")
		case base.Stamp != image.Stamp:
			t.compareAll(fmt.Sprintf("a file of disk %s may have changed while the VM was shut off", t.Name))
		}
		transfers, moment = append(transfers, t), later(moment, image.Changed)
		updated = updated || t.unread.Len > 0 || len(t.changed) > 0
		if err := s.readImage(ctx, t, image, phases(s.checkUnchanged)); err != nil {
			return protect.Result{}, err
		}
		// The base is needed again if this round is not sealed.
		reads = append(reads, base, offlineRead{Round: r.ID, Disk: t.Name, Stamp: image.Stamp})
	}
	for i, image := range inv.images() {
		if updated && image.OnDevice {
			if err := s.readAgain(ctx, transfers[i], image); err != nil {
				return protect.Result{}, err
			}
		}
	}
	if err := s.checkUnchanged(ctx); err != nil {
		return protect.Result{}, err
	}
	result := protect.Result{Moment: moment, Application: inv.ShutDown, ShutOff: true, Doubt: s.doubt(inv), Skipped: r.MaySkip && !updated}
	if result.Skipped {
		return result, nil
	}
	return result, s.update(func(st *state) { st.Offline = reads })
}

// readAgain returns an error unless a disk equals its complete copy. Another host may write to a shared device without any trace on
// this one. If two passes over all such disks agree, the disks had that content between the passes.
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
				if err = p.run(ctx, t, e, stepMax, time.Now().Add(s.pace.jobTime)); err == nil && p.due(t) {
					err = s.checkUnchanged(ctx)
				}
			}
		}
		return err
	}
	return serveImage(ctx, image, func(at client.Place) error { return withExport(ctx, t.Disk, at, read) })
}

// checkUnchanged returns an error unless the VM is still shut off, and its images are as they were described.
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
