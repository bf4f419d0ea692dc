package intercept

import (
	"fmt"
	"path/filepath"

	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/target"
)

const (
	importPrefix = "import-"

	// importSpare is the number of bytes that an import leaves free on the file system, which it shares with the write log.
	importSpare = 256 << 20
)

// Import is a temporary file in the group's directory that is filled with content and then becomes a volume. Hosts cannot see
// it. After a crash, it is removed when the group is next opened. WriteAt is safe for concurrent use.
type Import struct {
	dir   *groupDir
	file  vfs.File
	name  string
	size  int64
	taken bool // the file has become the base of a volume
}

// NewImport creates a zero-filled import of size bytes. The caller fills it and passes it to CreateVolume, and must always call
// Close.
func (g *Group) NewImport(size int64) (*Import, error) {
	if size <= 0 {
		return nil, fmt.Errorf("import of %d bytes: %w", size, ErrArgument)
	}
	name := filepath.Join(g.dir.path, importPrefix+ident.NewUUID().String()+rawSuffix)
	f, err := g.dir.fs.Create(name)
	if err != nil {
		return nil, fmt.Errorf("import: %w", err)
	}
	i := &Import{dir: g.dir, file: f, name: name, size: size}
	if err := f.Truncate(size); err != nil {
		_ = i.Close()
		return nil, fmt.Errorf("import: %w", err)
	}
	return i, nil
}

// CheckSpace returns target.ErrNoSpace if n more bytes would use the disk space that is reserved for hosts' writes.
func (i *Import) CheckSpace(n int64) error {
	if free, short := i.dir.lacksSpace(n + importSpare); short {
		return fmt.Errorf("%w: %d bytes of an import and %d to spare are wanted, %d are free", target.ErrNoSpace, n, int64(importSpare), free)
	}
	return nil
}

// WriteAt writes p at off, which must be inside the import. The data becomes durable with Sync or CreateVolume.
func (i *Import) WriteAt(p []byte, off int64) error {
	if off < 0 || off > i.size-int64(len(p)) {
		return fmt.Errorf("import of %d bytes: [%d, %d): %w", i.size, off, off+int64(len(p)), ErrArgument)
	}
	if _, err := i.file.WriteAt(p, off); err != nil {
		return fmt.Errorf("import at %d: %w", off, err)
	}
	i.file.StartWriteback(off, int64(len(p)))
	return nil
}

// Size returns the size in bytes.
func (i *Import) Size() int64 { return i.size }

// ReadAt fills p from off on, with zeroes beyond the end.
func (i *Import) ReadAt(p []byte, off int64) error {
	if err := readFull(i.file, p, off); err != nil {
		return fmt.Errorf("import at %d: %w", off, err)
	}
	return nil
}

// Discard punches a hole at r, which must be inside the import. The change becomes durable with Sync or CreateVolume.
func (i *Import) Discard(r target.Range) error {
	if err := i.file.Punch(r.Off, r.Len); err != nil {
		return fmt.Errorf("import: %w", err)
	}
	return nil
}

// Sync makes the written data durable and drops it from the page cache.
func (i *Import) Sync() error {
	if err := i.file.Datasync(); err != nil {
		return fmt.Errorf("import: %w", err)
	}
	i.file.Drop(0, 0)
	return nil
}

// Close removes the import, unless it has become a volume.
func (i *Import) Close() error {
	if i.taken {
		return nil
	}
	i.file.Close()
	if err := i.dir.fs.Remove(i.name); err != nil {
		return fmt.Errorf("import: %w", err)
	}
	return nil
}

// takeImport durably turns the import into the base of a volume, and sets info.Size.
func (c *catalog) takeImport(info *checkpoint.Volume, i *Import) (*base, error) {
	if i.size%int64(info.BlockSize) != 0 || info.Size != 0 && info.Size != i.size {
		return nil, fmt.Errorf("import of %d bytes for a volume of %d with blocks of %d: %w", i.size, info.Size, info.BlockSize, ErrArgument)
	}
	info.Size = i.size
	m, err := firstTodo(i.file, info)
	if err == nil {
		err = i.Sync()
	}
	if err != nil {
		return nil, err
	}
	raw, leaves := baseNames(c.dir.path, info.ID)
	if err := c.dir.fs.Rename(i.name, raw); err != nil {
		return nil, fmt.Errorf("import: %w", err)
	}
	i.taken = true
	b := &base{number: info.Number, id: info.ID, file: i.file}
	if b, err = b.addLeaves(c.dir.fs, c.dir.path, raw, leaves, false, nil); err != nil {
		return nil, fmt.Errorf("base: %w", err)
	}
	if err := c.firstSyncs.add(b, m); err != nil {
		b.close()
		b.remove(c.dir.fs, c.dir.path)
		return nil, err
	}
	return b, nil
}
