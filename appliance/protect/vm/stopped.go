package vm

import (
	"context"
	"errors"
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
	for i, d := range r.Disks {
		image, base := inv.images()[i], s.state.base(d)
		read := offlineRead{Round: r.ID, Disk: d.Name, Stamp: image.Stamp}
		reason := "the VM was shut off, which ends its dirty bitmaps"
		if base.Stamp != "" {
			reason = fmt.Sprintf("an image of disk %s was changed while the VM was shut off", d.Name)
		}
		var err error
		switch {
		case d.Since != "" && base.Stamp == image.Stamp:
		case i == len(inv.Disks):
			err = serveImage(ctx, image, func(at client.Place) error { return sendNVRAM(ctx, d, at) })
		default:
			err = serveImage(ctx, image, func(at client.Place) error { return compare(ctx, d, at, reason) })
		}
		if err != nil {
			return protect.Result{}, err
		}
		reads = append(reads, base, read) // the base is needed again if this round is not sealed
	}
	now, err := s.inspect(ctx)
	if err != nil || now.Running || !slices.EqualFunc(now.images(), inv.images(), func(a, b disk) bool { return a.Stamp == b.Stamp }) {
		return protect.Result{}, errors.Join(errChanged, err)
	}
	return protect.Result{Moment: moment, Application: inv.ShutDown}, s.update(func(st *state) { st.Offline = reads })
}
