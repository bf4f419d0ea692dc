package disk

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weirstor/weir/intercept/ident"
)

// recheck compares all of a disk that others may have written to with the point that it shows. It reports whether the disk differs, and is to be
// resynced by its policy.
func (d *Disk) recheck(ctx context.Context, v Volume) (differs bool, err error) {
	d.doubted()
	d.fresh()
	_, _, p, err := d.compareAll(ctx, v)
	if errors.Is(err, ErrGone) {
		d.doubt, d.left = false, ident.UUID{}
		return false, nil // what is done then is decided where it is brought on
	}
	if err != nil {
		return false, err
	}
	switch {
	case len(p.blocks) == 0:
		return false, d.compared()
	case d.spec.Policy == Refuse:
		d.doubt, d.left = false, ident.UUID{}
		return false, d.conflict(d.side.From, p.blocks, "somebody else has written to it")
	}
	return true, nil
}

// compared notes that all of the disk was found to hold its point.
func (d *Disk) compared() error {
	if d.touched() {
		return d.written()
	}
	d.doubt, d.left, d.whole = false, ident.UUID{}, true
	d.watched()
	side := d.newSidecar(phaseClean, d.side.From, mark{})
	if err := side.store(d.opt.FS, d.sidecarPath()); err != nil {
		return err
	}
	d.side = side
	d.set(func(s *Status) { s.Compared = time.Now() })
	d.clean()
	return nil
}

// written has all of the disk compared, since somebody wrote to it just now.
func (d *Disk) written() error {
	if d.doubt = !d.side.From.Point.IsZero(); !d.doubt {
		d.side = nil // it has not shown a point yet: whatever it holds now is looked at as if it was new
	}
	return fmt.Errorf("%w: it was written to while it was being compared", ErrBusy)
}
