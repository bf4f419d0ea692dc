package intercept

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/wal"
)

// catalog creates, grows and deletes the volumes of a group, and guards their list. Each change is
// a record in the log.
type catalog struct {
	dir        *groupDir
	log        *wal.Log
	ledger     *ledger
	stacks     *stacks
	bases      *bases
	firstSyncs *firstSyncs
	sealer     *sealer
	burst      *burstPacer
	imageWait  time.Duration // how long to wait for an adopted image to receive all its writes
	newVolume  func(*checkpoint.Volume, *base) *Volume

	changing sync.Mutex // serializes changes to the volume table

	mu   sync.RWMutex
	list []*Volume
}

// Volume returns the volume with the given name, or ErrNotFound.
func (g *Group) Volume(name string) (*Volume, error) { return g.catalog.find(name) }

func (c *catalog) find(name string) (*Volume, error) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	for _, v := range c.list {
		if v.name == name {
			return v, nil
		}
	}
	return nil, fmt.Errorf("volume %q: %w", name, ErrNotFound)
}

// Volumes returns the volumes in the order of their creation.
func (g *Group) Volumes() []*Volume { return g.catalog.all() }

func (c *catalog) all() []*Volume {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return slices.Clone(c.list)
}

// VolumeSpec describes a new volume.
type VolumeSpec struct {
	Name      string  // 1 to 255 bytes, unique in the group
	Size      int64   // in bytes, a positive multiple of BlockSize; with Adopt, 0 means the size of the image
	BlockSize int     // 512 or 4096; 0 means 4096
	Adopt     string  // absolute path of a raw image or block device to use as the base; empty for a new file
	Import    *Import // an import of this group to use as the base; Size may then be 0 and Adopt must be empty

	ID ident.VolumeID // an unused ID from ident.NewVolumeID; if zero, one is generated

	scheme *leaf.Scheme // nil: the group's key for all blocks
}

func (s *VolumeSpec) check() error {
	if s.BlockSize == 0 {
		s.BlockSize = 4096
	}

	switch {
	case s.Name == "" || len(s.Name) > checkpoint.NameBytesMax || strings.ContainsAny(s.Name, "/\x00"):
		return fmt.Errorf("volume name %q: %w", s.Name, ErrArgument)
	case s.BlockSize != 512 && s.BlockSize != 4096:
		return fmt.Errorf("block size %d, want 512 or 4096: %w", s.BlockSize, ErrArgument)
	case s.Adopt != "" && !filepath.IsAbs(s.Adopt):
		return fmt.Errorf("image %q: the path must be absolute: %w", s.Adopt, ErrArgument)
	case s.Adopt != "" && s.Import != nil:
		return fmt.Errorf("an import and an image: %w", ErrArgument)
	case (s.Adopt != "" || s.Import != nil) && s.Size == 0: // it is taken from the image
	case s.Size <= 0 || s.Size%int64(s.BlockSize) != 0:
		return fmt.Errorf("size %d, want a positive multiple of %d: %w", s.Size, s.BlockSize, ErrArgument)
	}

	return nil
}

// CreateVolume durably creates a volume that is either empty or backed by an existing image. It
// returns ErrExists if the name is taken, ErrArgument for an invalid spec, ErrImage if the image is
// unsuitable, and ErrInUse if another process has the image open.
func (g *Group) CreateVolume(spec VolumeSpec) (*Volume, error) { return g.catalog.create(spec) }

func (c *catalog) create(spec VolumeSpec) (*Volume, error) {
	if err := spec.check(); err != nil {
		return nil, err
	}
	return c.make(spec)
}

