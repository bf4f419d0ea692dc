package intercept

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/poison"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/intercept/wal"
)

// ErrRestored means that the restored content does not match the state hash of its Origin.
var ErrRestored = errors.New("content does not have the state hash of its point")

// Origin is the committed point from which a group is restored.
type Origin struct {
	Point   ident.Point    `json:"point"`
	Volumes []OriginVolume `json:"volumes"` // at Point, in the order of their creation
}

// OriginVolume is one volume at an Origin.
type OriginVolume struct {
	ID        ident.VolumeID `json:"id"`
	Name      string         `json:"name"`
	Size      int64          `json:"size"`       // bytes
	BlockSize int            `json:"block_size"` // bytes
	State     leaf.State     `json:"state"`
	Scheme    leaf.Scheme    `json:"scheme,omitzero"` // of State, and of the leaves that a Restoring takes and returns
}

// Restoring is a group directory that is being filled from an Origin. It does not become a group
// until Finish. After a crash, BeginRestoreOn removes its files and BeginRestore reuses them. It is
// not safe for concurrent use.
type Restoring struct {
	dir       *groupDir
	opt       Options
	origin    Origin
	reuse     bool                     // reuse the bases from an earlier attempt
	leftovers map[string]bool          // names of the files from that attempt
	images    map[ident.VolumeID]Image // images to adopt unchanged; nil if the bases are filled
	volumes   []restoringVolume
	diverged  bool
	localCopy LocalCopy

	inPlace      InPlace        // zero if every volume has a file of its own
	inPlaceFiles []*inPlaceFile // by volume
	staying      []stayingVolume
}

type restoringVolume struct {
	base   *base
	size   int64 // bytes
	state  leaf.State
	synced bool
	blocks int64 // those that are not zero
}

// Image is an existing disk that a restored volume adopts.
type Image struct {
	Path string

	// Unwritten says that the disk holds the volume as it is at the Origin, and that no program has
	// written to it since.
	Unwritten bool
}

// BeginRestoreOn starts a group in dir whose volumes adopt their entries in images. It returns
// ErrImage and ErrInUse as CreateVolume does. Nothing may be written to the images.
//
// The caller passes the leaves of each Unwritten image to StoreLeaves, so that reads of it are
// verified. Any other image is accepted with the content that it has. If there is such an image,
// the group diverges from o.
func BeginRestoreOn(dir string, opt Options, o Origin, images map[ident.VolumeID]Image) (*Restoring, error) {
	r := &Restoring{images: images}
	r.diverged = slices.ContainsFunc(o.Volumes, func(v OriginVolume) bool { return !r.verifies(v.ID) })
	return restore(dir, opt, o, r)
}

// verifies reports whether a volume must get the state hash that it has at the Origin.
func (r *Restoring) verifies(id ident.VolumeID) bool {
	return r.images == nil || r.images[id].Unwritten
}

func restore(dir string, opt Options, o Origin, r *Restoring) (*Restoring, error) {
	opt = opt.withDefaults()
	if o.Point.IsZero() || len(o.Volumes) > checkpoint.VolumesMax {
		return nil, fmt.Errorf("restoring %d volumes at point %s: %w", len(o.Volumes), o.Point, ErrArgument)
	}
	if err := opt.FS.MkdirAll(dir); err != nil {
		return nil, fmt.Errorf("group directory: %w", err)
	}

	f, err := lockGroupDir(dir, opt)
	if err != nil {
		return nil, err
	}

	r.dir, r.opt, r.origin = f, opt, o
	if err := r.begin(); err != nil {
		r.Abort()
		return nil, err
	}

	return r, nil
}

// begin removes the files that cannot be reused and creates the bases.
func (r *Restoring) begin() error {
	names, err := r.dir.listIfNotGroup()
	if err != nil {
		return err
	}

	r.leftovers = r.findLeftovers(names)
	err = r.dir.remove(names, func(name string) bool {
		return (isSegment(name) || name == checkpoint.BackupName || volumeFilePattern.MatchString(name)) && !r.leftovers[name]
	})
	if err != nil {
		return err
	}

	for _, v := range r.origin.Volumes {
		if !v.Scheme.Key.IsZero() {
			r.dir.hashings.Store(new(checkpoint.NewHashings(v.Scheme.Key)))
		}
	}

	open := r.base
	if r.inPlace.Over != nil {
		open = r.baseInPlace
	}

	for i, v := range r.origin.Volumes {
		spec := VolumeSpec{Name: v.Name, Size: v.Size, BlockSize: v.BlockSize}
		if err := spec.check(); err != nil {
			return err
		}
		r.setHashing(uint32(i), checkpoint.Hashing{Scheme: v.Scheme})
		b, err := open(uint32(i), &v)
		if err != nil {
			return fmt.Errorf("volume %q: %w", v.Name, err)
		}
		r.volumes = append(r.volumes, restoringVolume{base: b, size: v.Size})
	}

	return nil
}

