package store

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/replicate/rpc"
)

// repairSources is the node's list of the sources for a block that is damaged in its store packs or
// in the bucket, in the order in which they are asked. The gateway comes last, with its partner and
// the protected machine behind it. A node cannot call a gateway, so the gateway offers its content
// after a scrub; see scrub.Scrubber.RepairFrom.
func (w *View) repairSources() (sources []disk.Copy) {
	sources = slices.Concat([]disk.Copy{w.readNewestPoint}, w.attachedDisks(), w.detachedDisk())
	if w.distrusts() {
		for i := range sources {
			sources[i] = w.proven(sources[i])
		}
	}
	if w.replicas != nil {
		sources = append(sources, w.replicas)
	}
	return sources
}

// proven returns a Copy for blocks of one slot that zeroes those which do not have their digest.
func (w *View) proven(read disk.Copy) disk.Copy {
	return func(p []byte, off int64) bool {
		var digests index.SlotDigests
		err := w.withReader(false, func(r *index.Reader) error {
			slot := uint64(off / index.SlotBytes)
			written, err := r.Lookup(w.volume, slot, w.number, new(index.Slot))
			if err == nil {
				digests, err = w.s.Index.Digests.Of(w.volume, slot, written)
			}
			return err
		})
		if err != nil || !read(p, off) {
			return false
		}

		i := off % index.SlotBytes / leaf.BlockSize
		for block := range slices.Chunk(p, leaf.BlockSize) {
			if index.DigestOf(block) != digests[i] {
				clear(block)
			}
			i++
		}

		return true
	}
}

// Locked reports whether a group has, or may have, a retention lock. A gateway knows the leaf key
// and can forge a leaf, so a leaf does not prove that later content is that of a locked point.
func (s *Store) Locked(g ident.GroupID) bool { return s.Opt.Locked != nil && s.Opt.Locked(g) }

// distrusts reports whether w needs more than a leaf to use a copy that the source site can change.
// That holds for every point of a locked group, because the points share blocks, and other replicas
// repair theirs from any of them.
func (w *View) distrusts() bool { return !w.ingests && w.s.Locked(w.copies.group) }

// readNewestPoint reads the newest point, which has its own copy of a block if the gateway has sent
// the block again.
func (w *View) readNewestPoint(p []byte, off int64) bool {
	newest, err := w.s.Index.Points.Newest(w.copies.group)
	if err != nil || newest.Number == w.number || newest.Find(w.copies.id) == nil {
		return false
	}
	rec := newest.Find(w.copies.id)
	view := &View{s: w.s, volume: rec.Number, number: newest.Number, size: rec.Size}
	for block := range slices.Chunk(p, leaf.BlockSize) {
		_, _ = view.read(block, off, readOptions{}) // the caller verifies each block
		off += leaf.BlockSize
	}
	return true
}

func (w *View) attachedDisks() (copies []disk.Copy) {
	w.s.Standbys.mu.RLock()
	disks := slices.Clone(w.s.Standbys.of[w.copies])
	w.s.Standbys.mu.RUnlock()
	for _, d := range disks {
		copies = append(copies, d.Copies()...)
	}
	return copies
}

func (w *View) detachedDisk() []disk.Copy {
	left, _ := disk.ReadLeft(w.s.Opt.FS, w.s.Path("disks"), w.copies.id) // the zero value has no copies
	return left.Copies(w.s.Opt.FS, w.s.Path("disks"))
}

// Peer reads points from the other replicas, each of which uses its own standby disks.
type Peer interface {
	ReadPoint(ctx context.Context, p ident.Point, v ident.VolumeID, off int64, n int) ([]byte, error)
}

// peerTimeout limits the time for reading one range from the other replicas.
const peerTimeout = time.Minute

