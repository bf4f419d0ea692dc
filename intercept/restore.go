package intercept

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/intercept/wal"
)

// ErrRestored says that what a group was filled with is not the state at its Origin.
var ErrRestored = errors.New("content does not have the state hash of its point")

// Origin is the committed point that a group is filled from.
type Origin struct {
	Point   ident.Point
	Volumes []OriginVolume // at Point, in the order of their creation
}

// OriginVolume is one volume at an Origin.
type OriginVolume struct {
	ID        ident.VolumeID
	Name      string
	Size      int64 // bytes
	BlockSize int   // bytes
	State     leaf.State
}

// Restoring is a group folder that is being filled from an Origin. Until Finish the folder is not a group: a crash
// leaves files that the next RestoreOn in it removes, and the next Refill uses. Used by one goroutine.
type Restoring struct {
	folder  *folder
	opt     Options
	origin  Origin
	reuse   bool                      // what an earlier attempt has left of the bases is read and used
	left    map[string]bool           // names of the files that it has left
	images  map[ident.VolumeID]string // that become bases as they are; nil: the bases are filled
	volumes []restoringVolume
}

type restoringVolume struct {
	base  *base
	size  int64 // bytes
	state leaf.State
}

// RestoreOn makes dir a group whose volumes are those of o, with the images at the paths given as their content, whatever
// that is; durable on return. The group goes on after o's point and knows no commit: its first one has to say how the
// content differs from o. ErrImage and ErrInUse as for volumes that adopt an image.
func RestoreOn(dir string, opt Options, o Origin, images map[ident.VolumeID]string) error {
	r, err := restore(dir, opt, o, &Restoring{images: images})
	if err != nil {
		return err
	}
	defer r.Abort()
	return r.found()
}

func restore(dir string, opt Options, o Origin, r *Restoring) (*Restoring, error) {
	opt = opt.withDefaults()
	if o.Point.IsZero() || len(o.Volumes) > checkpoint.VolumesMax {
		return nil, fmt.Errorf("restoring %d volumes at point %s: %w", len(o.Volumes), o.Point, ErrArgument)
	}
	if err := opt.FS.MkdirAll(dir); err != nil {
		return nil, fmt.Errorf("group folder: %w", err)
	}
	f, err := lockFolder(dir, opt)
	if err != nil {
		return nil, err
	}
	r.folder, r.opt, r.origin = f, opt, o
	if err := r.begin(); err != nil {
		r.Abort()
		return nil, err
	}
	return r, nil
}

// begin empties the folder and makes the bases.
func (r *Restoring) begin() error {
	names, err := r.folder.unfounded()
	if err != nil {
		return err
	}
	r.left = r.leftIn(names)
	err = r.folder.remove(names, func(name string) bool { return (isSegment(name) || ownName.MatchString(name)) && !r.left[name] })
	if err != nil {
		return err
	}
	for i, v := range r.origin.Volumes {
		spec := VolumeSpec{Name: v.Name, Size: v.Size, BlockSize: v.BlockSize}
		if err := spec.check(); err != nil {
			return err
		}
		b, err := r.base(uint32(i), &v)
		if err != nil {
			return fmt.Errorf("volume %q: %w", v.Name, err)
		}
		r.volumes = append(r.volumes, restoringVolume{base: b, size: v.Size})
	}
	return nil
}

// base makes the base of a volume: of zeroes, or what its image holds.
func (r *Restoring) base(number uint32, v *OriginVolume) (*base, error) {
	if r.left[rawName(r.folder.path, v.ID)] {
		return r.leftBase(number, v)
	}
	if r.images == nil {
		return createBase(r.folder.fs, r.folder.path, number, v.ID, v.Size)
	}
	path := r.images[v.ID]
	if path == "" {
		return nil, fmt.Errorf("%w: none was given", ErrImage)
	}
	info := &checkpoint.Volume{Number: number, ID: v.ID, Name: v.Name, Size: v.Size, BlockSize: v.BlockSize}
	image, err := r.folder.claimImage(info, path)
	if err != nil {
		return nil, err
	}
	b, err := r.folder.adopt(info, image, path)
	if err != nil {
		image.Close()
	}
	return b, err
}

