package intercept

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs"
)

// A restore in place fills its directory like any other restore, but a volume that the outdated
// group also has gets no data file of its own. Its blocks are written to that group's base, after
// the old ones have been saved in that group's directory. The outdated group is fenced, and keeps
// reading its old content. In the end, either MoveBases gives the files to the new group, or
// UndoInPlace writes the saved blocks back.

var errOverwritten = errors.New("a failback has begun to overwrite its volumes")

// InPlace makes a restore write into the bases of an outdated group.
type InPlace struct {
	// Over is the outdated group. It is fenced, and must stay open until the restore is finished or
	// aborted.
	Over *Group

	// Kept is the point of the last call of Restoring.Keep in an earlier attempt, or zero. If the
	// restore begins with that point, the blocks that were written since are rolled back.
	Kept ident.Point
}

func savedStem(dir string, id ident.VolumeID) string {
	return filepath.Join(dir, savedPrefix+id.String())
}

// openSaved finds the blocks that a restore in place has saved from b.
func (b *base) openSaved(dir *groupDir) error {
	s, err := openSavedBlocks(dir.fs, savedStem(dir.path, b.id), b.file)
	b.saved.Store(s)
	return err
}

// readFile reads the data file as it was before a restore in place.
func (b *base) readFile(p []byte, off int64) error {
	s := b.saved.Load()
	if s == nil {
		err := readFull(b.file, p, off)
		if s = b.saved.Load(); s == nil { // no restore has begun during the read
			return err
		}
	}
	return s.read(p, off)
}

// repairFileLocked writes the start of one block, so that readFile returns it. b.writing must be
// held.
func (b *base) repairFileLocked(p []byte, off int64) error {
	if s := b.saved.Load(); s != nil {
		return s.repair(p, off)
	}
	_, err := b.file.WriteAt(p, off)
	return err
}

// allocation returns the file in which to look for the holes of the content that readFile returns.
func (b *base) allocation() vfs.File {
	if s := b.saved.Load(); s != nil {
		return savedAllocation{b.file, s}
	}
	return b.file
}

// overwritten reports whether a restore in place has begun to write to one of the bases.
func (bs *bases) overwritten() bool {
	return slices.ContainsFunc(bs.all(), func(b *base) bool { return b.saved.Load() != nil })
}

// shareBase lets a restore overwrite the base of a volume. It returns nil if the group has no such
// volume.
func (g *Group) shareBase(id ident.VolumeID) (*base, error) {
	volumes := g.Volumes()
	i := slices.IndexFunc(volumes, func(v *Volume) bool { return v.id == id })
	if i < 0 {
		return nil, nil
	}

	g.Fence(errOverwritten)
	<-g.destager.ended
	b := volumes[i].base
	b.writing.Lock()
	defer b.writing.Unlock()

	if err := durable.RereadFile(b.file); err != nil {
		return nil, err
	}

	if b.saved.Load() == nil {
		if err := b.openSaved(g.dir); err != nil { // an undo may have failed to remove the files
			return nil, err
		}
	}

	if b.saved.Load() == nil {
		s, err := createSavedBlocks(g.dir.fs, savedStem(g.dir.path, id), b.file)
		if err != nil {
			return nil, err
		}
		b.saved.Store(s)
	}

	if err := g.dir.fs.SyncDir(g.dir.path); err != nil {
		return nil, err
	}
	return b, g.recordOverwritten()
}

// recordOverwritten updates checkpoint.State.Overwritten. It writes both slots, because either one
// keeps an earlier release out.
func (g *Group) recordOverwritten() error {
	g.ledger.Lock()
	recorded := g.ledger.state.Overwritten
	g.ledger.Unlock()
	if recorded == g.bases.overwritten() {
		return nil
	}
	if err := g.ledger.refresh(); err != nil {
		return err
	}
	return g.ledger.refresh()
}

// UndoInPlace durably returns the bases to their state before a restore in place, which must have
// been aborted. It can be repeated after an error or a crash. The group stays fenced until it is
// reopened.
func (g *Group) UndoInPlace(ctx context.Context) error {
	for _, b := range g.bases.all() {
		if err := b.undoInPlace(ctx, g.dir); err != nil {
			return fmt.Errorf("writing the saved blocks of volume %s back: %w", b.id, err)
		}
	}
	return g.recordOverwritten()
}

func (b *base) undoInPlace(ctx context.Context, dir *groupDir) error {
	b.writing.Lock()
	defer b.writing.Unlock()

	s := b.saved.Load()
	if s == nil {
		return nil
	}
	if err := s.copyBack(ctx); err != nil {
		return err
	}

	raw, _ := baseNames(dir.path, b.id)
	_, device, err := dir.fs.Identity(raw)
	if err == nil && !device {
		err = shrinkFile(b.file, s.header.size)
	}
	if err != nil {
		return err
	}
	defer s.close()
	defer b.saved.Store(nil)
	return s.remove()
}

// shrinkFile durably cuts off the bytes beyond size.
func shrinkFile(f vfs.File, size int64) error {
	have, err := f.Size()
	if err == nil && have > size {
		err = f.Truncate(size)
	}
	if err != nil {
		return err
	}
	return f.Datasync()
}

// HasSavedBlocks reports whether the group in dir needs UndoInPlace before it can accept writes.
func HasSavedBlocks(fsys vfs.FS, dir string) bool {
	names, _ := fsys.List(dir) // opening the group reports that
	return slices.ContainsFunc(names, func(name string) bool {
		return strings.HasPrefix(name, savedPrefix) && !strings.HasSuffix(name, newSuffix) && !isRepairFile(name)
	})
}

// HasNoVolume reports whether the closed group in dir is intact, and has never had a volume.
func HasNoVolume(fsys vfs.FS, dir string) bool {
	store, state, err := checkpoint.Open(fsys, dir)
	if err != nil {
		return false
	}
	store.Close()
	names, err := fsys.List(dir)
	return err == nil && state.NextNumber == 0 && !slices.ContainsFunc(names, volumeFilePattern.MatchString)
}

// MoveBases completes the finished restore in dir with the data files and the files of repairs of
// the outdated group in old. Both groups must be closed, and the outdated one cannot be opened
// afterwards. MoveBases can be repeated after an error or a crash.
func MoveBases(fsys vfs.FS, old, dir string) error {
	store, state, err := checkpoint.Open(fsys, dir)
	if err != nil {
		return err
	}

	store.Close()
	for _, v := range state.Volumes {
		if err := moveBase(fsys, old, dir, v); err != nil {
			return fmt.Errorf("volume %q: %w", v.Name, err)
		}
	}

	if _, err := MoveRepairFiles(fsys, old, dir); err != nil {
		return err
	}
	if err := removeKept(fsys, dir, ident.Point{}); err != nil {
		return err
	}
	return fsys.SyncDir(dir)
}

func moveBase(fsys vfs.FS, old, dir string, v checkpoint.Volume) error {
	from, _ := baseNames(old, v.ID)
	to, _ := baseNames(dir, v.ID)
	if _, err := fsys.Stat(to); !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	image, err := fsys.LinkedTo(from)
	if err != nil {
		return err
	}

	if image != "" {
		err := durable.On(fsys).Rename(deviceName(old, v.ID), deviceName(dir, v.ID))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return fsys.Link(image, to)
	}

	f, err := fsys.Open(from)
	if err != nil {
		return err
	}
	if err := errors.Join(shrinkFile(f, v.Size), f.Close()); err != nil { // a later resize must find zeroes there
		return err
	}
	return durable.On(fsys).Rename(from, to)
}
