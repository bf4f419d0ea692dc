package ingest

import (
	"fmt"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica/internal/journal"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/target"
)

// regionBlocks is the number of consecutive blocks of a volume that get their places in the scratch
// file together.
const regionBlocks = 1024

// overlay holds the changes that a series of commits makes to a stored point. Reads see the state
// before the current commit, as its decoder needs. Each block therefore has two places in the
// scratch file, and a write goes to the one that is not being read. Memory holds only bitmaps. It
// is not safe for concurrent use.
type overlay struct {
	scratch *scratchFile
	places  int64 // blocks of the scratch file that are allocated
	base    *store.Point

	volumes map[ident.VolumeID]*overlayVolume // of the last finished commit
	next    map[ident.VolumeID]*overlayVolume // of the current commit
	block   [leaf.BlockSize]byte              // for ReadAt
	patched [leaf.BlockSize]byte              // for patch
}

// overlayVolume is one volume of an overlay. The bitmaps are of block numbers.
type overlayVolume struct {
	o       *overlay
	base    *store.View // nil if the volume has started empty
	size    int64
	regions map[uint64]int64 // the first place of each region

	stored  roaring64.Bitmap // the content is in the scratch file
	second  roaring64.Bitmap // the content is in the block's second place
	zero    roaring64.Bitmap
	classes [classify.NumClasses]roaring64.Bitmap // of the stored blocks

	written, zeroed roaring64.Bitmap // by the current commit
}

// newOverlay returns an overlay without changes. base is nil for an empty group.
func newOverlay(storage *store.Store, j *journal.Journal, base *store.Point) (*overlay, error) {
	scratch, err := newScratchFile(storage, j)
	if err != nil {
		return nil, err
	}

	changes := &overlay{scratch: scratch, base: base, volumes: map[ident.VolumeID]*overlayVolume{}}
	if base == nil {
		return changes, nil
	}

	for i := range base.Volumes {
		v := &base.Volumes[i]
		view := storage.View(base, v.ID).WithStandby(base.Group, v.ID).ForIngestion().ForManyCalls()
		changes.volumes[v.ID] = &overlayVolume{o: changes, base: view, size: v.Size, regions: map[uint64]int64{}}
	}

	return changes, nil
}

func (o *overlay) close() error { return o.scratch.close() }

// begin starts a commit.
func (o *overlay) begin(commit *chain.Commit) error {
	o.next = make(map[ident.VolumeID]*overlayVolume, len(commit.Volumes))

	for i := range commit.Volumes {
		id := commit.Volumes[i].Volume
		size := commit.Volumes[i].Size

		// A volume that is new or has become smaller does not continue its earlier content.
		volume := o.volumes[id]
		if volume == nil || size < volume.size {
			volume = o.emptyVolume(id, size)
		}

		o.next[id] = volume

		// The leaf of a short last block covers more bytes after a resize, so the block counts as
		// written.
		if size > volume.size && volume.size%leaf.BlockSize != 0 {
			if err := volume.patch(volume.size, nil, 0, classify.SmallData); err != nil {
				return err
			}
		}

		volume.size = size
	}

	return nil
}

// emptyVolume returns a volume that does not continue from the base, although the base may have one
// with its ID.
func (o *overlay) emptyVolume(id ident.VolumeID, size int64) *overlayVolume {
	v := &overlayVolume{o: o, size: size, regions: map[uint64]int64{}}
	if o.base != nil && o.base.Find(id) != nil {
		v.zero.AddRange(0, store.BlockCount(o.base.Find(id).Size))
	}
	return v
}

// finish makes the changes of the current commit visible.
func (o *overlay) finish() {
	for _, volume := range o.next {
		// The place that the commit has written becomes the one that is read.
		volume.second.Xor(&volume.written)

		volume.stored.AndNot(&volume.zeroed)
		volume.stored.Or(&volume.written)
		volume.zero.Or(&volume.zeroed)
		volume.zero.AndNot(&volume.written)

		volume.written.Clear()
		volume.zeroed.Clear()
	}
	o.volumes = o.next
	o.next = nil
}

// target returns the decoder's view of the current commit.
func (o *overlay) target(commit *chain.Commit) codec.Target {
	old := func(id ident.VolumeID) codec.View {
		if v := o.volumes[id]; v != nil {
			return v
		}
		return nil
	}

	size := func(id ident.VolumeID) int64 {
		if v := o.next[id]; v != nil {
			return v.size
		}
		return 0
	}

	schemes := commit.Schemes()
	return codec.Target{
		Old:     old,
		Size:    size,
		Scheme:  func(id ident.VolumeID) leaf.Scheme { return schemes[id] },
		Volumes: commit.VolumeIDs(),
		Emit:    o.emit,
	}
}

