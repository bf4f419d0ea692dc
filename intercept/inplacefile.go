package intercept

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/target"
)

// inPlaceBatchBytes is the amount of writes for which the old blocks are saved and synced together.
const inPlaceBatchBytes = 16 << 20

// inPlaceFile is the data file of a volume in a restore in place. It delays WriteAt and Punch until
// the blocks that they replace are saved. It is not safe for concurrent use, and must be closed
// after an error.
type inPlaceFile struct {
	vfs.File
	fs       vfs.FS
	original *savedBlocks // the outdated group's content; nil if the file belongs to the restore
	kept     *savedBlocks // the content at the kept point; nil until a block has changed since
	keptStem string       // empty if no point is kept

	pending []pendingWrite
	blocks  roaring64.Bitmap // of pending
	bytes   int64            // of pending
}

// pendingWrite has no data if it writes zeroes.
type pendingWrite struct {
	target.Range
	data []byte
}

func (f *inPlaceFile) WriteAt(p []byte, off int64) (int, error) {
	return len(p), f.add(pendingWrite{target.Range{Off: off, Len: int64(len(p))}, bytes.Clone(p)})
}

func (f *inPlaceFile) Punch(off, n int64) error {
	return f.add(pendingWrite{Range: target.Range{Off: off, Len: n}})
}

func (f *inPlaceFile) add(w pendingWrite) error {
	f.pending = append(f.pending, w)
	f.blocks.AddRange(uint64(w.Off/leaf.BlockSize), uint64(alignUp(w.End())/leaf.BlockSize))
	f.bytes += w.Len
	if f.bytes < inPlaceBatchBytes {
		return nil
	}
	return f.flush()
}

func (f *inPlaceFile) flush() (err error) {
	if len(f.pending) == 0 {
		return nil
	}
	if err := f.saveOld(); err != nil {
		return fmt.Errorf("saving the blocks that are overwritten: %w", err)
	}

	for _, w := range f.pending {
		if w.data == nil {
			err = f.File.Punch(w.Off, w.Len)
		} else {
			_, err = f.File.WriteAt(w.data, w.Off)
			writeBehind(f.File, w.Off, w.Len)
		}
		if err != nil {
			return err
		}
	}

	f.pending, f.bytes = nil, 0
	f.blocks.Clear()
	return nil
}

func (f *inPlaceFile) saveOld() (err error) {
	if f.kept == nil && f.keptStem != "" {
		f.kept, err = createSavedBlocks(f.fs, f.keptStem, f.File)
	}
	for _, s := range []*savedBlocks{f.original, f.kept} {
		if s != nil && err == nil {
			err = s.save(&f.blocks)
		}
	}
	return err
}

func (f *inPlaceFile) ReadAt(p []byte, off int64) (int, error) {
	if err := f.flush(); err != nil {
		return 0, err
	}
	return f.File.ReadAt(p, off)
}

func (f *inPlaceFile) Datasync() error {
	if err := f.flush(); err != nil {
		return err
	}
	return f.File.Datasync()
}

// Close leaves the outdated group's file open.
func (f *inPlaceFile) Close() error {
	f.closeKept()
	if f.original != nil {
		return nil
	}
	return f.File.Close()
}

func (f *inPlaceFile) closeKept() {
	if f.kept != nil {
		f.kept.close()
		f.kept = nil
	}
}

const keptPrefix = "kept-"

// keptName returns the start of the names of the files that preserve a point.
func keptName(p ident.Point) string { return fmt.Sprintf("%s%s-%d-", keptPrefix, p.Timeline, p.End) }

// removeKept removes the files that preserve any point other than except.
func removeKept(fsys vfs.FS, dir string, except ident.Point) error {
	names, err := fsys.List(dir)
	for _, name := range names {
		if strings.HasPrefix(name, keptPrefix) && !strings.HasPrefix(name, keptName(except)) {
			err = errors.Join(err, fsys.Remove(filepath.Join(dir, name)))
		}
	}
	return err
}

// baseInPlace is Restoring.base for a restore in place.
func (r *Restoring) baseInPlace(number uint32, v *OriginVolume) (b *base, err error) {
	var old *base
	if !r.leftovers[rawName(r.dir.path, v.ID)] {
		if old, err = r.inPlace.Over.shareBase(v.ID); err != nil {
			return nil, err
		}
	}

	f := &inPlaceFile{fs: r.dir.fs}
	if old == nil {
		if b, err = r.base(number, v); err != nil {
			return nil, err
		}
		f.File = b.file
		b.file = f
		err = durable.RereadFile(f.File)
	} else {
		f.File, f.original = old.file, old.saved.Load()
		b = &base{number: number, id: v.ID, file: f, path: old.path, hashings: r.dir.hashings}
		_, leaves := baseNames(r.dir.path, v.ID)
		if err = b.grow(v.Size); err == nil {
			err = b.putLeaves(r.dir.fs, leaves, emptyTable(leaf.DefaultZero))
		}
	}

	if err == nil && !r.inPlace.Kept.IsZero() {
		f.keptStem = r.keptStem(v.ID)
		f.kept, err = openSavedBlocks(f.fs, f.keptStem, f.File)
	}

	if err != nil {
		b.close()
		return nil, err
	}

	r.inPlaceFiles = append(r.inPlaceFiles, f)
	return b, nil
}

func (r *Restoring) keptStem(id ident.VolumeID) string {
	return filepath.Join(r.dir.path, keptName(r.inPlace.Kept)+id.String())
}

// returnToKept rolls the volumes back to the kept point, as far as that is possible. Complete shows
// whether it was.
func (r *Restoring) returnToKept(ctx context.Context) error {
	for _, f := range r.inPlaceFiles {
		if f.kept == nil || f.kept.damage != nil {
			continue
		}
		if f.original != nil { // an interrupted undo may have removed its blocks
			if err := f.original.save(&f.kept.blocks); err != nil {
				return err
			}
		}
		if err := f.kept.copyBack(ctx); err != nil {
			return err
		}
	}

	return nil
}

// Keep preserves the point that a restore in place has completed, instead of the previous one. It
// makes the content durable, and then calls record, which must durably store the point for
// InPlace.Kept.
func (r *Restoring) Keep(record func(Origin) error) error {
	if r.inPlace.Kept == r.origin.Point {
		return nil
	}

	for i := range r.volumes {
		if err := r.Sync(i); err != nil {
			return err
		}
	}

	if err := record(r.origin); err != nil {
		return err
	}

	r.inPlace.Kept = r.origin.Point
	for i, f := range r.inPlaceFiles {
		f.closeKept()
		f.keptStem = r.keptStem(r.origin.Volumes[i].ID)
	}

	return removeKept(r.dir.fs, r.dir.path, r.inPlace.Kept)
}
