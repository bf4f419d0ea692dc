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

	// importSpare is what an import leaves free of the file system that it shares with the log of hosts' writes, bytes.
	importSpare = 256 << 20
)

// Import is content that is brought in to become a volume: a file in the group's folder that no host sees. A crash leaves
// nothing of it, for the file is removed when the group is next opened. WriteAt may be called from several goroutines.
type Import struct {
	dir   *groupDir
	file  vfs.File
	name  string
	size  int64
	taken bool // it is the base of a volume
}

// NewImport makes an import of size bytes, all zero. The caller gives it to CreateVolume, and ends it with Close in any case.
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

// Room returns target.ErrNoSpace unless n more bytes fit beside what hosts need of the same file system.
func (i *Import) Room(n int64) error {
	if free, short := i.dir.lacksSpace(n + importSpare); short {
		return fmt.Errorf("%w: %d bytes of an import and %d to spare are wanted, %d are free", target.ErrNoSpace, n, int64(importSpare), free)
	}
	return nil
}

// WriteAt stores p at off, which lies inside the import. Not durable: CreateVolume is.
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

// Size is in bytes.
func (i *Import) Size() int64 { return i.size }

// ReadAt fills p from off on, with zeroes beyond the end.
func (i *Import) ReadAt(p []byte, off int64) error {
	if err := readFull(i.file, p, off); err != nil {
		return fmt.Errorf("import at %d: %w", off, err)
	}
	return nil
}

// Discard makes a hole of r, which lies inside the import. Not durable: CreateVolume is.
func (i *Import) Discard(r target.Range) error {
	if err := i.file.Punch(r.Off, r.Len); err != nil {
		return fmt.Errorf("import: %w", err)
	}
	return nil
}

// Sync makes what was written durable and gives its pages back.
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

// takeImport makes the import the base of a volume, whose size gets it. Durable on return.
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
