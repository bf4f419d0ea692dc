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
	Dir         string          // folder for the sidecars of disks that have no place of their own for one
	FS          vfs.FS          // of sidecars; default: the operating system's
	OpenBacking OpenBackingFunc // default OpenBacking
	Precedence  *Precedence     // shared by the disks of a node; default: one of its own
	Logger      *slog.Logger    // default: discard
}

// Disk is one disk that follows a volume. It decides what is done to the disk, in follow.go, and owns the parts that do it. Follow,
// Verify, Repair and Close exclude each other; Status may be called at any time.
type Disk struct {
	spec  Spec
	opt   Options
	board board

	work    sync.Mutex // locked by Follow, Verify, Repair, Close; guards what follows
	records records
	watch   watch
	copier  copier
	backing *patient // nil: not opened yet
	closed  bool     // by Close; nothing opens it again
	created bool
	side    *sidecar  // nil: the disk is not adopted yet
	began   time.Time // of the latest Follow
	// doubt says that others may have written to the disk, also where no change will look: all of it is compared before it is called
	// clean again.
	doubt bool
	left  ident.UUID // the disk that the sidecar was written for, when that was let go and added anew; zero once all was compared

	life    context.Context // ends with Close
	end     context.CancelFunc
	staying context.Context // ends with Leave
	leave   context.CancelFunc

	remote  atomic.Pointer[patient] // an export that is open
	looks   atomic.Int32            // calls of Look that are under way
	waiting int                     // callers of Hurry; guarded by the lock of opt.Precedence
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
	d := &Disk{spec: spec, opt: opt, board: board{status: Status{Spec: spec, State: Fresh}},
		records: records{spec: spec, fs: opt.FS, dir: opt.Dir, log: opt.Logger}}
	d.copier.board = &d.board
	d.life, d.end = context.WithCancel(context.Background())
	d.staying, d.leave = context.WithCancel(d.life)
	return d, nil
}

// Spec returns what the disk was made with.
func (d *Disk) Spec() Spec { return d.spec }

// Status returns the condition of the disk.
func (d *Disk) Status() Status { return d.board.get() }

// Remember returns what Needs will once the disk is open, by its sidecar alone: a disk that does not answer needs its points too.
func (d *Disk) Remember() []uint64 {
	d.work.Lock()
	defer d.work.Unlock()
	if d.backing != nil {
		return d.needs()
	}
	side, err := d.records.load()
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

// Leave has the disk stay at the point that it shows, or is being brought to: Follow begins no other change. It does not wait.
func (d *Disk) Leave() { d.leave() }

// Close ends the use of the disk, also in the middle of a change. Its content and sidecar stay. What is called afterwards fails with
// errkind.Unavailable: the disk may belong to somebody else by then.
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
	err = errors.Join(err, d.records.store(&side), d.records.forgetShown())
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
	d.remote.Store(nil)
	d.watch.set(nil, stamp{}, false)
	err := d.backing.Close()
	d.backing = nil
	return err
}

// failed puts an error into the status.
func (d *Disk) failed(err error) error {
	if err == nil {
		return nil
	}
	d.board.set(func(s *Status) {
		s.Err, s.State = err, Failed
		s.Doubted = s.Doubted || errors.Is(err, ErrNoFile)
		if errors.Is(err, ErrConflict) {
			s.State = Conflict
		}
	})
	return fmt.Errorf("disk %s at %s: %w", d.spec.ID, d.spec.Place, err)
}

// looksMax bounds the calls of Look that wait for a file system that does not answer.
const looksMax = 16

// Look finds out, without reading the disk, whether it may have become another one since it was called clean: its file was taken away
// or replaced, or somebody has written to it. It is not called clean any more then, and Follow finds out what it has. So it does when a
// file that was gone is back. Look waits for no work on the disk, and finds nothing while Weir itself writes to it.
func (d *Disk) Look() (changed bool) {
	defer d.looks.Add(-1)
	if d.looks.Add(1) > looksMax {
		return false
	}
	st := d.Status()
	if errors.Is(st.Err, ErrNoFile) {
		_, err := os.Stat(d.spec.Place)
		return err == nil
	}
	if !st.resting() {
		return false
	}
	d.watch.look(func(differs bool) {
		d.board.set(func(s *Status) {
			if changed = differs && s.resting(); changed {
				s.State, s.Doubted = Checking, true
			}
		})
	})
	return changed
}

// resting reports whether the disk has shown a point, and Weir does not write to it.
func (s Status) resting() bool {
	return (s.State == Clean || s.State == Checking) && !s.Point.IsZero()
}

// begin takes the disk for work until end is called. The context that it returns ends with ctx and with Close; a call to a server
// that does not answer ends then, too.
func (d *Disk) begin(ctx context.Context) (_ context.Context, end func()) {
	ctx, cancel := context.WithCancel(ctx)
	closing := context.AfterFunc(d.life, cancel)
	d.work.Lock()
	d.copier.job, d.copier.finishing = d.opt.Precedence.begin(&d.waiting), ctx
	hung := make(chan struct{})
	interrupt := context.AfterFunc(ctx, func() {
		defer close(hung)
		d.interrupt()
	})
	return ctx, func() {
		if !interrupt() { // its connection has ended; the next call opens it again
			<-hung
			_ = d.reconnect()
		}
		closing()
		cancel()
		d.copier.job.end()
		d.work.Unlock()
	}
}

// interrupt ends the connection of an export: whoever waits for its server's answer gets an error. Files need none: their calls
// are short, and nothing could end them.
func (d *Disk) interrupt() {
	if b := d.remote.Load(); b != nil {
		_ = b.Close()
	}
}