// WriteAt fills a range of the volume that is number volume of the Origin; off is a multiple of leaf.BlockSize and p
// ends at another or at the end of the volume. What is never filled is zeroes, and of what is filled twice the later counts.
func (r *Restoring) WriteAt(volume int, p []byte, off int64) error {
	v := &r.volumes[volume]
	if off < 0 || off%leaf.BlockSize != 0 || off+int64(len(p)) > v.size || len(p)%leaf.BlockSize != 0 && off+int64(len(p)) != v.size {
		return fmt.Errorf("filling [%d, %d) of a volume of %d bytes: %w", off, off+int64(len(p)), v.size, ErrArgument)
	}
	leaves := leavesOf(p)
	was, err := r.Leaves(volume, off/leaf.BlockSize, len(leaves))
	if err != nil {
		return err
	}
	if leaf.IsZero(p) {
		err = v.base.file.Punch(off, int64(len(p)))
	} else {
		_, err = v.base.file.WriteAt(p, off)
	}
	if err != nil {
		return fmt.Errorf("base at %d: %w", off, err)
	}
	if err := v.base.leaves.Store(leaves, off/leaf.BlockSize); err != nil {
		return err
	}
	for i, l := range leaves {
		v.state = v.state.Replace(v.base.id, uint64(off/leaf.BlockSize)+uint64(i), was[i], l)
	}
	return nil
}

// Finish checks that every volume has the state hash of the Origin, makes all of it durable, and makes the folder a
// group on a new timeline that continues from the Origin's point; Open opens it. On an error the folder is no group. A base
// that can not be synced is removed: what a failed sync has not written looks written to the next one.
func (r *Restoring) Finish() error {
	defer r.Abort()
	if err := r.Complete(); err != nil {
		return err
	}
	for i, v := range r.origin.Volumes {
		b := r.volumes[i].base
		if err := errors.Join(b.file.Datasync(), b.leaves.Sync()); err != nil {
			raw, _ := baseNames(r.folder.path, v.ID)
			return errors.Join(fmt.Errorf("volume %q: %w", v.Name, err), r.folder.fs.Remove(raw))
		}
	}
	return r.found()
}

// found makes the log and the checkpoint, which makes the folder a group.
func (r *Restoring) found() error {
	s := checkpoint.State{
		Group: r.origin.Point.Group, Timeline: ident.Timeline{UUID: ident.NewUUID()}, SegmentBytes: r.opt.SegmentBytes,
		NextNumber: uint32(len(r.origin.Volumes)), Committed: r.origin.Point, States: make(map[ident.VolumeID]leaf.State),
	}
	for i, v := range r.origin.Volumes {
		s.Volumes = append(s.Volumes, checkpoint.Volume{Number: uint32(i), ID: v.ID, Name: v.Name, Size: v.Size, BlockSize: v.BlockSize})
		if r.images == nil {
			s.States[v.ID] = v.State
		}
	}
	if r.images != nil {
		s.Committed = ident.Point{}
	}
	log, start, err := wal.CreateFrom(r.opt.forLog(r.folder.path, &s, r.opt.Pool.disk.Join()), r.origin.Point.End+1)
	if err != nil {
		return err
	}
	s.Start = start
	store, err := checkpoint.Create(r.folder.fs, r.folder.path, &s)
	if err == nil {
		store.Close()
	}
	err = errors.Join(err, log.Abandon())
	return errors.Join(err, r.folder.fs.SyncDir(filepath.Dir(r.folder.path)))
}

// Abort closes the files and gives the folder up as it is. After Finish it does nothing.
func (r *Restoring) Abort() {
	if r.folder.lock == nil {
		return
	}
	for _, v := range r.volumes {
		v.base.close()
	}
	r.folder.unlock()
}

// GroupIn returns the ID of the group in a folder that no process has open, without opening it.
func GroupIn(dir string) (ident.GroupID, error) {
	store, state, err := checkpoint.Open(vfs.OS{}, dir)
	if err != nil {
		return ident.GroupID{}, err
	}
	store.Close()
	return state.Group, nil
}
