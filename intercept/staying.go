package intercept

import (
	"context"
	"fmt"
	"slices"

	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/target/ranges"
)

// A volume that was in its first sync when its group was failed over exists only in the outdated
// group. A restore in place gives it to the new group, with its base, its leaves and the writes in
// the outdated log. The provider's part of it is gone or outdated by then, so its first sync starts
// again.

// stayingVolume is such a volume in a restore.
type stayingVolume struct {
	info   checkpoint.Volume
	base   *base
	unsent checkpoint.Map
}

// StayingName returns the name under which v remains after a restore in place that brings volumes
// with the given names. That is its own name, unless the other site has given it to a new volume.
func StayingName(v *Volume, names []string) string {
	if slices.Contains(names, v.name) {
		return fmt.Sprintf("%.55s-%.8s", v.name, v.id.String())
	}
	return v.name
}

// keepStaying adds the volumes of the outdated group that are in their first sync, unless the
// Origin has all of them.
func (r *Restoring) keepStaying(ctx context.Context) error {
	if r.inPlace.Over == nil {
		return nil
	}

	var names []string
	for _, v := range r.origin.Volumes {
		names = append(names, v.Name)
	}

	for _, v := range r.inPlace.Over.Volumes() {
		_, unfinished := v.FirstSync()
		returns := slices.ContainsFunc(r.origin.Volumes, func(o OriginVolume) bool { return o.ID == v.id })
		if !unfinished || returns {
			continue
		}
		if err := r.addStaying(ctx, v, StayingName(v, names)); err != nil {
			return fmt.Errorf("keeping volume %q, which is in its first sync: %w", v.name, err)
		}
	}

	return nil
}

func (r *Restoring) addStaying(ctx context.Context, v *Volume, name string) error {
	number := uint32(len(r.volumes) + len(r.staying))
	if number >= checkpoint.VolumesMax {
		return fmt.Errorf("a group has at most %d volumes: %w", checkpoint.VolumesMax, ErrArgument)
	}

	old, err := r.inPlace.Over.shareBase(v.id)
	if err != nil {
		return err
	}

	file := &inPlaceFile{File: old.file, fs: r.dir.fs, original: old.saved.Load()}
	b := &base{number: number, id: v.id, file: file, path: old.path, hashings: r.dir.hashings}
	r.setHashing(number, old.hashing())
	sum, err := r.fillStaying(ctx, b, v)
	if err != nil {
		b.close()
		return err
	}

	r.staying = append(r.staying, stayingVolume{
		info:   checkpoint.Volume{Number: number, ID: v.id, Name: name, Size: v.Size(), BlockSize: v.blockSize},
		base:   b,
		unsent: checkpoint.Map{Volume: number, Sum: sum},
	})

	return nil
}

// fillStaying durably makes b the base of v, and returns the checksum of the map of its first sync.
func (r *Restoring) fillStaying(ctx context.Context, b *base, v *Volume) (uint64, error) {
	_, leaves := baseNames(r.dir.path, b.id)
	if err := b.putLeaves(r.dir.fs, leaves, emptyTable(v.base.leaves.Default())); err != nil {
		return 0, err
	}
	if err := copyEntries(ctx, b.leaves, v.base.leaves, v.Size(), replaceEntries); err != nil {
		return 0, err
	}

	for _, x := range v.blocksInLog() {
		for off := x.Off; off < x.End(); off += refillBytes {
			if err := ctx.Err(); err != nil {
				return 0, err
			}
			if err := b.copyFrom(v, off, min(refillBytes, x.End()-off)); err != nil {
				return 0, err
			}
		}
	}

	if err := b.file.Datasync(); err != nil {
		return 0, err
	}
	if err := b.leaves.Sync(); err != nil {
		return 0, err
	}

	unsent, err := firstTodo(b.file, v.Size())
	if err != nil {
		return 0, err
	}

	stored, err := (&firstSyncs{dir: r.dir}).storeMap(b.id, 0, unsent)
	return stored.sum, err
}

// blocksInLog returns the blocks of v that have writes which are not destaged.
func (v *Volume) blocksInLog() (blocks ranges.Set) {
	st := v.group.stacks.pin()
	defer v.group.stacks.unpin(st)

	for _, l := range st.layers {
		written := l.volume(v.number)
		if written == nil {
			continue
		}
		for _, e := range written.get().Append(nil, 0, v.Size()) {
			off := e.Off / leaf.BlockSize * leaf.BlockSize
			blocks.Add(off, min(alignUp(e.End()), v.Size())-off)
		}
	}

	return blocks
}

// copyFrom writes the blocks of v in a range to b, with their leaves. A damaged block stays
// damaged.
func (b *base) copyFrom(v *Volume, off, n int64) error {
	p := make([]byte, n)
	err := v.read(p, off)
	leaves := b.leavesOf(p, off)
	switch {
	case isDamage(err) && n > leaf.BlockSize:
		half := int64(len(leaves)/2) * leaf.BlockSize
		if err := b.copyFrom(v, off, half); err != nil {
			return err
		}
		return b.copyFrom(v, off+half, n-half)
	case isDamage(err):
		copy(p, lostBlock)
		leaves[0] = leaf.Bad
	case err != nil:
		return err
	}

	if err := writeSparse(b.file, p, off); err != nil {
		return err
	}
	return b.leaves.Store(leaves, off/leaf.BlockSize)
}

// writeSparse writes p to the file of a base, or punches a hole if p has only zeroes.
func writeSparse(f vfs.File, p []byte, off int64) (err error) {
	if leaf.IsZero(p) {
		err = f.Punch(off, int64(len(p)))
	} else {
		_, err = f.WriteAt(p, off)
	}
	if err != nil {
		return fmt.Errorf("base at %d: %w", off, err)
	}
	return nil
}
