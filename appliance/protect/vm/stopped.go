package vm

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/target/nbd/client"
)

// copyStopped copies a VM that is shut off from its images.
func (s *Source) copyStopped(ctx context.Context, r *protect.Round) (protect.Result, error) {
	inv, moment := s.described, time.Now()
	var reads []offlineRead
	for i, image := range inv.images() {
		t, base := s.newTransfer(r, r.Disks[i]), s.state.base(r.Disks[i])
		switch {
		case base.Stamp == "" || t.Since == "":
			t.compareAll("the VM was shut off, which ends its dirty bitmaps")
		case base.Stamp != image.Stamp:
			t.compareAll(fmt.Sprintf("a file of disk %s may have changed while the VM was shut off", t.Name))
		}
		if err := s.readImage(ctx, t, image); err != nil {
			return protect.Result{}, err
		}
		// The base is needed again if this round is not sealed.
		reads = append(reads, base, offlineRead{Round: r.ID, Disk: t.Name, Stamp: image.Stamp})
	}
	if err := s.checkUnchanged(ctx); err != nil {
		return protect.Result{}, err
	}
	return protect.Result{Moment: moment, Application: inv.ShutDown, ShutOff: true}, s.update(func(st *state) { st.Offline = reads })
}

// readImage does all the work of t. It gives up soon after the VM has started.
func (s *Source) readImage(ctx context.Context, t *transfer, image disk) error {
	work := phases(s.checkUnchanged)
	if !slices.ContainsFunc(work, func(p phase) bool { return p.due(t) }) {
		return nil
	}
	read := func(e export) (err error) {
		for _, p := range work {
			for err == nil && p.due(t) {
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
