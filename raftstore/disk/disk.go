package disk

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/ident"
)

// Options configure a Disk.
type Options struct {
	Dir         string          // directory for the sidecars that cannot be stored next to their disk
	FS          vfs.FS          // for sidecars; default: the operating system's
	OpenBacking OpenBackingFunc // default OpenBacking
	Precedence  *Scheduler      // shared by the disks of a node; default: a private one
	Logger      *slog.Logger    // default: discard
	Rescue      RescueFunc      // may be nil
	Successor   SuccessorFunc   // may be nil if no point is ever deleted
}

// Disk is one standby disk of a volume. It decides what to do to the disk (see follow.go) and owns
// the components that do it. Follow, Verify, Repair and Close are mutually exclusive. Status and
// Peek may be called at any time.
type Disk struct {
	spec   Spec
	opt    Options
	status statusHolder

	work    sync.Mutex // held by Follow, Verify, Repair and Close; guards the fields below
	records records
	watch   watch
	copier  copier
	prefill prefill
	backing *timedBacking // nil until opened
	closed  bool          // set by Close; prevents reopening
	created bool
	side    *sidecar  // nil until the disk is adopted
	began   time.Time // start time of the latest Follow
	// needsFullCheck is set if another program may have written to the disk, even in blocks that no
	// change would check. The whole disk is compared before it is reported as clean again.
	needsFullCheck bool

	// left is the ID in the sidecar if the disk was detached and added again. It is zero after a
	// full comparison.
	left ident.UUID

	ctx           context.Context // canceled by Close
	end           context.CancelFunc
	followCtx     context.Context // canceled by StopFollowing
	stopFollowing context.CancelFunc

	remote        atomic.Pointer[timedBacking] // the open NBD export, if any
	local         atomic.Pointer[peeker]       // the open file or device, if any
	pendingChecks atomic.Int32                 // number of CheckFile calls in progress

	// waiting is the number of Prioritize calls in effect. The mutex of opt.Precedence guards it.
	waiting int
}

// New returns a Disk without opening or reading it.
func New(spec Spec, opt Options) (*Disk, error) {
	if spec.Policy == "" {
		spec.Policy = Refuse
	}
	if err := spec.Valid(); err != nil {
		return nil, err
	}

	if opt.FS == nil {
		opt.FS = vfs.Default
	}
	if opt.OpenBacking == nil {
		opt.OpenBacking = OpenBacking
	}
	if opt.Precedence == nil {
		opt.Precedence = &Scheduler{}
	}
	if opt.Logger == nil {
		opt.Logger = slog.New(slog.DiscardHandler)
	}

	opt.Logger = opt.Logger.With("disk", spec.ID, "place", spec.Place)
	disk := &Disk{
		spec:    spec,
		opt:     opt,
		status:  statusHolder{status: Status{Spec: spec, State: Fresh}},
		records: records{spec: spec, fs: opt.FS, dir: opt.Dir, log: opt.Logger},
	}

	disk.copier.status = &disk.status
	disk.copier.checkSpace = disk.checkSpace
	disk.copier.lost.volume = spec.Volume
	disk.ctx, disk.end = context.WithCancel(context.Background())
	disk.followCtx, disk.stopFollowing = context.WithCancel(disk.ctx)
	return disk, nil
}

// Spec returns the Spec with which the Disk was created.
func (d *Disk) Spec() Spec { return d.spec }

// Status returns the current status of the disk.
func (d *Disk) Status() Status { return d.status.get() }

// LoadNeededPoints is like NeededPoints, but reads the sidecar if the disk is not open. The points
// of an unreachable disk must be kept too.
func (d *Disk) LoadNeededPoints() []uint64 {
	d.work.Lock()
	defer d.work.Unlock()

	if d.backing != nil {
		return d.needs()
	}

	side, err := d.loadSidecar()
	if err != nil {
		return nil // Follow reports the error
	}
	return (&Disk{side: side}).needs()
}

// NeededPoints returns the numbers of the points that the disk needs in order to continue: the
// point that it holds and, during a change, the target point.
func (d *Disk) NeededPoints() []uint64 {
	d.work.Lock()
	defer d.work.Unlock()
	return d.needs()
}

func (d *Disk) needs() []uint64 {
	switch {
	case d.side == nil:
		return nil
	case d.side.isPrefill():
		return []uint64{d.prefill.holds.Number}
	case d.side.Phase == phaseApplying:
		return []uint64{d.side.From.Number, d.side.To.Number}
	}
	return []uint64{d.side.From.Number}
}

// StopFollowing stops the disk at the point that it holds or is currently changing to: Follow
// starts no further change. StopFollowing does not block.
func (d *Disk) StopFollowing() { d.stopFollowing() }

// Close stops using the disk, even in the middle of a change. The disk's content and sidecar
// remain, unless they are those of a prefill. Later calls fail with errkind.Unavailable, because
// someone else may own the disk by then.
func (d *Disk) Close() error {
	d.end()
	d.work.Lock()
	defer d.work.Unlock()
	d.closed = true
	return errors.Join(d.undoPrefill(false), d.disconnect())
}

// ErrTorn means that a disk was detached in the middle of a change between two points.
var ErrTorn = errors.New("disk was left between two points")

