package intercept

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"

	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/target/errkind"
)

// Leaf tables are derived data. That of a base is rebuilt from the base's content. That of a shadow
// also records which blocks have changed, which its data file does not show, so its lost entries
// are replaced by leaf.Bad: the block may have changed, and its old content is unknown. Replication
// then takes the old content from the provider.

// errLostTable means that a leaf table is missing, or that none of its entries can be trusted.
var errLostTable = errors.New("the leaf table is lost")

// listedMark returns the mark with which s lists the leaf table of a volume's base or shadow.
func listedMark(s *checkpoint.State, shadow, volume uint32) (leaf.Mark, bool) {
	for _, t := range s.Tables {
		if t.Shadow == shadow && t.Volume == volume {
			return t.Mark, true
		}
	}
	return leaf.Mark{}, false
}

// openLeaves opens the leaf table of b in the file name, or returns errLostTable. If unlisted is
// true, the checkpoint is from a release that does not list tables, and a table in that release's
// format is converted.
func (b *base) openLeaves(dir *groupDir, name string, mark leaf.Mark, unlisted bool) (err error) {
	defer func() {
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, leaf.ErrTable) || unreadable(err) && !unlisted {
			err = fmt.Errorf("%w: %w", errLostTable, err)
		} else if errors.Is(err, leaf.ErrNewerTable) {
			err = errkind.Version.Errorf("%s: %w", name, err)
		} else if unreadable(err) {
			err = &DamageError{Path: name, Err: fmt.Errorf("%w; if the disk is online, delete this file to have it rebuilt", err)}
		} else if err != nil {
			err = fmt.Errorf("%s: %w", name, err)
		}
	}()

	f, err := dir.fs.Open(name)
	if err != nil {
		return err
	}

	version := leaf.TableVersion
	if unlisted { // a table that is already converted has not been written since, so its own mark is valid
		version, mark, err = leaf.Inspect(f)
	}

	if err == nil && version < leaf.TableVersion {
		defer f.Close()
		dir.damage.logger.Info("converting a leaf table to the current format", "file", name)
		return b.putLeaves(dir.fs, name, func(to vfs.File) (*leaf.Table, error) { return leaf.Upgrade(to, f) })
	}

	if err == nil {
		err = retryRead(func() (err error) {
			b.leaves, err = leaf.OpenTable(f, mark)
			return err
		})
	}

	if err != nil {
		f.Close()
		return err
	}

	b.leafF = f
	return nil
}

// putLeaves durably creates or replaces the leaf table of b in the file name. The file gets that
// name only when it is complete.
func (b *base) putLeaves(fs vfs.FS, name string, create func(vfs.File) (*leaf.Table, error)) (err error) {
	b.leafF, err = durable.Put(fs, name, name+newSuffix, func(f vfs.File) (err error) {
		b.leaves, err = create(f)
		return err
	})
	return err
}

// emptyTable returns a function for putLeaves that creates a table without entries.
func emptyTable(absent leaf.Default) func(vfs.File) (*leaf.Table, error) {
	return func(f vfs.File) (*leaf.Table, error) { return leaf.CreateTable(f, absent) }
}

// rebuildLeaves replaces the lost leaf table of b by hashing all its content. If want is not nil,
// it is the state hash that the content must have.
func (b *base) rebuildLeaves(dir *groupDir, want *leaf.State) error {
	raw, name := baseNames(dir.path, b.id)
	dir.damage.logger.Warn("a leaf table is lost; reading the whole volume to rebuild it", "file", name)

	err := b.putLeaves(dir.fs, name, func(f vfs.File) (*leaf.Table, error) {
		t, err := leaf.CreateTable(f, leaf.DefaultUnknown)
		if err != nil {
			return nil, err
		}

		state, err := b.hashAll(t)
		if err != nil {
			return nil, &DamageError{Path: raw, Err: err}
		}
		if want != nil && state != *want {
			return nil, &DamageError{Path: raw, Err: fmt.Errorf("its leaf table is lost, and its content has the state hash %s instead of %s", state, want)}
		}
		return t, t.Sync()
	})
	if err == nil {
		dir.damage.repaired(name, rebuiltFromBase)
	}
	return err
}