// make is like create, but does not validate spec and so accepts the names of hidden copies.
func (c *catalog) make(spec VolumeSpec) (*Volume, error) {
	c.changing.Lock()
	defer c.changing.Unlock()

	if _, err := c.find(spec.Name); err == nil {
		return nil, fmt.Errorf("volume %q: %w", spec.Name, ErrExists)
	}

	t := c.stacks.table.Load()
	if len(t.volumes) >= checkpoint.VolumesMax {
		return nil, fmt.Errorf("a group has at most %d volumes, so further volumes need another group: %w", checkpoint.VolumesMax, ErrArgument)
	}

	info := checkpoint.Volume{
		Number:    t.next,
		ID:        cmp.Or(spec.ID, ident.NewVolumeID()),
		Name:      spec.Name,
		Size:      spec.Size,
		BlockSize: spec.BlockSize,
	}

	b, err := c.makeBase(&info, &spec)
	if err != nil {
		return nil, fmt.Errorf("volume %q: %w", spec.Name, err)
	}

	b.size.Store(info.Size)
	c.bases.put(b)
	if err := c.initHashing(b, spec.scheme, spec.Import); err != nil {
		return nil, fmt.Errorf("volume %q: %w", spec.Name, deviceError(err))
	}

	if c.firstSyncs.find(b.number) != nil { // the checkpoint must list the map and the leaves before the volume exists
		if err := c.ledger.refresh(); err != nil {
			return nil, fmt.Errorf("volume %q: %w", spec.Name, deviceError(err))
		}
	}

	if err := c.change(tableChange{op: tableCreate, volume: info}); err != nil {
		if c.log.Err() == nil { // it did not reach the log
			c.removeBase(b)
		}
		return nil, fmt.Errorf("volume %q: %w", spec.Name, err)
	}

	return c.add(&info), nil
}

// add creates the Volume for a base that is open, and lists it unless it is hidden.
func (c *catalog) add(info *checkpoint.Volume) *Volume {
	v := c.newVolume(info, c.bases.get(info.Number))
	if move, _ := splitName(info.Name); move == "" {
		c.enlist(v)
	}
	return v
}

func (c *catalog) enlist(v *Volume) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.list = append(c.list, v)
	slices.SortFunc(c.list, func(a, b *Volume) int { return cmp.Compare(a.number, b.number) })
}

func (c *catalog) unlist(v *Volume) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.list = slices.DeleteFunc(c.list, func(o *Volume) bool { return o == v })
}

// removeBase deletes and closes the files of a volume that is no longer needed.
func (c *catalog) removeBase(b *base) {
	b.remove(c.dir.fs, c.dir.path)
	if b.path != "" {
		b.close() // close synchronously, so that the image is free for others once the volume is gone
	} else {
		c.dir.free(b)
	}
	c.firstSyncs.forget(b)
	c.bases.drop(b) // must be last: after it, a volume that moves back creates files with the same names
}

// change durably logs a change to the volume table.
func (c *catalog) change(tc tableChange) error {
	b := &wal.Batch{Records: []wal.Record{tc.record()}, Control: true}
	b.OnReserve = func(*wal.Batch) any {
		c.stacks.table.Store(c.stacks.table.Load().with(tc))
		return nil
	}

	err := c.log.Append(b)
	if err == nil {
		err = c.log.Sync(b.Last())
	}
	if err != nil {
		return deviceError(err)
	}
	return nil
}

// DeleteVolume durably deletes a volume, or returns ErrNotFound. Later calls on the Volume fail,
// and its content is removed once nothing needs it. An adopted image is kept, and first receives
// everything that was written to the volume. If those writes cannot be destaged within
// Options.SpaceWait because they are not committed yet, DeleteVolume returns ErrBusy and keeps the
// volume.
func (g *Group) DeleteVolume(name string) error { return g.catalog.delete(name) }