// Detach closes the disk and marks it as detached in its sidecar, so that a node with an outdated
// list of disks does not use it again. It returns ErrTorn if the disk is between two points.
func (d *Disk) Detach() error {
	err := d.Close()
	d.work.Lock()
	defer d.work.Unlock()

	if d.side == nil || d.side.Disk != d.spec.ID {
		return err
	}

	side := *d.side
	side.LetGo = true
	markErr := d.storeDetached(&side)

	// The record of the detached disk is in the node's directory, and is useful even if the sidecar
	// cannot be written.
	leftErr := d.records.storeLeft(&side)

	err = errors.Join(err, markErr, leftErr)
	if side.Phase == phaseApplying && !side.From.Point.IsZero() {
		err = errors.Join(fmt.Errorf("%w: %v and %v", ErrTorn, side.From.Point, side.To.Point), err)
	}
	return err
}

// storeDetached stores the sidecar of a detached disk, and removes the marker. Until the sidecar is
// stored, only the marker prevents a second erasure of a disk whose sidecar is lost.
func (d *Disk) storeDetached(side *sidecar) error {
	if err := d.records.store(side); err != nil {
		return err
	}
	return d.records.removeMarker()
}

// Follow brings the disk to the volume's newest point. It returns nil once the disk holds that
// point, or if there is no point yet. ErrConflict persists until the disk's policy is changed.
// Other errors may be temporary.
func (d *Disk) Follow(ctx context.Context, volume Volume) error {
	ctx, end := d.begin(ctx)
	defer end()

	d.began = time.Now()

	if err := d.open(ctx); err != nil {
		return d.failed(err)
	}

	// StopFollowing ends only this context. A change that has begun is finished under ctx.
	checking, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(d.followCtx, cancel)
	err := d.follow(checking, volume)
	stop()
	cancel()

	if err != nil && !errors.Is(err, ErrConflict) {
		closeErr := d.reconnect()
		err = errors.Join(err, closeErr)
	}
	return d.failed(err)
}

// reconnect closes an NBD export after an error, because its connection may be broken. The next
// operation reopens it.
func (d *Disk) reconnect() error {
	if d.spec.Kind != NBD {
		return nil
	}
	return d.disconnect()
}

func (d *Disk) disconnect() error {
	if d.backing == nil {
		return nil
	}

	d.remote.Store(nil)
	d.local.Store(nil)
	d.watch.set(nil, stamp{}, false)

	err := d.backing.Close()
	d.backing = nil
	return err
}

// failed records a non-nil err in the status and returns it with context added.
func (d *Disk) failed(err error) error {
	if err == nil {
		return nil
	}

	d.status.set(func(s *Status) {
		s.Err = err
		s.State = Failed
		s.Doubted = s.Doubted || errors.Is(err, ErrNoFile)
		if errors.Is(err, ErrConflict) {
			s.State = Conflict
		}
	})
	return fmt.Errorf("disk %s at %s: %w", d.spec.ID, d.spec.Place, err)
}

// pendingChecksMax limits the number of CheckFile calls that can be blocked on an unresponsive file
// system.
const pendingChecksMax = 16

// CheckFile checks, without reading the disk, whether its file was removed, replaced or written to
// since it was reported clean. If so, the disk stops being clean, and the next Follow checks its
// content. CheckFile also returns true when a missing file has reappeared. It does not wait for
// other operations on the disk, and detects nothing while Weir itself is writing.
func (d *Disk) CheckFile() (changed bool) {
	defer d.pendingChecks.Add(-1)
	if d.pendingChecks.Add(1) > pendingChecksMax {
		return false
	}

	status := d.Status()
	if errors.Is(status.Err, ErrNoFile) {
		_, err := os.Stat(d.spec.Place)
		return err == nil
	}

	if !status.idle() {
		return false
	}

	// Follow may have begun to write meanwhile, so the state is tested again under the status lock.
	d.watch.inspect(func(differs bool) {
		d.status.set(func(s *Status) {
			changed = differs && s.idle()
			if changed {
				s.State = Checking
				s.Doubted = true
			}
		})
	})

	return changed
}

// idle reports whether the disk has reached a point and Weir is not writing to it.
func (s Status) idle() bool {
	atRest := s.State == Clean || s.State == Checking
	return atRest && !s.Point.IsZero()
}

// begin locks the disk for one operation, until end is called. The returned context is canceled
// with ctx and by Close. Cancellation also aborts a call to an unresponsive NBD server.
func (d *Disk) begin(ctx context.Context) (_ context.Context, end func()) {
	ctx, cancel := context.WithCancel(ctx)
	closing := context.AfterFunc(d.ctx, cancel)
	d.work.Lock()
	d.copier.job = d.opt.Precedence.begin(&d.waiting)
	d.copier.finishing = ctx

	interrupted := make(chan struct{})
	interrupt := context.AfterFunc(ctx, func() {
		defer close(interrupted)
		d.interrupt()
	})

	return ctx, func() {
		// If the interruption has begun, it must finish before the next operation reopens the
		// connection.
		if !interrupt() {
			<-interrupted
			_ = d.reconnect()
		}

		closing()
		cancel()
		d.copier.job.end()
		d.work.Unlock()
	}
}

// interrupt closes the connection of an NBD export, so that pending calls fail. Calls on files are
// short and cannot be interrupted anyway.
func (d *Disk) interrupt() {
	if b := d.remote.Load(); b != nil {
		_ = b.Close()
	}
}