// emit implements codec.Target.Emit and copyTarget.
func (o *overlay) emit(chunk codec.Chunk) error {
	volume := o.next[chunk.Volume]
	if volume == nil {
		return fmt.Errorf("%w: a chunk of volume %s, which the commit does not list", store.ErrMismatch, chunk.Volume)
	}
	if err := target.CheckRange(chunk.Off, chunk.Len, volume.size); err != nil || chunk.Unchanged {
		return err
	}
	if chunk.Zero {
		return volume.zeroRange(chunk.Off, chunk.Off+chunk.Len, chunk.Class)
	}

	// If the decoder supplies whole blocks, their old content need not be read.
	off := chunk.Off
	data := chunk.Data
	if chunk.Whole != nil {
		off -= off % leaf.BlockSize
		data = chunk.Whole[:min(int64(len(chunk.Whole)), volume.size-off)]
	}

	for len(data) > 0 {
		n := min(len(data), leaf.BlockSize-int(off%leaf.BlockSize))
		if err := volume.patch(off, data[:n], n, chunk.Class); err != nil {
			return err
		}
		off += int64(n)
		data = data[n:]
	}

	return nil
}

// referenceBucket implements copyTarget. An overlay needs the content of every block.
func (o *overlay) referenceBucket(_ *newVolume, _ uint64, theirs, _ []leaf.Leaf) ([]bool, error) {
	return make([]bool, len(theirs)), nil
}

// putLost implements copyTarget. A point with lost blocks stays a gap, so that a better copy can
// fill it later.
func (o *overlay) putLost(v *newVolume, i uint64, _ storepack.BlockHead) error {
	return fmt.Errorf("block %d of volume %s: %w", i, v.id, store.ErrNoGoodCopy)
}

// zeroRange zeroes the bytes from off up to end.
func (v *overlayVolume) zeroRange(off, end int64, class classify.Class) error {
	for off < end {
		// Part of a block is written like data. Whole blocks need only the bitmaps, so that a large
		// discard is cheap.
		length := min(end-off, leaf.BlockSize-off%leaf.BlockSize)
		if length < leaf.BlockSize {
			if err := v.patch(off, nil, int(length), class); err != nil {
				return err
			}
		} else {
			length = (end - off) / leaf.BlockSize * leaf.BlockSize
			first := uint64(off / leaf.BlockSize)
			last := uint64((off + length) / leaf.BlockSize)
			v.zeroed.AddRange(first, last)
			v.written.RemoveRange(first, last)
		}

		off += length
	}

	return nil
}

// patch writes length bytes at off, within one block. They are data, or zeroes if data is nil.
func (v *overlayVolume) patch(off int64, data []byte, length int, class classify.Class) error {
	number := uint64(off / leaf.BlockSize)
	within := int(off % leaf.BlockSize)
	block := v.o.patched[:]

	// The rest of the block may have been changed by an earlier chunk of the same commit.
	if length < leaf.BlockSize {
		if err := v.readLatest(number, block); err != nil {
			return err
		}
	}

	clear(block[within : within+length])
	copy(block[within:], data)

	// The decoder may still read the old content, so the block goes to its other place.
	if err := v.o.scratch.write(v.place(number, !v.second.Contains(number)), block); err != nil {
		return err
	}

	v.written.Add(number)
	v.zeroed.Remove(number)

	class = min(class, classify.LargeData)
	if !v.classes[class].Contains(number) {
		v.classes[v.classOf(number)].Remove(number)
		v.classes[class].Add(number)
	}

	return nil
}

// classOf returns the class of the last change to a stored block.
func (v *overlayVolume) classOf(i uint64) classify.Class {
	for class := range v.classes {
		if v.classes[class].Contains(i) {
			return classify.Class(class)
		}
	}
	return classify.LargeData
}

// place returns the first or the second place of block i in the scratch file.
func (v *overlayVolume) place(i uint64, second bool) int64 {
	first, known := v.regions[i/regionBlocks]
	if !known {
		first = v.o.places
		v.o.places += 2 * regionBlocks
		v.regions[i/regionBlocks] = first
	}
	if second {
		first += regionBlocks
	}
	return first + int64(i%regionBlocks)
}

// readLatest reads block i with the changes of the current commit.
func (v *overlayVolume) readLatest(i uint64, block []byte) error {
	switch {
	case v.written.Contains(i):
		return v.o.scratch.read(v.place(i, !v.second.Contains(i)), block)
	case v.zeroed.Contains(i):
		clear(block)
		return nil
	}
	return v.ReadAt(block, int64(i)*leaf.BlockSize)
}

// changed reports whether the finished commits have written or zeroed block i.
func (v *overlayVolume) changed(i uint64) bool { return v.stored.Contains(i) || v.zero.Contains(i) }

// ReadAt implements codec.View. It does not see the changes of the current commit.
func (v *overlayVolume) ReadAt(buf []byte, off int64) error {
	for len(buf) > 0 {
		number := uint64(off / leaf.BlockSize)
		within := int(off % leaf.BlockSize)
		length := min(len(buf), leaf.BlockSize-within)
		switch {
		case v.stored.Contains(number):
			if err := v.o.scratch.read(v.place(number, v.second.Contains(number)), v.o.block[:]); err != nil {
				return err
			}
			copy(buf[:length], v.o.block[within:])
		case v.base == nil || v.zero.Contains(number):
			clear(buf[:length])
		default:
			// Unchanged neighbours are read in one call, because they usually share a frame.
			for next := number + 1; length < len(buf) && !v.changed(next); next++ {
				length = min(len(buf), length+leaf.BlockSize)
			}
			if err := v.base.ReadAt(buf[:length], off); err != nil {
				return err
			}
		}

		buf = buf[length:]
		off += int64(length)
	}

	return nil
}
