package disk

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target"
)

// Options configure a Disk.
type Options struct {
	Dir         string          // folder for the sidecars of disks that have no place of their own for one
	FS          vfs.FS          // of sidecars; default: the operating system's
	OpenBacking OpenBackingFunc // default OpenBacking
	Precedence  *Precedence     // shared by the disks of a node; default: one of its own
	Logger      *slog.Logger    // default: discard
}

// Disk is one disk that follows a volume. Follow, Verify and Close exclude each other; Status may be called at any time.
type Disk struct {
	spec Spec
	opt  Options

	work    sync.Mutex // held by Follow, Verify, Close; guards what follows
	backing *patient   // nil: not opened yet
	closed  bool       // by Close; nothing opens it again
	created bool
	side    *sidecar  // nil: the disk is not adopted yet
	buf     []byte    // of write
	began   time.Time // of the latest Follow
	job     *job      // of the work under way

	// doubt says that others may have written to the disk, also where no change will look: all of it is compared before it is called
	// clean again.
	doubt bool
	left  ident.UUID // the disk that the sidecar was written for, when that was let go and added anew; zero once all was compared
	seen  stamp      // that the disk keeps while nobody else writes to it
	noted bool       // that it has shown a point, by noteShown
	whole bool       // nobody else can have written to it since all of it was known to hold its point

	life      context.Context // ends with Close
	end       context.CancelFunc
	staying   context.Context // ends with Leave
	leave     context.CancelFunc
	finishing context.Context // of begin: for a change that is under way

	asked atomic.Int64 // since when the disk has not answered, as for patient

	waiting int // callers of Hurry; guarded by the lock of opt.Precedence

	mu     sync.Mutex
	status Status
	remote Backing // an export that is open
}

// New returns a disk that has not been looked at yet.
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
		opt.Precedence = &Precedence{}
	}
	if opt.Logger == nil {
		opt.Logger = slog.New(slog.DiscardHandler)
	}
	opt.Logger = opt.Logger.With("disk", spec.ID, "place", spec.Place)
	d := &Disk{spec: spec, opt: opt, status: Status{Spec: spec, State: Fresh}}
	d.life, d.end = context.WithCancel(context.Background())
	d.staying, d.leave = context.WithCancel(d.life)
	return d, nil
}

// Spec returns what the disk was made with.
func (d *Disk) Spec() Spec { return d.spec }

// Status returns the condition of the disk.
func (d *Disk) Status() Status {
	d.mu.Lock()
	defer d.mu.Unlock()
	s := d.status
	if err := d.silence(); err != nil {
		s.State, s.Err = Failed, err
	}
	return s
}

func (d *Disk) set(f func(s *Status)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f(&d.status)
}

// sidecarPath is where the disk's sidecar is: beside a raw file, in the node's folder for everything else.
func (d *Disk) sidecarPath() string {
	if d.spec.Kind == Raw {
		return d.spec.Place + ".weir"
	}
	return d.opt.FS.PathJoin(d.opt.Dir, d.spec.ID.String()+".weir")
}

// Remember returns what Needs will once the disk is open, by its sidecar alone: a disk that does not answer needs its points too.
func (d *Disk) Remember() []uint64 {
	d.work.Lock()
	defer d.work.Unlock()
	if d.backing != nil {
		return d.needs()
	}
	side, err := d.sidecar()
	if err != nil {
		return nil // Follow says why
	}
	return (&Disk{side: side}).needs()
}

// Needs returns the numbers of the points that the disk needs to go on: what it shows and, in the middle of a change,
// what it changes to.
func (d *Disk) Needs() []uint64 {
	d.work.Lock()
	defer d.work.Unlock()
	return d.needs()
}

func (d *Disk) needs() []uint64 {
	switch {
	case d.side == nil:
		return nil
	case d.side.Phase == phaseApplying:
		return []uint64{d.side.From.Number, d.side.To.Number}
	}
	return []uint64{d.side.From.Number}
}

// ErrClosed says that the disk was let go: it may belong to somebody else by now.
var ErrClosed = errors.New("disk was let go")

// Leave has the disk stay at the point that it shows, or is being brought to: Follow begins no other change. It does not wait.
func (d *Disk) Leave() { d.leave() }

// Close ends the use of the disk, also in the middle of a change. Its content and sidecar stay. What is called afterwards fails with
// ErrClosed.
func (d *Disk) Close() error {
	d.end()
	d.work.Lock()
	defer d.work.Unlock()
	d.closed = true
	return d.disconnect()
}

// ErrTorn says that a disk was let go between two points.
var ErrTorn = errors.New("disk was left between two points")

// LetGo is Close for a disk that follows no more: whoever finds it by an old list of disks is told so by its sidecar. ErrTorn when
// it shows no point.
func (d *Disk) LetGo() error {
	err := d.Close()
	d.work.Lock()
	defer d.work.Unlock()
	if d.side == nil || d.side.Disk != d.spec.ID {
		return err
	}
	side := *d.side
	side.LetGo = true
	err = errors.Join(err, side.store(d.opt.FS, d.sidecarPath()), d.forgetShown())
	if side.Phase == phaseApplying && !side.From.Point.IsZero() {
		err = errors.Join(fmt.Errorf("%w: %v and %v", ErrTorn, side.From.Point, side.To.Point), err)
	}
	return err
}

