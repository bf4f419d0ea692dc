package clone

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs"
)

// Clone is a clone of one recovery point. It is safe for concurrent use, and is immutable except
// for the content of its devices.
type Clone struct {
	spec    *Spec
	devices []*Device // parallel to Spec.Volumes; nil if err is set
	err     error
}

// Spec describes the clone. It must not be changed.
func (c *Clone) Spec() *Spec { return c.spec }

// Err returns the reason why the clone cannot be served, or nil.
func (c *Clone) Err() error { return c.err }

// Devices returns the clone's volumes, or nil if Err is not nil.
func (c *Clone) Devices() []*Device { return c.devices }

// Device returns the volume that has the given name at the point, or nil if the clone does not
// serve it.
func (c *Clone) Device(volume string) *Device {
	for _, d := range c.devices {
		if d.spec.Name == volume {
			return d
		}
	}
	return nil
}

// OwnBytes returns the total number of bytes in the clone's overlays.
func (c *Clone) OwnBytes() int64 {
	var n int64
	for _, d := range c.devices {
		n += d.OwnBytes()
	}
	return n
}

// Filled reports whether the overlays hold all data, so that the clone no longer needs its point.
func (c *Clone) Filled() bool {
	for _, d := range c.devices {
		if !d.Filled() {
			return false
		}
	}
	return len(c.devices) > 0
}

// Unwritten reports whether it is certain that no host has written to the clone. After a crash,
// that is not known for the regions that were being changed.
func (c *Clone) Unwritten() bool {
	for _, d := range c.devices {
		if d.over != nil && d.over.check.anyHostWrote() {
			return false
		}
	}
	return c.err == nil
}

func (c *Clone) close() error {
	var errs []error
	for _, d := range c.devices {
		errs = append(errs, d.close())
	}
	return errors.Join(errs...)
}

// files names and manages the files of a clone.
type files struct {
	fs  vfs.FS
	dir string
	id  ident.UUID
	log *slog.Logger
}

const (
	specSuffix    = ".json"
	dataSuffix    = ".data"
	mapSuffix     = ".map"
	sumsSuffix    = ".sums"
	backupSuffix  = ".backup" // follows mapSuffix
	lostSuffix    = ".lost"   // follows mapSuffix
	copySuffix    = ".copy"
	deletedSuffix = ".deleted"
)

func (f files) spec() string { return f.dir + "/" + f.id.String() + specSuffix }

func (f files) content(v *Volume) string {
	if v.Place != "" {
		return v.Place
	}
	return f.dir + "/" + f.id.String() + "." + v.ID.String() + dataSuffix
}

func (f files) maps(v *Volume) string {
	return f.dir + "/" + f.id.String() + "." + v.ID.String() + mapSuffix
}

func (f files) sums(v *Volume) string {
	return f.dir + "/" + f.id.String() + "." + v.ID.String() + sumsSuffix
}

// create creates the overlay of a volume. Its directory entries become durable when the caller
// syncs the directory.
func (f files) create(v *Volume, base Base) (*overlay, error) {
	data, err := f.createContent(v)
	if err != nil {
		return nil, err
	}
	o, err := f.startOverlay(v, f.header(v), base, data, mapState{new(blockSet), new(blockSet), new(blockSet)})
	if err != nil {
		return nil, errors.Join(err, data.Close())
	}
	return o, nil
}

func (f files) header(v *Volume) header {
	return header{clone: f.id, volume: v.ID, size: v.Size}
}

// createContent creates or opens the data file of a volume: a new or empty file of the volume's
// size, or a device that is large enough.
func (f files) createContent(v *Volume) (vfs.File, error) {
	name := f.content(v)
	data, err := f.fs.Create(name)
	if v.Place == "" {
		return f.sized(data, v.Size, err)
	}

	if err == nil {
		if err := data.Close(); err != nil {
			return nil, fmt.Errorf("content of a clone: %w", err)
		}
		if err := f.fs.SyncDir(filepath.Dir(name)); err != nil { // callers sync only the clones' directory
			return nil, fmt.Errorf("content of a clone: %w", err)
		}
	}

	if data, err = f.openContent(v); err != nil {
		return nil, err
	}

	size, err := data.Size()
	switch {
	case err == nil && size == 0:
		return f.sized(data, v.Size, nil)
	case err == nil && !isDevice(name) && size <= v.Size && allHole(data):
		return f.sized(data, v.Size, nil)
	case err == nil && !isDevice(name):
		err = fmt.Errorf("%w: the file %s already has content", ErrSpec, name)
	case err == nil && size < v.Size:
		err = fmt.Errorf("%w: %s has %d bytes, the volume %d", ErrSpec, name, size, v.Size)
	}

	if err != nil {
		return nil, errors.Join(err, data.Close())
	}
	return data, nil
}

// openContent opens the data file of a volume. A Place is opened exclusively, because it may have
// become a gateway's volume, a standby disk or a guest's disk while the clone was not being served.
func (f files) openContent(v *Volume) (data vfs.File, err error) {
	if v.Place == "" {
		data, err = f.fs.Open(f.content(v))
	} else {
		data, err = f.fs.Claim(v.Place)
	}

	if errors.Is(err, vfs.ErrLocked) {
		err = fmt.Errorf("%w: its path is in use by another program: %w", ErrSpec, err)
	}
	if err != nil {
		return nil, fmt.Errorf("content of a clone: %w", err)
	}
	return data, nil
}

// allHole reports whether nothing was ever written to a file, as far as the file system can tell.
func allHole(f vfs.File) bool {
	_, err := f.NextData(0)
	return errors.Is(err, io.EOF)
}

func (f files) sized(data vfs.File, size int64, err error) (vfs.File, error) {
	if err != nil {
		return nil, fmt.Errorf("content of a clone: %w", err)
	}
	if err = data.Truncate(size); err == nil {
		err = data.Datasync()
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("content of a clone: %w", err), data.Close())
	}
	return data, nil
}

// open opens the overlay of a volume after a restart.
func (f files) open(v *Volume, base Base) (*overlay, error) {
	data, err := f.openContent(v)
	if err != nil {
		return nil, err
	}
	o, err := f.openOverlay(v, base, data)
	if err != nil {
		return nil, errors.Join(err, data.Close())
	}
	return o, nil
}
