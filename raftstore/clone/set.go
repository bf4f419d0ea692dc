package clone

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/intercept/vfs/reserve"
	"github.com/weirstor/weir/target/errkind"
)

// Pins protects points in the cluster from deletion. A pin has the ID of its clone.
type Pins interface {
	// Pin protects the point from retention until Unpin. It is idempotent. The cluster has
	// committed the pin when Pin returns.
	Pin(ctx context.Context, id ident.UUID, p ident.Point, note string) error
	// Unpin releases a pin. A missing pin is not an error.
	Unpin(ctx context.Context, id ident.UUID) error
	// Pinned lists this machine's pins.
	Pinned(ctx context.Context) ([]ident.UUID, error)
}

// Options configure a Set. Dir, Pins and Base are required.
type Options struct {
	Dir  string // directory for the clones' descriptions, maps and data files
	Pins Pins
	Base func(p ident.Point, v Volume) Base // returns a reader of a volume at a point; must not block

	// Cached acknowledges writes without FUA before they are on stable storage. If this machine
	// then loses power while a host keeps running, the host silently loses its unflushed writes.
	Cached bool

	// Space measures the file system of a data file, so that fills can leave its reserve free. The
	// default is unlimited space.
	Space func(path string) reserve.Space

	FS     vfs.FS       // default: the operating system's
	Logger *slog.Logger // default: discard
	Now    func() time.Time
	Retry  time.Duration // interval between attempts to reconcile the pins; default 5 s

	ScrubEvery time.Duration // interval between checks of all data that a clone holds; 0: never
}