// ReadPeer fills b from the other replicas. If they have damage too, it reads the blocks that they
// still have, and returns the error.
func (s *Store) ReadPeer(ctx context.Context, p ident.Point, v ident.VolumeID, b []byte, off int64) error {
	if s.Opt.Peer == nil {
		return ErrNoReplica
	}

	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()

	got, err := s.Opt.Peer.ReadPoint(ctx, p, v, off, len(b))
	copy(b, got)
	for at := 0; errors.Is(err, rpc.ErrDamaged) && len(b) > leaf.BlockSize && at < len(b); at += leaf.BlockSize {
		got, _ = s.Opt.Peer.ReadPoint(ctx, p, v, off+int64(at), min(leaf.BlockSize, len(b)-at)) // err already reports the damage
		copy(b[at:], got)
	}

	return err
}

// ReadBlock fills p, which has leaf.BlockSize bytes, with a block. Unlike BlockData, it also reads
// an intact block of a damaged frame that is neither compressed nor encrypted.
func (s *Store) ReadBlock(k index.Block, p []byte) error { return s.ReadSlot(&index.Slot{k}, p, 0, 0) }

// Salvage returns count blocks of one slot, starting at block first of the volume. It takes each
// block from the store, or else from the first repair source whose bytes match the block's leaf. If
// no source has a block, it is zero, and complete is false.
func (w *View) Salvage(first uint64, count int) (content []byte, complete bool, err error) {
	blocks, off := make([]index.Block, count), int64(first)*leaf.BlockSize
	if err := w.Blocks(first, blocks); err != nil {
		return nil, false, err
	}

	content = make([]byte, count*leaf.BlockSize)
	var missing []int
	for i := range blocks {
		if block := content[i*leaf.BlockSize:][:leaf.BlockSize]; w.s.ReadBlock(blocks[i], block) != nil {
			clear(block)
			missing = append(missing, i)
		}
	}

	for _, read := range w.repairSources() {
		if len(missing) == 0 {
			break
		}

		candidate := make([]byte, len(content))
		if !read(candidate[:max(0, min(int64(len(candidate)), w.size-off))], off) {
			continue
		}

		missing = slices.DeleteFunc(missing, func(i int) bool {
			block := candidate[i*leaf.BlockSize:][:leaf.BlockSize]
			good := w.scheme.Of(int64(first)+int64(i), block) == blocks[i].Leaf
			if good {
				copy(content[i*leaf.BlockSize:], block)
			}
			return good
		})
	}

	return content, len(missing) == 0, nil
}

// WithSalvage returns a View that takes the blocks which are damaged in the store from the node's
// other copies of the volume v in the group g.
func (w View) WithSalvage(g ident.GroupID, v ident.VolumeID) *View {
	w.copies = volumeOf{g, v}
	return &w
}

// WithReplicas returns a View that also asks the other replicas, through read. It must not serve
// their calls, or two nodes with the same damage would ask each other without end.
func (w View) WithReplicas(read disk.Copy) *View {
	w.replicas = read
	return &w
}

// ForIngestion returns a View that uses standby disks even in a locked group. The source site
// chooses the content of a new point anyway.
func (w View) ForIngestion() *View {
	w.ingests = true
	return &w
}

// salvage fills the part of p that lies in the slot at off, after a read has failed with cause. It
// returns the length of that part, or 0 if it could not be filled.
func (w *View) salvage(p []byte, off int64, cause error) int {
	// A block without a keyed leaf has not been looked for on the standby disks yet.
	unkeyed := w.standby != volumeOf{} && w.scheme.KeyAt((off+int64(len(p))-1)/leaf.BlockSize).IsZero()
	unavailable := IsDamage(cause) || (unkeyed && errors.Is(cause, storepack.ErrUnreachable))
	if w.copies == (volumeOf{}) || !unavailable {
		return 0
	}
	at := int(off % index.SlotBytes)
	want := blocksOf(at, min(len(p), index.SlotBytes-at))
	content, complete, err := w.Salvage(uint64(off/leaf.BlockSize), want.end-want.first)
	if err != nil || !complete {
		return 0
	}
	return copy(p, content[off%leaf.BlockSize:])
}