func (r *Restoring) setHashing(volume uint32, h checkpoint.Hashing) {
	r.dir.hashings.Store(new(r.dir.hashings.Load().With(volume, h)))
}

// base returns the base of a volume: a leftover file, a new empty file or an adopted image.
func (r *Restoring) base(number uint32, v *OriginVolume) (*base, error) {
	if r.leftovers[rawName(r.dir.path, v.ID)] {
		return r.openLeftover(number, v)
	}
	if r.images == nil {
		return createBase(r.dir, number, v.ID, v.Size)
	}

	path := r.images[v.ID].Path
	if path == "" {
		return nil, fmt.Errorf("%w: none was given", ErrImage)
	}

	info := &checkpoint.Volume{Number: number, ID: v.ID, Name: v.Name, Size: v.Size, BlockSize: v.BlockSize}
	if _, isDevice, _ := r.dir.fs.Identity(path); isDevice { // claimImage reports an error
		info.Size = 0 // a standby disk on a device is often larger than its volume
	}

	image, err := r.dir.claimImage(info, path)
	if err != nil {
		return nil, err
	}

	if info.Size < v.Size {
		image.Close()
		return nil, fmt.Errorf("%w: %s has %d bytes, but the volume has %d", ErrImage, path, info.Size, v.Size)
	}

	info.Size = v.Size
	absent := leaf.DefaultUnknown
	if r.verifies(v.ID) {
		absent = leaf.DefaultZero
	}

	b, err := r.dir.adopt(info, image, path, absent)
	if err != nil {
		image.Close()
	}
	return b, err
}

// WriteAt writes p to the volume with the given index in the Origin. off must be a multiple of
// leaf.BlockSize, and p must end on a block boundary or at the end of the volume. Ranges that are
// never written are zero. If a range is written twice, the later write wins.
func (r *Restoring) WriteAt(volume int, p []byte, off int64) error {
	v := &r.volumes[volume]
	if off < 0 || off%leaf.BlockSize != 0 || off+int64(len(p)) > v.size || len(p)%leaf.BlockSize != 0 && off+int64(len(p)) != v.size {
		return fmt.Errorf("filling [%d, %d) of a volume of %d bytes: %w", off, off+int64(len(p)), v.size, ErrArgument)
	}
	return r.store(volume, p, off, v.base.leavesOf(p, off))
}

// StoreLeaves stands in for WriteAt for the blocks from off on, and stores no content. Unless the
// volumes have images, the group then keeps HashesOnly.
func (r *Restoring) StoreLeaves(volume int, off int64, leaves []leaf.Leaf) error {
	if r.images == nil {
		r.localCopy = HashesOnly
	}
	return r.storeLeaves(volume, off, leaves)
}

// SetLocalCopy sets the mode of the new group. It must follow the last StoreLeaves, and mode must
// not be FullCopy.
func (r *Restoring) SetLocalCopy(mode LocalCopy) { r.localCopy = mode }

// MarkLost stands in for WriteAt for the block at off, which has the leaf want but cannot be
// fetched. The block gets poison and keeps its leaf. It is therefore damaged like any other: reads
// fail, and it is repaired if a good copy becomes reachable.
func (r *Restoring) MarkLost(volume int, off int64, want leaf.Leaf) error {
	v := &r.volumes[volume]
	if off < 0 || off%leaf.BlockSize != 0 || off >= v.size {
		return fmt.Errorf("lost block at %d of a volume of %d bytes: %w", off, v.size, ErrArgument)
	}
	p := make([]byte, min(leaf.BlockSize, v.size-off))
	poison.Fill(v.base.id, p)
	return r.store(volume, p, off, []leaf.Leaf{want})
}

func (r *Restoring) store(volume int, p []byte, off int64, leaves []leaf.Leaf) error {
	file := r.volumes[volume].base.file
	if err := writeSparse(file, p, off); err != nil {
		return err
	}

	writeBehind(file, off, int64(len(p)))
	return r.storeLeaves(volume, off, leaves)
}

// writeBehindMin is the length of the shortest write whose writeback starts at once. Shorter ones
// wait for the sync, which sorts and merges them.
const writeBehindMin = 256 << 10

// writeBehind lets the disk store a long write while the rest of the volume is fetched.
func writeBehind(f vfs.File, off, n int64) {
	if n >= writeBehindMin {
		f.StartWriteback(off, n)
	}
}

func (r *Restoring) storeLeaves(volume int, off int64, leaves []leaf.Leaf) error {
	v := &r.volumes[volume]
	v.synced = false
	was, err := r.Leaves(volume, off/leaf.BlockSize, len(leaves))
	if err != nil {
		return err
	}
	if err := v.base.leaves.Store(leaves, off/leaf.BlockSize); err != nil {
		return err
	}

	for i, l := range leaves {
		v.replace(off/leaf.BlockSize+int64(i), was[i], l)
	}

	return nil
}