func (o *Options) fill() {
	if o.FS == nil {
		o.FS = vfs.OS{}
	}
	if o.Space == nil {
		o.Space = func(string) reserve.Space { return reserve.Space{} }
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Retry <= 0 {
		o.Retry = 5 * time.Second
	}
}

// Set manages all clones of one machine. It is safe for concurrent use.
type Set struct {
	opt    Options
	cancel context.CancelFunc
	loops  sync.WaitGroup
	wake   chan struct{} // capacity 1; signals that the pins need reconciling

	changes sync.Mutex // serializes Create, Delete and reconcilePins

	identity ident.UUID // identity of the directory
	warned   bool       // warnForeignPins has logged its warning; owned by reconcileLoop

	mu     sync.Mutex
	clones []*Clone // sorted by name
	ended  map[ident.UUID]bool
	closed bool
}

// Open opens the clones in opt.Dir, creating the directory if necessary. A clone that cannot be
// served is listed with its error. Files left by an interrupted creation or deletion are removed.
// Open does not wait for the cluster.
func Open(opt Options) (*Set, error) {
	opt.fill()
	if opt.Dir == "" || opt.Pins == nil || opt.Base == nil {
		return nil, errors.New("clones: no directory, pins or base given")
	}

	s := &Set{opt: opt, wake: make(chan struct{}, 1), ended: map[ident.UUID]bool{}}
	if err := s.load(); err != nil {
		return nil, fmt.Errorf("clones: %w", err)
	}

	var ctx context.Context
	ctx, s.cancel = context.WithCancel(context.Background())
	s.loops.Go(func() { s.reconcileLoop(ctx) })
	s.loops.Go(func() { s.checkpointLoop(ctx) })
	s.loops.Go(func() { s.scrubLoop(ctx) })
	s.scheduleReconcile()
	return s, nil
}

func (s *Set) files(id ident.UUID) files {
	return files{fs: s.opt.FS, dir: s.opt.Dir, id: id, log: s.opt.Logger}
}

func (s *Set) load() error {
	if err := s.opt.FS.MkdirAll(s.opt.Dir); err != nil {
		return err
	}
	if err := s.opt.FS.SyncDir(filepath.Dir(s.opt.Dir)); err != nil {
		return err
	}

	names, err := s.opt.FS.List(s.opt.Dir)
	if err != nil {
		return err
	}

	byClone := map[ident.UUID][]string{}
	for _, name := range names {
		prefix, _, _ := strings.Cut(name, ".")
		switch id, err := ident.ParseUUID(prefix); {
		case err != nil:
		case strings.HasSuffix(name, newMapSuffix):
			if err := removeFile(s.opt.FS, s.opt.Dir+"/"+name); err != nil {
				return err
			}
		default:
			byClone[id] = append(byClone[id], name)
		}
	}

	for id, names := range byClone {
		if f := s.files(id); !f.abandoned(names) {
			s.insertLocked(s.loadOne(id))
		} else if err := f.remove(); err != nil {
			return err
		}
	}

	if err := s.loadIdentity(); err != nil {
		return err
	}
	return s.opt.FS.SyncDir(s.opt.Dir)
}

// loadOne opens one clone. A damaged clone is returned with its error, and keeps its pin.
func (s *Set) loadOne(id ident.UUID) *Clone {
	spec, err := s.files(id).loadSpec()
	if err != nil {
		spec = &Spec{ID: id, Name: "damaged-" + id.String()[:8]}
	}

	var c *Clone
	if err == nil {
		c, err = s.assemble(spec, s.files(id).open)
	}

	if err != nil {
		s.opt.Logger.Error("clone cannot be served", "clone", spec.Name, "err", err)
		c = &Clone{spec: spec, err: err}
	}

	return c
}

// assemble creates the devices of a clone. It calls overlayOf for the overlay of each writable
// volume.
func (s *Set) assemble(spec *Spec, overlayOf func(*Volume, Base) (*overlay, error)) (*Clone, error) {
	c := &Clone{spec: spec}
	for i := range spec.Volumes {
		v := &spec.Volumes[i]
		d := &Device{
			name:   v.Name + "@" + spec.Name,
			clone:  spec.ID,
			group:  spec.Point.Group,
			spec:   *v,
			base:   s.opt.Base(spec.Point, *v),
			cached: s.opt.Cached,
		}

		d.space = func() reserve.Space { return s.opt.Space(s.files(spec.ID).content(v)) }
		if !spec.ReadOnly {
			var err error
			if d.over, err = overlayOf(v, d.base); err != nil {
				return nil, errors.Join(fmt.Errorf("volume %s: %w", v.Name, err), c.close())
			}
		}

		c.devices = append(c.devices, d)
	}

	return c, nil
}

func (s *Set) insertLocked(c *Clone) {
	s.clones = append(s.clones, c)
	slices.SortFunc(s.clones, func(a, b *Clone) int { return strings.Compare(a.spec.Name, b.spec.Name) })
}

// Create creates a clone without copying any data. It sets the spec's ID, Version and Created, and
// chooses a name if Name is empty. The point is pinned first, and the clone is on stable storage on
// return.
func (s *Set) Create(ctx context.Context, spec Spec) (*Clone, error) {
	s.changes.Lock()
	defer s.changes.Unlock()

	spec.ID, spec.Version, spec.Created = s.newID(), specVersion, s.opt.Now().UTC()
	spec.Volumes = slices.Clone(spec.Volumes)
	if spec.Name == "" {
		spec.Name = s.freeName()
	}
	if err := s.check(&spec); err != nil {
		return nil, err
	}

	if err := s.opt.Pins.Pin(ctx, spec.ID, spec.Point, note(&spec)); err != nil {
		s.scheduleReconcile() // the pin may have been created despite the error
		return nil, fmt.Errorf("pin the point of clone %s: %w", spec.Name, err)
	}

	c, err := s.make(&spec)
	if err != nil {
		s.scheduleReconcile() // release the pin
		return nil, fmt.Errorf("make clone %s: %w", spec.Name, err)
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	s.insertLocked(c)
	return c, nil
}

func (s *Set) check(spec *Spec) error {
	if err := spec.valid(); err != nil {
		return err
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	if s.closed {
		return errkind.Unavailable.Errorf("clones are closed")
	}

	for _, c := range s.clones {
		if c.spec.Name == spec.Name {
			return fmt.Errorf("%w: %s, of point %s", ErrExists, spec.Name, c.spec.Point)
		}
		for _, v := range c.spec.Volumes {
			for _, w := range spec.Volumes {
				if v.Place != "" && v.Place == w.Place {
					return fmt.Errorf("%w: %s belongs to clone %s", ErrExists, v.Place, c.spec.Name)
				}
			}
		}
	}

	return nil
}

// freeName returns the first of clone-1, clone-2, … that is free.
func (s *Set) freeName() string {
	for i := 1; ; i++ {
		if name := fmt.Sprintf("clone-%d", i); s.Find(name) == nil {
			return name
		}
	}
}

// make creates the files of a clone. It writes the description last, because the clone exists only
// once the description does.
func (s *Set) make(spec *Spec) (*Clone, error) {
	f := s.files(spec.ID)
	c, err := s.assemble(spec, f.create)
	if err != nil {
		return nil, errors.Join(err, f.remove())
	}
	if err := f.writeSpec(spec); err != nil {
		return nil, errors.Join(err, c.close(), f.remove())
	}
	return c, nil
}

// writeFile writes a file atomically. On return the file is durable, as are all other entries of
// its directory.
func writeFile(fsys vfs.FS, name string, b []byte) error {
	if err := fsys.SyncDir(filepath.Dir(name)); err != nil { // the other entries must be durable first
		return err
	}
	f, err := replace(fsys, name, b)
	if err != nil {
		return err
	}
	return f.Close()
}

// Fill copies the point into every volume of a clone, and then releases the point's pin unless
// blocks are lost. It copies the metadata of all volumes first. See Device.FillMetadata and
// Device.Fill.
func (s *Set) Fill(ctx context.Context, name string, done func(volume string, bytes, size int64)) error {
	c := s.Find(name)
	if c == nil {
		return fmt.Errorf("%w: %s", ErrNotFound, name)
	}
	if c.err != nil {
		return fmt.Errorf("clone %s cannot be filled: %w", name, c.err)
	}

	for _, fill := range []func(*Device, context.Context, func(bytes, size int64)) error{(*Device).FillMetadata, (*Device).Fill} {
		for _, d := range c.devices {
			report := func(bytes, size int64) {
				if done != nil {
					done(d.spec.Name, bytes, size)
				}
			}
			if err := fill(d, ctx, report); err != nil {
				return err
			}
		}
	}

	s.end(c.spec.ID)
	s.scheduleReconcile()
	return nil
}

// Delete removes a clone and all data written to it, except in files or devices given as Place. Its
// devices then return target.ErrClosed. The pin is released in the background, with retries if the
// cluster is unreachable.
func (s *Set) Delete(name string) error {
	s.changes.Lock()
	defer s.changes.Unlock()

	c := s.Find(name)
	if c == nil {
		return fmt.Errorf("%w: %s", ErrNotFound, name)
	}
	if err := c.close(); err != nil {
		s.opt.Logger.Warn("cannot close a deleted clone", "clone", name, "err", err)
	}
	if err := s.files(c.spec.ID).remove(); err != nil {
		return fmt.Errorf("delete clone %s: %w", name, err)
	}

	s.mu.Lock()
	s.clones = slices.DeleteFunc(s.clones, func(x *Clone) bool { return x == c })
	s.mu.Unlock()

	s.end(c.spec.ID)
	s.scheduleReconcile()
	return nil
}

// Find returns the clone with the given name, or nil.
func (s *Set) Find(name string) *Clone {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.clones {
		if c.spec.Name == name {
			return c
		}
	}
	return nil
}

// List returns all clones sorted by name.
func (s *Set) List() []*Clone {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.clones)
}

// Close flushes and closes all clones; they are served again by the next Open.
func (s *Set) Close() error {
	s.cancel()
	s.loops.Wait()
	s.changes.Lock()
	defer s.changes.Unlock()

	s.mu.Lock()
	defer s.mu.Unlock()

	s.closed = true
	var errs []error
	for _, c := range s.clones {
		if err := c.close(); err != nil {
			errs = append(errs, fmt.Errorf("clone %s: %w", c.spec.Name, err))
		}
	}

	s.clones = nil
	return errors.Join(errs...)
}