const rebuiltFromBase = "it was rebuilt from the volume's content, and no data was lost"

// hashAll stores the leaves of all allocated blocks of b in t, and returns their state hash.
func (b *base) hashAll(t *leaf.Table) (state leaf.State, err error) {
	size, err := b.file.Size()
	if err != nil {
		return state, err
	}

	leaves := make([]leaf.Leaf, leaf.PageEntries)
	for at := int64(0); at < size; {
		data, hole, err := nextData(b.allocation(), at, size)
		if err != nil || data == size {
			return state, err
		}

		first, end := data/leaf.BlockSize, alignUp(hole)/leaf.BlockSize
		for at = end * leaf.BlockSize; first < end; first += leaf.PageEntries {
			run := leaves[:min(leaf.PageEntries, end-first)]
			if err := b.hashBlocks(run, first); err != nil {
				return state, err
			}
			if err := t.Store(run, first); err != nil {
				return state, err
			}
			for i, l := range run {
				state = state.Replace(b.id, uint64(first)+uint64(i), 0, l)
			}
		}
	}

	return state, nil
}

// lostBlock is written to the base in place of a block whose content is lost, so that the block is
// still known to be damaged after its leaf was rebuilt.
var lostBlock = bytes.Repeat([]byte("WEIRLOST"), leaf.BlockSize/8)

// hashBlocks is a leaf.Rebuilder that computes leaves from the content of b. A block that is being
// destaged may get a wrong leaf, which the destager then replaces.
func (b *base) hashBlocks(leaves []leaf.Leaf, first int64) error {
	p := make([]byte, len(leaves)*leaf.BlockSize)
	if err := b.readBlocks(p, first*leaf.BlockSize); err != nil {
		return fmt.Errorf("base at %d: %w", first*leaf.BlockSize, err)
	}
	for i := range leaves {
		block := p[i*leaf.BlockSize:][:leaf.BlockSize]
		if leaves[i] = b.leafOf(first+int64(i), block); bytes.HasPrefix(block, lostBlock[:512]) { // a volume can end after one sector of a block
			leaves[i] = leaf.Bad
		}
	}
	return nil
}

// rebuildFromContent makes the leaf table of a base repair itself.
func (b *base) rebuildFromContent(dir *groupDir) {
	_, name := baseNames(dir.path, b.id)
	b.leaves.SetRebuilder(func(leaves []leaf.Leaf, first int64) error {
		err := b.hashBlocks(leaves, first)
		if dir.lacksContent() { // checked after the read, because content may have been evicted meanwhile
			b.markLost(leaves)
			dir.damage.repaired(name, leavesRefetched)
			return nil
		}
		if err == nil {
			dir.damage.repaired(name, rebuiltFromBase)
		}
		return err
	})
}

const shadowResent = "the blocks that it may have listed are sent to the provider again"

// rebuildAsChanged makes the leaf table of a shadow, which is in the file name, repair itself.
func (b *base) rebuildAsChanged(dir *groupDir, name string) {
	b.leaves.SetRebuilder(func(leaves []leaf.Leaf, _ int64) error {
		for i := range leaves {
			leaves[i] = leaf.Bad
		}
		dir.damage.repaired(name, shadowResent)
		return nil
	})
}

// listFiles sets the lists of files in a checkpoint that is about to be written.
func (g *Group) listFiles(s *checkpoint.State) {
	s.Tables = s.Tables[:0]
	for _, b := range g.bases.all() {
		if mark := b.leaves.Mark(); mark.Generation > 0 { // the volume table implies a table in its initial state
			s.Tables = append(s.Tables, checkpoint.Table{Shadow: checkpoint.NoShadow, Volume: b.number, Mark: mark})
		}
	}
	s.Tables = g.shadows.appendTables(s.Tables)
	s.Maps = g.firstSyncs.list(s)
	s.Overwritten = g.bases.overwritten()
	s.Hashings = s.Hashings.Without(func(volume uint32) bool { return g.bases.get(volume) == nil })
}
