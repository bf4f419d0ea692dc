package ingest

import (
	"fmt"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/packs/storepack"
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
func newOverlay(s *store.Store, base *store.Point) (*overlay, error) {
	scratch, err := newScratchFile(s)
	if err != nil {
		return nil, err
	}

	o := &overlay{scratch: scratch, base: base, volumes: map[ident.VolumeID]*overlayVolume{}}
	if base == nil {
		return o, nil
	}

	for i := range base.Volumes {
		v := &base.Volumes[i]
		view := s.View(v, base.Number).WithStandby(base.Group, v.ID).ForIngestion().ForManyCalls()
		o.volumes[v.ID] = &overlayVolume{o: o, base: view, size: v.Size, regions: map[uint64]int64{}}
	}

	return o, nil
}

func (o *overlay) close() error { return o.scratch.file.Close() }

// begin starts a commit.
func (o *overlay) begin(c *chain.Commit) error {
	o.next = make(map[ident.VolumeID]*overlayVolume, len(c.Volumes))

	for i := range c.Volumes {
		id, size := c.Volumes[i].Volume, c.Volumes[i].Size
		v := o.volumes[id]
		if v == nil || size < v.size {
			v = o.emptyVolume(id, size)
		}

		o.next[id] = v
		if size > v.size && v.size%leaf.BlockSize != 0 { // the leaf of the short last block now covers more bytes
			if err := v.patch(v.size, nil, 0, classify.SmallData); err != nil {
				return err
			}
		}

		v.size = size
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
	for _, v := range o.next {
		v.second.Xor(&v.written)
		v.stored.AndNot(&v.zeroed)
		v.stored.Or(&v.written)
		v.zero.Or(&v.zeroed)
		v.zero.AndNot(&v.written)
		v.written.Clear()
		v.zeroed.Clear()
	}
	o.volumes, o.next = o.next, nil
}

// target returns the decoder's view of the current commit.
func (o *overlay) target(c *chain.Commit) codec.Target {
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

	return codec.Target{Old: old, Size: size, Volumes: c.VolumeIDs(), Emit: o.emit}
}

// emit implements codec.Target.Emit and copyTarget.
func (o *overlay) emit(c codec.Chunk) error {
	v := o.next[c.Volume]
	if v == nil {
		return fmt.Errorf("%w: a chunk of volume %s, which the commit does not list", store.ErrMismatch, c.Volume)
	}
	if err := target.CheckRange(c.Off, c.Len, v.size); err != nil || c.Unchanged {
		return err
	}
	if c.Zero {
		return v.zeroRange(c.Off, c.Off+c.Len, c.Class)
	}

	off, data := c.Off, c.Data
	if c.Whole != nil {
		off -= off % leaf.BlockSize
		data = c.Whole[:min(int64(len(c.Whole)), v.size-off)]
	}

	for len(data) > 0 {
		n := min(len(data), leaf.BlockSize-int(off%leaf.BlockSize))
		if err := v.patch(off, data[:n], n, c.Class); err != nil {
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
		n := min(end-off, leaf.BlockSize-off%leaf.BlockSize)
		if n < leaf.BlockSize {
			if err := v.patch(off, nil, int(n), class); err != nil {
				return err
			}
		} else {
			n = (end - off) / leaf.BlockSize * leaf.BlockSize
			first, last := uint64(off/leaf.BlockSize), uint64((off+n)/leaf.BlockSize)
			v.zeroed.AddRange(first, last)
			v.written.RemoveRange(first, last)
		}

		off += n
	}

	return nil
}

// patch writes n bytes at off, within one block. They are data, or zeroes if data is nil.
func (v *overlayVolume) patch(off int64, data []byte, n int, class classify.Class) error {
	i, at := uint64(off/leaf.BlockSize), int(off%leaf.BlockSize)
	block := v.o.patched[:]
	if n < leaf.BlockSize {
		if err := v.readLatest(i, block); err != nil {
			return err
		}
	}

	clear(block[at : at+n])
	copy(block[at:], data)
	if err := v.o.scratch.write(v.place(i, !v.second.Contains(i)), block); err != nil {
		return err
	}

	v.written.Add(i)
	v.zeroed.Remove(i)
	if class = min(class, classify.LargeData); !v.classes[class].Contains(i) {
		v.classes[v.classOf(i)].Remove(i)
		v.classes[class].Add(i)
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
func (v *overlayVolume) ReadAt(p []byte, off int64) error {
	for len(p) > 0 {
		i, at := uint64(off/leaf.BlockSize), int(off%leaf.BlockSize)
		n := min(len(p), leaf.BlockSize-at)
		switch {
		case v.stored.Contains(i):
			if err := v.o.scratch.read(v.place(i, v.second.Contains(i)), v.o.block[:]); err != nil {
				return err
			}
			copy(p[:n], v.o.block[at:])
		case v.base == nil || v.zero.Contains(i):
			clear(p[:n])
		default:
			for next := i + 1; n < len(p) && !v.changed(next); next++ { // neighbours usually share a frame
				n = min(len(p), n+leaf.BlockSize)
			}
			if err := v.base.ReadAt(p[:n], off); err != nil {
				return err
			}
		}

		p = p[n:]
		off += int64(n)
	}

	return nil
}