// replace accounts for a new leaf of a block.
func (v *restoringVolume) replace(block int64, was, now leaf.Leaf) {
	v.state = v.state.Replace(v.base.id, uint64(block), was, now)
	if was != 0 {
		v.blocks--
	}
	if now != 0 {
		v.blocks++
	}
}

// DataBytes returns the size of the volumes' blocks that are not zero.
func (r *Restoring) DataBytes() (n int64) {
	for _, v := range r.volumes {
		n += v.blocks * leaf.BlockSize
	}
	return n
}

// Finish verifies every volume against the Origin's state hash and makes the content durable. It
// then turns the directory into a group, on a new timeline that continues from the Origin's point.
// Use Open to open it. After an error the directory is not a group. A restore in place also needs
// MoveBases.
func (r *Restoring) Finish() error {
	defer r.Abort()
	if err := r.Complete(); err != nil {
		return err
	}
	for i := range r.volumes {
		if err := r.Sync(i); err != nil {
			return err
		}
	}
	return r.createGroup()
}

// Sync makes the content of a volume durable. After an error, r must be aborted, because the next
// sync would report success for the data that was lost. The base is then removed, unless the
// restore is in place, which reads it from the disk again.
func (r *Restoring) Sync(volume int) error {
	v := &r.volumes[volume]
	if v.synced {
		return nil
	}

	err := v.base.file.Datasync()
	if err == nil {
		err = v.base.leaves.Sync()
	}
	if err == nil {
		v.synced = true
		return nil
	}

	if r.inPlace.Over == nil {
		raw, _ := baseNames(r.dir.path, v.base.id)
		err = errors.Join(err, r.dir.fs.Remove(raw))
	}

	return fmt.Errorf("volume %q: %w", r.origin.Volumes[volume].Name, err)
}

// Diverge makes Finish create a group without a commit. Its first commit must then describe how the
// content differs from the provider's newest point.
func (r *Restoring) Diverge() { r.diverged = true }

// createGroup creates the log and the checkpoint, which turns the directory into a group.
func (r *Restoring) createGroup() error {
	s := checkpoint.State{
		Group:        r.origin.Point.Group,
		Timeline:     ident.Timeline{UUID: ident.NewUUID()},
		SegmentBytes: r.opt.SegmentBytes,
		NextNumber:   uint32(len(r.origin.Volumes) + len(r.staying)),
		Committed:    r.origin.Point,
		States:       make(map[ident.VolumeID]leaf.State),
		LocalCopy:    r.localCopy,
		Hashings:     *r.dir.hashings.Load(),
	}

	for i, v := range r.origin.Volumes {
		s.Volumes = append(s.Volumes, checkpoint.Volume{
			Number:    uint32(i),
			ID:        v.ID,
			Name:      v.Name,
			Size:      v.Size,
			BlockSize: v.BlockSize,
		})

		if r.verifies(v.ID) {
			s.States[v.ID] = v.State
			s.Tables = append(s.Tables, checkpoint.Table{
				Shadow: checkpoint.NoShadow,
				Volume: uint32(i),
				Mark:   r.volumes[i].base.leaves.Mark(),
			})
		}
	}

	for _, v := range r.staying {
		s.Volumes = append(s.Volumes, v.info)
		s.Tables = append(s.Tables, checkpoint.Table{
			Shadow: checkpoint.NoShadow,
			Volume: v.info.Number,
			Mark:   v.base.leaves.Mark(),
		})
		s.Maps = append(s.Maps, v.unsent)
	}

	if r.diverged {
		s.Committed, s.States = ident.Point{}, nil
	}

	log, start, err := wal.CreateFrom(r.opt.forLog(r.dir.path, &s, r.opt.Pool.disk.Join()), r.origin.Point.End+1)
	if err != nil {
		return err
	}

	s.Start = start
	store, err := checkpoint.Create(r.dir.fs, r.dir.path, &s)
	if err == nil {
		store.Close()
	}

	if err := errors.Join(err, log.Abandon()); err != nil {
		return err
	}

	return r.dir.fs.SyncDir(filepath.Dir(r.dir.path))
}

// Abort closes the files and unlocks the directory without removing anything. After Finish it does
// nothing.
func (r *Restoring) Abort() {
	if r.dir.lock == nil {
		return
	}
	for _, v := range r.volumes {
		v.base.close()
	}
	for _, v := range r.staying {
		v.base.close()
	}
	r.dir.unlock()
}

// GroupIn returns the ID of the group in dir without opening the group. No process may have it
// open.
func GroupIn(dir string) (ident.GroupID, error) {
	state, err := readCheckpoint(dir)
	return state.Group, err
}

// CommittedIn is like GroupIn for the group's last commit, which is zero if there is none.
func CommittedIn(dir string) (ident.Point, error) {
	state, err := readCheckpoint(dir)
	return state.Committed, err
}

func readCheckpoint(dir string) (checkpoint.State, error) {
	store, state, err := checkpoint.Open(vfs.OS{}, dir)
	if err != nil {
		return checkpoint.State{}, err
	}
	store.Close()
	return state, nil
}