// Follow brings the disk to the volume's newest point. It returns without error when the disk shows it, and also when
// there is none yet. ErrConflict stays until the policy of the disk is changed; other errors may go away.
func (d *Disk) Follow(ctx context.Context, v Volume) error {
	ctx, end := d.begin(ctx)
	defer end()
	d.began = time.Now()
	err := d.open(ctx)
	if err == nil {
		checking, cancel := context.WithCancel(ctx)
		stop := context.AfterFunc(d.staying, cancel)
		err = d.follow(checking, v)
		stop()
		cancel()
		if err != nil && !errors.Is(err, ErrConflict) {
			err = errors.Join(err, d.reconnect())
		}
	}
	return d.failed(err)
}

// reconnect lets go of an export after an error: its connection may have ended, and the next call opens it again.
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
	d.mu.Lock()
	d.remote = nil
	d.mu.Unlock()
	err := d.backing.Close()
	d.backing = nil
	return err
}

// failed puts an error into the status.
func (d *Disk) failed(err error) error {
	if err == nil {
		return nil
	}
	d.set(func(s *Status) {
		s.Err, s.State = err, Failed
		s.Doubted = s.Doubted || errors.Is(err, ErrNoFile)
		if errors.Is(err, ErrConflict) {
			s.State = Conflict
		}
	})
	return fmt.Errorf("disk %s at %s: %w", d.spec.ID, d.spec.Place, err)
}

func (d *Disk) follow(ctx context.Context, v Volume) error {
	newest, err := v.Newest(d.needs()...)
	if err != nil {
		return err
	}
	if newest == nil {
		return nil
	}
	if d.side == nil {
		return d.adopt(ctx, v, newest)
	}
	switch d.side.Phase {
	case phaseApplying:
		if err := d.redo(ctx, v, newest); err != nil {
			return err
		}
	case phaseConflict:
		if d.spec.Policy == Refuse {
			return d.conflict(d.side.From, d.side.Blocks, "found earlier")
		}
		return d.resync(ctx, v, newest)
	}
	if d.doubt {
		if differs, err := d.recheck(ctx, v); err != nil {
			return err
		} else if differs {
			return d.resync(ctx, v, newest)
		}
	}
	if d.side.From.Point == newest.Point() {
		d.clean()
		return nil
	}
	return d.apply(ctx, v, newest)
}

// clean says that the disk shows what its sidecar says.
func (d *Disk) clean() {
	d.set(func(s *Status) {
		s.State, s.Err, s.Conflicts, s.Target, s.Doubted = Clean, nil, nil, ident.Point{}, false
		s.Point, s.Number = d.side.From.Point, d.side.From.Number
	})
}

// conflict records that blocks of the disk are not what they should be, and returns the error that says so.
func (d *Disk) conflict(shows mark, blocks runs, how string) error {
	size, err := d.backing.Size()
	if err != nil {
		return err
	}
	side := d.newSidecar(phaseConflict, shows, mark{})
	side.Blocks = blocks
	if d.side == nil || d.side.Phase != phaseConflict {
		if err := side.store(d.opt.FS, d.sidecarPath()); err != nil {
			return err
		}
	}
	d.side = side
	list := blocks.extents(size)
	d.set(func(s *Status) { s.Conflicts, s.Doubted = list, false })
	err = fmt.Errorf("%w: %d blocks are not what point %v has (%s)", ErrConflict, blocks.blocks(), shows.Point, how)
	if !shows.Known {
		err = fmt.Errorf("%w: it has content and no sidecar; policy resync or overwrite adopts it", ErrConflict)
	}
	if len(list) > 0 {
		err = fmt.Errorf("%w, the first at %d+%d", err, list[0].Off, list[0].Len)
	}
	return err
}

func (d *Disk) newSidecar(p phase, from, to mark) *sidecar {
	id := d.spec.ID
	if !d.left.IsZero() {
		id = d.left
	}
	if p == phaseClean {
		to = d.seen.inSidecar(d.spec.Group, d.whole)
	}
	return &sidecar{Phase: p, LetGo: id != d.spec.ID, Disk: id, Group: d.spec.Group, Volume: d.spec.Volume, From: from, To: to}
}

func markOf(c Content) mark {
	return mark{Known: true, Number: c.Number(), Point: c.Point(), Size: c.Size()}
}

// adopt begins with a disk that has no sidecar. One that is all zero is as good as a new one.
func (d *Disk) adopt(ctx context.Context, v Volume, newest Content) error {
	d.set(func(s *Status) { s.State = Checking })
	d.fresh()
	blocks, err := d.content(ctx)
	if err != nil {
		return err
	}
	size, err := d.backing.Size()
	if err != nil {
		return err
	}
	switch {
	case len(blocks) == 0:
		d.doubt, d.whole = false, true
		d.side = d.newSidecar(phaseClean, mark{Known: true, Size: size}, mark{})
		return d.apply(ctx, v, newest)
	case d.spec.Policy == Refuse:
		return d.conflict(mark{}, blocks, "not empty")
	}
	return d.resync(ctx, v, newest)
}

// Ranges of a status or report.
func appendRange(list []target.Extent, off, n int64) []target.Extent {
	if k := len(list) - 1; k >= 0 && list[k].Off+list[k].Len == off {
		list[k].Len += n
		return list
	}
	if len(list) == ConflictsMax {
		return list
	}
	return append(list, target.Extent{Off: off, Len: n})
}
