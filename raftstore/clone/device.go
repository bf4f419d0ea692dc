package clone

import (
	"crypto/sha256"
	"errors"
	"fmt"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/poison"
	"github.com/weirstor/weir/intercept/vfs/reserve"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/errkind"
)

// Device is one volume of a clone, as served by an NBD or iSCSI frontend. It is safe for concurrent
// use.
type Device struct {
	name  string // VOLUME@CLONE
	clone ident.UUID
	group ident.GroupID
	spec  Volume
	base  Base
	over  *overlay // nil if the clone is read-only

	cached bool                 // see Options.Cached
	space  func() reserve.Space // of the data file
}

var _ target.Device = (*Device)(nil)

// Name returns the name under which the device is served.
func (d *Device) Name() string { return d.name }

// ID returns a stable, unique identifier of the device.
func (d *Device) ID() [16]byte {
	h := sha256.Sum256(append(append([]byte("weir clone"), d.clone[:]...), d.spec.ID.UUID[:]...))
	return [16]byte(h[:16])
}

// Group returns the group of the cloned point.
func (d *Device) Group() ident.GroupID { return d.group }

// Spec describes the volume.
func (d *Device) Spec() Volume { return d.spec }

// enter validates a request and keeps the overlay open until leave is called.
func (d *Device) enter(off, n int64, change bool) (leave func(), err error) {
	if err := target.CheckRange(off, n, d.spec.Size); err != nil {
		return nil, fmt.Errorf("%s: %w", d.name, err)
	}

	if d.over == nil {
		if change {
			return nil, errkind.Invalid.Errorf("%w: %s", target.ErrReadOnly, d.name)
		}
		return func() {}, nil
	}

	d.over.closeMu.RLock()
	if d.over.closed {
		d.over.closeMu.RUnlock()
		return nil, fmt.Errorf("%w: %s", target.ErrClosed, d.name)
	}

	return d.over.closeMu.RUnlock, nil
}

// ReadAt implements target.Device.
func (d *Device) ReadAt(p []byte, off int64) error {
	leave, err := d.enter(off, int64(len(p)), false)
	if err != nil {
		return err
	}
	defer leave()
	return poison.Read(d.spec.ID, d.read, p, off)
}

func (d *Device) read(p []byte, off int64) error {
	if d.over == nil {
		return await(d.base, p, off, func() bool { return false }) // close does not wait for this read
	}
	return d.over.read(p, off)
}

// WriteAt implements target.Device.
func (d *Device) WriteAt(p []byte, off int64, fua bool) error {
	return d.change(off, int64(len(p)), fua, func(o *overlay) error { return o.write(p, off) })
}

// WriteZeroes implements target.Device.
func (d *Device) WriteZeroes(off, n int64, flags target.ZeroFlags) error {
	return d.change(off, n, flags&target.ZeroFUA != 0, func(o *overlay) error {
		return o.zero(off, n, flags&target.ZeroNoHole != 0)
	})
}

// Trim implements target.Device.
func (d *Device) Trim(off, n int64, fua bool) error {
	return d.change(off, n, fua, func(o *overlay) error { return o.zero(off, n, false) })
}

// change runs do and then flushes, unless the device is cached and fua is false.
func (d *Device) change(off, n int64, fua bool, do func(*overlay) error) error {
	if err := d.store(off, n, do); err != nil || !fua && d.cached {
		return err
	}
	return d.Flush()
}

// Flush implements target.Device.
func (d *Device) Flush() error {
	if d.over == nil {
		return nil
	}
	return d.store(0, 0, (*overlay).flush)
}

// Size implements target.Device.
func (d *Device) Size() int64 { return d.spec.Size }

// BlockSize implements target.Device.
func (d *Device) BlockSize() int { return d.spec.BlockSize }

// ReadOnly implements target.Device.
func (d *Device) ReadOnly() bool { return d.over == nil }

// Extents implements target.Device.
func (d *Device) Extents(off, n int64) ([]target.Extent, error) {
	leave, err := d.enter(off, n, false)
	if err != nil {
		return nil, err
	}
	defer leave()
	if d.over == nil {
		return d.base.Extents(off, n)
	}
	return d.over.extents(off, n)
}

// OwnBytes returns how many bytes of the volume have been written or filled since the clone was
// created.
func (d *Device) OwnBytes() int64 {
	if d.over == nil {
		return 0
	}
	return d.over.presentBytes()
}

// close flushes and closes the overlay; calls that begin later are refused.
func (d *Device) close() error {
	if d.over == nil {
		return nil
	}

	o := d.over
	o.closing.Store(true)
	o.closeMu.Lock()
	defer o.closeMu.Unlock()

	if o.closed {
		return nil
	}

	err := o.flush()
	if err == nil {
		err = o.checkpoint(true)
	}

	if err == nil {
		o.writeBackup()
		_ = o.lost.save() // the older list has all lost blocks too
	}

	if blocks, _ := o.check.damage(); blocks > 0 && err == nil {
		err = o.recordScrub(0) // the list of damaged blocks is not stored, so the next start must find them again
	}

	o.closed = true
	return errors.Join(err, o.maps.close(), o.check.sums.f.Close(), o.data.Close())
}
