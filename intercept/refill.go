package intercept

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs"
)

// refillBytes is the size of each read of leftover content.
const refillBytes = 1 << 20

// BeginRestore starts to fill dir, which is created if necessary, with the state at o. It returns
// ErrExists if dir holds a group, and ErrInUse if another process has it open.
//
// The volumes start with the content that an earlier attempt left in dir, and otherwise with
// zeroes. That content is read in full, so that Leaves reflects the actual data and not the earlier
// attempt's records. report, which may be nil, receives the progress in bytes over all volumes. A
// link to an adopted image is not reused, because the image belongs to the user.
func BeginRestore(ctx context.Context, dir string, opt Options, o Origin, report func(done, total int64)) (*Restoring, error) {
	return InPlace{}.BeginRestore(ctx, dir, opt, o, report)
}

// BeginRestore is like the function BeginRestore, but the volumes that p.Over has start with the
// content of its bases. The new group also gets the volumes of p.Over that are in their first sync.
func (p InPlace) BeginRestore(ctx context.Context, dir string, opt Options, o Origin, report func(done, total int64)) (*Restoring, error) {
	r, err := restore(dir, opt, o, &Restoring{reuse: true, inPlace: p})
	if err != nil {
		return nil, err
	}

	if p.Kept == o.Point {
		if err := r.returnToKept(ctx); err != nil {
			r.Abort()
			return nil, err
		}
	}

	done, total := int64(0), int64(0)
	for _, v := range r.volumes {
		total += v.size
	}

	for i := range r.volumes {
		err := r.volumes[i].reread(ctx, func(at int64) {
			if report != nil {
				report(done+at, total)
			}
		})
		if err != nil {
			r.Abort()
			return nil, fmt.Errorf("volume %q: %w", o.Volumes[i].Name, err)
		}
		done += r.volumes[i].size
	}

	if err := r.keepStaying(ctx); err != nil {
		r.Abort()
		return nil, err
	}

	return r, nil
}

// Retarget changes the point to restore to o, and hashes the blocks again that have another leaf
// function there. It returns ErrArgument if o has different volumes or sizes. After any error, call
// BeginRestore again, which reuses the existing content.
func (r *Restoring) Retarget(ctx context.Context, o Origin) error {
	if o.Point.IsZero() || o.Point.Group != r.origin.Point.Group {
		return fmt.Errorf("point %s: %w", o.Point, ErrArgument)
	}

	same := slices.EqualFunc(o.Volumes, r.origin.Volumes, func(a, b OriginVolume) bool {
		a.State = b.State
		a.Scheme = b.Scheme
		return a == b
	})
	if !same {
		return fmt.Errorf("point %s has other volumes: %w", o.Point, ErrArgument)
	}

	for i, v := range o.Volumes {
		r.setHashing(uint32(i), checkpoint.Hashing{Scheme: v.Scheme})
		if err := r.rehash(ctx, i, v.Scheme.Differs(r.origin.Volumes[i].Scheme)); err != nil {
			return fmt.Errorf("volume %q: %w", v.Name, err)
		}
	}

	r.origin = o
	return nil
}

// rehash replaces the leaves of some blocks of a volume with those of its present scheme.
func (r *Restoring) rehash(ctx context.Context, volume int, blocks leaf.Span) error {
	v := &r.volumes[volume]
	end := min(blocks.To*leaf.BlockSize, v.size)

	var buf []byte
	for off := blocks.From * leaf.BlockSize; off < end; off += refillBytes {
		if off = r.DataFrom(volume, off, end); off >= end {
			break
		}

		n := min(refillBytes, end-off)
		buf = slices.Grow(buf[:0], int(n))[:n]
		if err := cmp.Or(r.ReadAt(volume, buf, off), ctx.Err()); err != nil {
			return err
		}
		if err := r.storeLeaves(volume, off, v.base.leavesOf(buf, off)); err != nil {
			return err
		}
	}

	return nil
}

// ReadAt fills p with the unverified content of a volume at off.
func (r *Restoring) ReadAt(volume int, p []byte, off int64) error {
	if _, err := r.volumes[volume].base.file.ReadAt(p, off); err != nil {
		return fmt.Errorf("base at %d: %w", off, err)
	}
	return nil
}

// Leaves returns the leaves of count blocks of a volume, starting at block first.
func (r *Restoring) Leaves(volume int, first int64, count int) ([]leaf.Leaf, error) {
	b := r.volumes[volume].base
	entries, out := make([]leaf.Entry, count), make([]leaf.Leaf, count)
	if err := b.leaves.Load(entries, first); err != nil {
		return nil, err
	}

	for i, e := range entries {
		var known bool
		if out[i], known = e.Leaf(); known || e.Bad() {
			continue
		}
		p := make([]byte, leaf.BlockSize)
		off := (first + int64(i)) * leaf.BlockSize
		p = p[:min(int64(len(p)), r.volumes[volume].size-off)]
		if err := r.ReadAt(volume, p, off); err != nil {
			return nil, err
		}
		out[i] = b.leafOf(first+int64(i), p)
	}

	return out, nil
}

