package intercept

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
)

// refillBytes is how much of what was left is read at a time.
const refillBytes = 1 << 20

// Refill starts to fill dir, which is created if necessary, with the state at o. It returns ErrExists if dir holds a group,
// and ErrInUse if another process has it open.
//
// The volumes start with the content that an earlier attempt left in dir, and otherwise with zeroes. All of that content
// is read, so that Leaves tells what is there and not what the attempt believed; report is told of the bytes that were
// looked at, of all volumes together, and may be nil. A file that stands for an image is not used, since the image is
// somebody's.
func Refill(ctx context.Context, dir string, opt Options, o Origin, report func(done, total int64)) (*Restoring, error) {
	r, err := restore(dir, opt, o, &Restoring{reuse: true})
	if err != nil {
		return nil, err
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
	return r, nil
}

// Aim makes o what is to be filled in. ErrArgument when it has other volumes, or of other sizes: Refill goes on with what is
// there.
func (r *Restoring) Aim(o Origin) error {
	if o.Point.IsZero() || o.Point.Group != r.origin.Point.Group {
		return fmt.Errorf("point %s: %w", o.Point, ErrArgument)
	}
	same := slices.EqualFunc(o.Volumes, r.origin.Volumes, func(a, b OriginVolume) bool {
		a.State, b.State = leaf.State{}, leaf.State{}
		return a == b
	})
	if !same {
		return fmt.Errorf("point %s has other volumes: %w", o.Point, ErrArgument)
	}
	r.origin = o
	return nil
}

// Leaves returns what count blocks of a volume hold, from block first on.
func (r *Restoring) Leaves(volume int, first int64, count int) ([]leaf.Leaf, error) {
	b := r.volumes[volume].base
	entries, out := make([]leaf.Entry, count), make([]leaf.Leaf, count)
	if err := b.leaves.Load(entries, first); err != nil {
		return nil, err
	}
	for i, e := range entries {
		var known bool
		if out[i], known = e.Leaf(); known {
			continue
		}
		p := make([]byte, leaf.BlockSize)
		off := (first + int64(i)) * leaf.BlockSize
		p = p[:min(int64(len(p)), r.volumes[volume].size-off)]
		if _, err := b.file.ReadAt(p, off); err != nil {
			return nil, fmt.Errorf("base at %d: %w", off, err)
		}
		out[i] = leaf.Of(p)
	}
	return out, nil
}

// Complete reports the first volume that does not have the state hash of the Origin; nil: all have it.
func (r *Restoring) Complete() error {
	for i, v := range r.origin.Volumes {
		if got := r.volumes[i].state; got != v.State {
			return fmt.Errorf("volume %q was filled with state %s, the point has %s: %w", v.Name, got, v.State, ErrRestored)
		}
	}
	return nil
}

// leftIn returns which of the names in the folder are bases of the Origin's volumes that an earlier attempt has filled.
func (r *Restoring) leftIn(names []string) map[string]bool {
	left := make(map[string]bool)
	if !r.reuse {
		return left
	}
	for _, v := range r.origin.Volumes {
		name := rawName(r.folder.path, v.ID)
		image, err := r.folder.fs.LinkedTo(filepath.Join(r.folder.path, name))
		left[name] = err == nil && image == "" && slices.Contains(names, name)
	}
	return left
}

// leftBase opens the base that an earlier attempt has left, with leaves that know of nothing.
func (r *Restoring) leftBase(number uint32, v *OriginVolume) (*base, error) {
	fs, dir := r.folder.fs, r.folder.path
	raw, leaves := baseNames(dir, v.ID)
	f, err := fs.Open(raw)
	if err != nil {
		return nil, fmt.Errorf("base: %w", err)
	}
	b := &base{number: number, id: v.ID, file: f}
	if b, err = b.addLeaves(fs, dir, raw, leaves, true, f.Truncate(v.Size)); err != nil {
		return nil, fmt.Errorf("base: %w", err)
	}
	return b, nil
}

// reread stores the leaves of what the base has; looked is told how far it is.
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
		if _, err := v.base.file.ReadAt(p, off); err != nil {
			return fmt.Errorf("base at %d: %w", off, err)
		}
		leaves := leavesOf(p)
		if err := v.base.leaves.Store(leaves, off/leaf.BlockSize); err != nil {
			return err
		}
		for i, l := range leaves {
			v.state = v.state.Replace(v.base.id, uint64(off/leaf.BlockSize)+uint64(i), 0, l)
		}
		off += int64(len(p))
		looked(off)
	}
	looked(v.size)
	return nil
}

// leavesOf are the leaves of the blocks of p; the last may be short.
func leavesOf(p []byte) []leaf.Leaf {
	out := make([]leaf.Leaf, 0, (len(p)+leaf.BlockSize-1)/leaf.BlockSize)
	for ; len(p) > 0; p = p[min(leaf.BlockSize, len(p)):] {
		out = append(out, leaf.Of(p[:min(leaf.BlockSize, len(p))]))
	}
	return out
}

func rawName(dir string, v ident.VolumeID) string {
	raw, _ := baseNames(dir, v)
	return filepath.Base(raw)
}