func (c *catalog) delete(name string) error {
	c.changing.Lock()
	defer c.changing.Unlock()

	v, err := c.find(name)
	if err == nil {
		err = v.checkNotRegrouping()
	}
	if err != nil {
		return err
	}

	info := c.stacks.table.Load().find(v.number)
	v.gone.Store(true)

	if v.base.path != "" {
		if err := c.awaitImage(v.base); err != nil {
			v.gone.Store(false)
			return fmt.Errorf("volume %q: %w", name, err)
		}
	}

	if err := c.change(tableChange{op: tableDelete, volume: *info}); err != nil {
		v.gone.Store(c.log.Err() != nil) // the volume still exists if the change did not reach the log
		return fmt.Errorf("volume %q: %w", name, err)
	}

	c.unlist(v)
	return nil
}

// Resize durably grows the volume to size bytes, which must be a multiple of its block size. The
// added range reads as zeroes. It returns ErrArgument if size is less than the current size.
func (v *Volume) Resize(size int64) error { return v.group.catalog.resize(v, size) }

func (c *catalog) resize(v *Volume, size int64) error {
	c.changing.Lock()
	defer c.changing.Unlock()

	if err := cmp.Or(v.check(0, 0), v.checkNotRegrouping()); err != nil {
		return err
	}

	if size < v.Size() || size%int64(v.blockSize) != 0 {
		return fmt.Errorf("volume %q has %d bytes and can only grow, by blocks of %d; %d: %w", v.name, v.Size(),
			v.blockSize, size, ErrArgument)
	}

	err := v.base.grow(size)
	if err == nil {
		err = v.base.blank(v.Size(), size)
	}
	if err != nil {
		return fmt.Errorf("volume %q: %w", v.name, latchSync(c.log, err))
	}

	v.base.size.Store(size)
	info := *c.stacks.table.Load().find(v.number)
	info.Size = size

	if err := c.change(tableChange{op: tableResize, volume: info}); err != nil {
		return fmt.Errorf("volume %q: %w", v.name, err)
	}

	v.size.Store(size)
	return nil
}

// table is the volume table at one log position. It never changes.
type table struct {
	next    uint32 // number of the next volume
	volumes []checkpoint.Volume
}

// A table record holds one of these operation bytes, followed by the volume's entry after the
// change.
const (
	tableCreate byte = 1
	tableResize byte = 2
	tableDelete byte = 3
	tableRename byte = 4
)

// tableChange is one change of the table.
type tableChange struct {
	op     byte
	volume checkpoint.Volume
}

func (c *tableChange) record() wal.Record {
	return wal.Record{Kind: wal.KindTable, Payload: checkpoint.AppendVolume([]byte{c.op}, &c.volume)}
}

func decodeTableChange(b []byte) (tableChange, error) {
	if len(b) == 0 || b[0] < tableCreate || b[0] > tableRename {
		return tableChange{}, fmt.Errorf("%w: unknown change of the volume table", checkpoint.ErrCorrupt)
	}
	v, err := checkpoint.DecodeVolume(b[1:])
	return tableChange{op: b[0], volume: v}, err
}

// with returns the table after c.
func (t *table) with(c tableChange) *table {
	n := &table{next: t.next, volumes: slices.Clone(t.volumes)}
	i := slices.IndexFunc(n.volumes, func(v checkpoint.Volume) bool { return v.Number == c.volume.Number })
	switch {
	case c.op == tableCreate && i < 0:
		n.volumes = append(n.volumes, c.volume)
		n.next = max(n.next, c.volume.Number+1)
	case c.op == tableResize && i >= 0:
		n.volumes[i].Size = c.volume.Size
	case c.op == tableRename && i >= 0:
		n.volumes[i].Name = c.volume.Name
	case c.op == tableDelete && i >= 0:
		n.volumes = slices.Delete(n.volumes, i, i+1)
	}

	return n
}

// find returns the volume with that number; nil if there is none.
func (t *table) find(number uint32) *checkpoint.Volume {
	for i := range t.volumes {
		if t.volumes[i].Number == number {
			return &t.volumes[i]
		}
	}
	return nil
}

// size is the size of a volume in bytes, 0 when it is not in the table.
func (t *table) size(number uint32) int64 {
	if v := t.find(number); v != nil {
		return v.Size
	}
	return 0
}
