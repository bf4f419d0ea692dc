package intercept

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs/reserve"
	"github.com/weirstor/weir/target"
)

const (
	importPrefix = "import-"

	// importSpare is the least number of bytes that an import leaves free on the file system, which
	// it shares with the write log.
	importSpare = 256 << 20
)

// Import is a temporary file in the group's directory that is filled with content and then becomes
// a volume. Hosts cannot see it. After a crash, it is removed when the group is next opened.
// WriteAt is safe for concurrent use. The content is hashed as it is written, so that it is
// protected against damage before the first sync has read it.
type Import struct {
	dir         *groupDir
	base        *base // has no number or ID until it is taken
	raw, leaves string
	size        int64
	key         leaf.Key // of its leaves, even if the group gets another one meanwhile
	taken       bool     // it has become the base of a volume
}

// NewImport creates a zero-filled import of size bytes. The caller fills it and passes it to
// CreateVolume, and must always call Close.
func (g *Group) NewImport(size int64) (*Import, error) {
	if size <= 0 {
		return nil, fmt.Errorf("import of %d bytes: %w", size, ErrArgument)
	}
	stem := filepath.Join(g.dir.path, importPrefix+ident.NewUUID().String())
	i := &Import{dir: g.dir, raw: stem + rawSuffix, leaves: stem + leafSuffix, size: size, key: g.LeafKey()}
	var err error
	if i.base, err = createFiles(g.dir, i.raw, i.leaves, 0, ident.VolumeID{}, size, leaf.DefaultZero); err != nil {
		return nil, fmt.Errorf("import: %w", err)
	}
	return i, nil
}

// CheckSpace returns target.ErrNoSpace if n more bytes would use the disk space that is reserved
// for hosts' writes.
func (i *Import) CheckSpace(n int64) error {
	spare := max(importSpare, reserve.Measure(i.dir.path).Reserve())
	if free, short := i.dir.lacksSpace(n + spare); short {
		return fmt.Errorf("%w: an import needs %d bytes and %d more must stay free, but %d are free", target.ErrNoSpace, n, spare, free)
	}
	return nil
}

// WriteAt writes p at off, which must be inside the import. The data becomes durable with Sync or
// CreateVolume.
func (i *Import) WriteAt(p []byte, off int64) error {
	if off < 0 || off > i.size-int64(len(p)) {
		return fmt.Errorf("import of %d bytes: [%d, %d): %w", i.size, off, off+int64(len(p)), ErrArgument)
	}
	if _, err := i.base.file.WriteAt(p, off); err != nil {
		return fmt.Errorf("import at %d: %w", off, err)
	}
	i.base.file.StartWriteback(off, int64(len(p)))
	return i.storeLeaves(target.Range{Off: off, Len: int64(len(p))}, p)
}

// storeLeaves updates the leaves after p was written to r, or after r was zeroed if p is nil.
func (i *Import) storeLeaves(r target.Range, p []byte) (err error) {
	from, to := alignUp(r.Off), r.End()/leaf.BlockSize*leaf.BlockSize
	if from < to && p == nil {
		err = i.base.leaves.StoreZero(from/leaf.BlockSize, (to-from)/leaf.BlockSize)
	} else if from < to {
		err = i.base.leaves.Store(i.key.Scheme().Append(nil, from/leaf.BlockSize, p[from-r.Off:to-r.Off]), from/leaf.BlockSize)
	}

	for _, edge := range []int64{r.Off, r.End()} {
		if err == nil && edge%leaf.BlockSize != 0 {
			err = i.rehash(edge / leaf.BlockSize)
		}
	}

	if err != nil {
		return fmt.Errorf("import at %d: %w", r.Off, err)
	}
	return nil
}

// rehash stores the leaf of a block that was written in part. Of two writers that share a block,
// the later one sees both parts.
func (i *Import) rehash(block int64) error {
	i.base.writing.Lock()
	defer i.base.writing.Unlock()
	p := make([]byte, leaf.BlockSize)
	if err := i.base.readBlocks(p, block*leaf.BlockSize); err != nil {
		return err
	}
	return i.base.leaves.Store([]leaf.Leaf{i.key.Of(p)}, block)
}

// Size returns the size in bytes.
func (i *Import) Size() int64 { return i.size }

// ReadAt fills p from off on, with zeroes beyond the end.
func (i *Import) ReadAt(p []byte, off int64) error {
	if err := readFull(i.base.file, p, off); err != nil {
		return fmt.Errorf("import at %d: %w", off, err)
	}
	return nil
}

// Discard punches a hole at r, which must be inside the import. The change becomes durable with
// Sync or CreateVolume.
func (i *Import) Discard(r target.Range) error {
	if err := i.base.file.Punch(r.Off, r.Len); err != nil {
		return fmt.Errorf("import: %w", err)
	}
	return i.storeLeaves(r, nil)
}

// Sync makes the written data durable and drops it from the page cache.
func (i *Import) Sync() error {
	if err := i.base.file.Datasync(); err != nil {
		return fmt.Errorf("import: %w", err)
	}
	i.base.file.Drop(0, 0)
	return nil
}

// Close removes the import, unless it has become a volume.
func (i *Import) Close() error {
	if i.taken {
		return nil
	}
	i.base.close()
	if err := errors.Join(i.dir.fs.Remove(i.raw), i.dir.fs.Remove(i.leaves)); err != nil {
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
	b := i.base
	m, err := firstTodo(b.file, info.Size)
	if err == nil {
		err = i.Sync()
	}
	if err == nil {
		err = b.syncLeaves()
	}
	if err != nil {
		return nil, err
	}

	raw, leaves := baseNames(c.dir.path, info.ID)
	if err := c.dir.fs.Rename(i.raw, raw); err != nil {
		return nil, fmt.Errorf("import: %w", err)
	}

	i.taken, b.number, b.id = true, info.Number, info.ID
	if err = c.dir.fs.Rename(i.leaves, leaves); err == nil {
		err = c.firstSyncs.add(b, m) // also syncs the directory
	}

	if err != nil {
		b.close()
		b.remove(c.dir.fs, c.dir.path)
		return nil, fmt.Errorf("import: %w", err)
	}

	return b, nil
}