// Complete returns an error for the first volume whose state hash differs from the Origin's, or nil
// if all match.
func (r *Restoring) Complete() error {
	for i, v := range r.origin.Volumes {
		if got := r.volumes[i].state; got != v.State && r.verifies(v.ID) {
			return fmt.Errorf("volume %q was filled with state %s, the point has %s: %w", v.Name, got, v.State, ErrRestored)
		}
	}
	return nil
}

// findLeftovers returns the set of names that are base files of the Origin's volumes from an
// earlier attempt.
func (r *Restoring) findLeftovers(names []string) map[string]bool {
	left := make(map[string]bool)
	if !r.reuse {
		return left
	}
	for _, v := range r.origin.Volumes {
		name := rawName(r.dir.path, v.ID)
		image, err := r.dir.fs.LinkedTo(filepath.Join(r.dir.path, name))
		left[name] = err == nil && image == "" && slices.Contains(names, name)
	}
	return left
}

// openLeftover opens a base from an earlier attempt and gives it a new, empty leaf table.
func (r *Restoring) openLeftover(number uint32, v *OriginVolume) (*base, error) {
	fs, dir := r.dir.fs, r.dir.path
	raw, leaves := baseNames(dir, v.ID)
	f, err := fs.Open(raw)
	if err != nil {
		return nil, fmt.Errorf("base: %w", err)
	}
	b := &base{number: number, id: v.ID, file: f, hashings: r.dir.hashings}
	if b, err = b.addLeaves(fs, dir, raw, leaves, leaf.DefaultZero, f.Truncate(v.Size)); err != nil {
		return nil, fmt.Errorf("base: %w", err)
	}
	return b, nil
}

// reread computes and stores the leaves of the base's existing content. It reports its progress to
// looked.
func (v *restoringVolume) reread(ctx context.Context, looked func(at int64)) error {
	buf := make([]byte, refillBytes)
	for off := int64(0); off < v.size; {
		if err := ctx.Err(); err != nil {
			return err
		}

		data, err := v.base.file.NextData(off)
		if errors.Is(err, io.EOF) || err == nil && data >= v.size {
			break
		}
		if err != nil {
			return fmt.Errorf("base at %d: %w", off, err)
		}

		off = max(off, data/leaf.BlockSize*leaf.BlockSize)
		p := buf[:min(int64(len(buf)), v.size-off)]
		_, err = v.base.file.ReadAt(p, off)
		leaves := v.base.leavesOf(p, off)
		if unreadable(err) { // the range is fetched, and writing it replaces a bad sector
			leaves = slices.Repeat([]leaf.Leaf{leaf.Bad}, len(leaves))
		} else if err != nil {
			return fmt.Errorf("base at %d: %w", off, err)
		}

		if err := v.base.leaves.Store(leaves, off/leaf.BlockSize); err != nil {
			return err
		}

		for i, l := range leaves {
			v.replace(off/leaf.BlockSize+int64(i), 0, l)
		}

		off += int64(len(p))
		looked(off)
	}

	looked(v.size)
	return nil
}

func rawName(dir string, v ident.VolumeID) string {
	raw, _ := baseNames(dir, v)
	return filepath.Base(raw)
}

// OldContent reads the volume data that remains in a group's directory. The data is unverified, so
// the caller must check each block's leaf before using it. It is safe for concurrent use until
// Close.
type OldContent struct{ files map[ident.VolumeID]vfs.File }

// OpenOldContent opens the bases in dir and skips any that cannot be opened. The group must not be
// open. A missing directory is treated as empty.
func OpenOldContent(fs vfs.FS, dir string) *OldContent {
	o := &OldContent{files: make(map[ident.VolumeID]vfs.File)}
	names, _ := fs.List(dir) // without a directory there is nothing to reuse
	for _, name := range names {
		stem, isBase := strings.CutPrefix(name, basePrefix)
		text, isRaw := strings.CutSuffix(stem, rawSuffix)
		id, err := ident.ParseUUID(text)
		if !isBase || !isRaw || err != nil {
			continue
		}
		if f, err := fs.Open(filepath.Join(dir, name)); err == nil {
			o.files[ident.VolumeID{UUID: id}] = f
		}
	}

	return o
}

// ReadAt fills p from offset off of a volume, and reports whether it succeeded.
func (o *OldContent) ReadAt(v ident.VolumeID, p []byte, off int64) bool {
	f := o.files[v]
	if f == nil {
		return false
	}
	n, err := f.ReadAt(p, off)
	return err == nil && n == len(p)
}

// Close closes the files.
func (o *OldContent) Close() {
	for _, f := range o.files {
		f.Close()
	}
}
