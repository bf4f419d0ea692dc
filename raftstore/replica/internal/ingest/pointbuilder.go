package ingest

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica/internal/cloud"
	"github.com/weirstor/weir/raftstore/replica/internal/group"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/target"
)

// blockPool holds buffers for changed blocks.
var blockPool = sync.Pool{New: func() any { return new([leaf.BlockSize]byte) }}

// pointBuilder merges the chunks of one point into whole blocks. Whenever it holds
// Options.BuilderBytes, it writes the blocks to the store and the index and continues empty. They
// are invisible to readers until commit. It is not safe for concurrent use.
type pointBuilder struct {
	s      *store.Store
	opt    *Options
	e      group.Entry
	point  ident.Point
	base   *store.Point // nil if the point builds on an empty group
	newest *store.Point // the group's newest point before this one; nil if there is none
	intake *index.PointWriter
	reader *index.Reader

	volumes map[ident.VolumeID]*newVolume
	order   []*newVolume  // sorted by volume number
	bytes   int64         // memory taken by changed blocks
	decoded []decodedLeaf // of the blocks with content that the decoder is about to emit, in order

	locator    *cloud.Locator // finds blocks that are already in the bucket; may be nil
	lost       lostBlocks
	lane       group.Lane
	changes    int64       // total size of the chunks so far
	announced  int64       // the part of changes that was known when the lane was chosen
	pool       *workerPool // nil in the small lane
	fast       bool        // frames get light compression
	outOfSpace bool        // the previous attempt failed because the disk was full
	linked     bool        // a bulk pack was linked into the store
	encrypter  *keys.Encrypter
	batches    []*batch // not stored yet; the last one is being filled
	appended   []storepack.Batch
}

// newVolume is one volume of the point.
type newVolume struct {
	id      ident.VolumeID
	number  uint32
	size    int64
	oldSize int64      // size at the base point; 0 if that lacks the volume
	state   leaf.State // state hash of the content written so far
	want    leaf.State
	scheme  leaf.Scheme
	blocks  map[uint64]*newBlock
	touched touchedRanges // ranges that the point changes, for error messages
	old     *store.View   // content at the base point; nil if that lacks the volume

	restored roaring64.Bitmap // the slots that a branch has taken from the base point
	poison   poisonChange
}

// newBlock is the content of one block at the new point.
type newBlock struct {
	data   *[leaf.BlockSize]byte // nil for a zero block
	class  classify.Class
	leaf   leaf.Leaf    // of data, if the decoder has computed it; otherwise 0
	remote *index.Block // if not nil, the block's location in the bucket or in a missing pack; data is then nil
}

// decodedLeaf is the new leaf of a block, as the decoder has verified it.
type decodedLeaf struct {
	block uint64
	leaf  leaf.Leaf
}

// newPointBuilder starts to ingest a point on top of base. newest is the group's newest point.
func (in *ingester) newPointBuilder(
	l group.Lane, e group.Entry, p ident.Point, base, newest *store.Point,
) (*pointBuilder, error) {
	pb := &pointBuilder{
		s:       in.s,
		opt:     in.opt,
		lane:    l,
		e:       e,
		point:   p,
		base:    base,
		newest:  newest,
		volumes: map[ident.VolumeID]*newVolume{},
	}

	if l == group.Large {
		pb.pool = in.pool
	}

	var err error
	if pb.encrypter, err = in.s.Opt.Keys.Encrypter(in.s.Ctx, p.Group); err != nil {
		return nil, err
	}
	if pb.intake, err = in.s.Index.Begin(p.Group, e.Number); err != nil {
		return nil, err
	}
	if err := in.s.AddLeafKey(e.Commit.Key()); err != nil {
		return nil, errors.Join(err, pb.abort())
	}

	if err = pb.addVolumes(newest); err == nil {
		err = pb.branch(newest)
	}
	if err == nil && pb.reader == nil {
		pb.reader, err = in.s.Index.NewReader()
	}
	if err == nil {
		err = pb.growTails()
	}
	if err != nil {
		return nil, errors.Join(err, pb.abort())
	}
	return pb, nil
}

// addVolumes sets up the volumes of the commit. A volume that exists at the base point continues
// from there, and any other starts empty. A volume that exists at the base point but not at the
// newest point gets a new number, because the history of its old number has ended.
func (pb *pointBuilder) addVolumes(newest *store.Point) error {
	for i := range pb.e.Commit.Volumes {
		c := &pb.e.Commit.Volumes[i]
		v := &newVolume{id: c.Volume, size: c.Size, want: c.State, scheme: c.Scheme, blocks: map[uint64]*newBlock{}}
		if pb.base != nil {
			if old := pb.base.Find(c.Volume); old != nil {
				v.number, v.oldSize, v.state = old.Number, old.Size, pb.base.State(c.Volume).State
				v.old = pb.s.View(pb.base, c.Volume)
			}
		}

		if v.size < v.oldSize {
			return fmt.Errorf("%w: point %v: volume %s has shrunk from %d to %d bytes", store.ErrMismatch, pb.point, v.id,
				v.oldSize, v.size)
		}

		if v.old == nil || newest.Find(v.id) == nil || newest.Find(v.id).Number != v.number {
			n, err := pb.s.Index.Volumes.NewNumber()
			if err != nil {
				return err
			}
			v.number = n
		}

		pb.volumes[v.id] = v
		pb.order = append(pb.order, v)
	}

	slices.SortFunc(pb.order, func(v, w *newVolume) int { return int(v.number) - int(w.number) })
	return nil
}

// growTails marks the short last block of a grown volume as changed, because its leaf now covers
// more bytes.
func (pb *pointBuilder) growTails() error {
	for _, v := range pb.order {
		if v.size == v.oldSize || v.oldSize%leaf.BlockSize == 0 {
			continue
		}
		b, err := pb.block(v, uint64(v.oldSize/leaf.BlockSize), false)
		if store.IsDamage(err) && pb.e.Commit.IsResync() { // the commit has the block, or else the state hash will differ
			b, err = pb.block(v, uint64(v.oldSize/leaf.BlockSize), true)
		}
		if err != nil {
			return err
		}
		b.class = classify.SmallData
	}

	return nil
}

// old implements codec.Target.Old. A deleted volume can still be the source of a copy.
func (pb *pointBuilder) old(id ident.VolumeID) codec.View {
	if pb.base == nil || pb.e.Commit.IsResync() {
		return nil
	}
	view := pb.s.View(pb.base, id)
	if view == nil {
		return nil
	}

	view = view.WithStandby(pb.point.Group, id).ForIngestion().ForManyCalls()
	return &baseView{pb: pb, view: view, scheme: pb.scheme(id)}
}

// scheme implements codec.Target.Scheme.
func (pb *pointBuilder) scheme(id ident.VolumeID) leaf.Scheme {
	if v := pb.volumes[id]; v != nil {
		return v.scheme
	}
	return leaf.Scheme{}
}

// noteLeaf implements codec.Target.Leaf.
func (pb *pointBuilder) noteLeaf(_ ident.VolumeID, block uint64, _, after leaf.Leaf) error {
	if after != 0 {
		pb.decoded = append(pb.decoded, decodedLeaf{block, after})
	}
	return nil
}

// takeLeaf returns the leaf that the decoder has reported for the block that it emits now, or 0.
func (pb *pointBuilder) takeLeaf(block uint64) leaf.Leaf {
	if len(pb.decoded) == 0 || pb.decoded[0].block != block {
		return 0
	}

	l := pb.decoded[0].leaf
	pb.decoded = pb.decoded[1:]
	return l
}

// size implements codec.Target.Size.
func (pb *pointBuilder) size(id ident.VolumeID) int64 {
	if v := pb.volumes[id]; v != nil {
		return v.size
	}
	return 0
}

// emit implements codec.Target.Emit.
func (pb *pointBuilder) emit(c codec.Chunk) error {
	v := pb.volumes[c.Volume]
	if v == nil {
		return fmt.Errorf("%w: point %v has a chunk of volume %s, which it does not list", store.ErrMismatch, pb.point, c.Volume)
	}
	if err := target.CheckRange(c.Off, c.Len, v.size); err != nil {
		return fmt.Errorf("point %v: chunk of volume %s: %w", pb.point, c.Volume, err)
	}
	if c.Unchanged {
		return nil
	}

	pb.changes += c.Len
	if pb.lane == group.Small && pb.changes-pb.announced > SmallChangeBytes {
		return errLarge
	}

	v.touched.add(c.Off, c.Len)
	if c.Zero {
		return pb.zero(v, c)
	}
	if int64(len(c.Data)) != c.Len {
		return fmt.Errorf("point %v: chunk of %d bytes has %d bytes of data", pb.point, c.Len, len(c.Data))
	}

	off, data := c.Off, c.Data
	if c.Whole != nil && !pb.e.Commit.IsResync() { // the decoder has the old content already, except for a resync
		off -= off % leaf.BlockSize
		data = c.Whole[:min(int64(len(c.Whole)), v.size-off)]
	}

	for len(data) > 0 {
		at := int(off % leaf.BlockSize)
		n := min(len(data), leaf.BlockSize-at)
		b, err := pb.block(v, uint64(off/leaf.BlockSize), at == 0 && (n == leaf.BlockSize || off+int64(n) == v.size))
		if err != nil {
			return err
		}
		pb.fill(b, n == leaf.BlockSize)
		copy(b.data[at:], data[:n])
		b.class = max(b.class, c.Class)
		b.leaf = pb.takeLeaf(uint64(off / leaf.BlockSize))
		if n < leaf.BlockSize { // the decoder may have seen other bytes around the chunk
			b.leaf = 0
		}
		off, data = off+int64(n), data[n:]
	}

	return pb.flushIfFull()
}

// flushIfFull writes the blocks out if they have reached the memory limit.
func (pb *pointBuilder) flushIfFull() error {
	if pb.bytes < pb.opt.BuilderBytes {
		return nil
	}
	if err := pb.write(); err != nil {
		return err
	}
	return pb.flush()
}

// fill allocates the buffer of a zero block. If whole is set, the caller overwrites all of it, so
// it is not cleared.
func (pb *pointBuilder) fill(b *newBlock, whole bool) {
	if b.data == nil {
		b.data = blockPool.Get().(*[leaf.BlockSize]byte)
		if !whole {
			clear(b.data[:])
		}
		pb.bytes += leaf.BlockSize
	}
}

// block returns a block of the pointBuilder, loading its current content if necessary. With fresh,
// the old content is not loaded.
func (pb *pointBuilder) block(v *newVolume, i uint64, fresh bool) (*newBlock, error) {
	b := v.blocks[i]
	if b != nil {
		return b, nil
	}

	b = &newBlock{}
	if !fresh {
		var s index.Slot
		if _, err := pb.reader.Lookup(v.number, i/index.SlotBlocks, pb.e.Number, &s); err != nil {
			return nil, err
		}
		if k := int(i % index.SlotBlocks); !s[k].IsZero() {
			pb.fill(b, true)
			if err := pb.s.ReadSlot(&s, b.data[:], k*leaf.BlockSize, int64(i)*leaf.BlockSize); err != nil {
				return nil, err
			}
		}
	}

	v.blocks[i] = b
	pb.bytes += blockCost
	return b, nil
}

// blockCost is the memory overhead of one block, apart from its content.
const blockCost = 96

// zero zeroes a range. It skips blocks that are already zero, so discarding a large empty range is
// cheap.
func (pb *pointBuilder) zero(v *newVolume, c codec.Chunk) error {
	end := c.Off + c.Len
	first := (c.Off + leaf.BlockSize - 1) / leaf.BlockSize // the first whole block
	last := end / leaf.BlockSize                           // the block after the last whole one
	if end == v.size {
		last = (end + leaf.BlockSize - 1) / leaf.BlockSize
	}
	if last <= first {
		return pb.zeroPart(v, c.Off, end, c.Class)
	}
	if err := pb.zeroPart(v, c.Off, first*leaf.BlockSize, c.Class); err != nil {
		return err
	}
	if err := pb.zeroPart(v, min(last*leaf.BlockSize, end), end, c.Class); err != nil {
		return err
	}
	return pb.zeroBlocks(v, uint64(first), uint64(last))
}

// zeroPart zeroes the bytes from off to end, which lie in one block or on both sides of one block
// boundary.
func (pb *pointBuilder) zeroPart(v *newVolume, off, end int64, class classify.Class) error {
	for off < end {
		at := off % leaf.BlockSize
		n := min(end-off, leaf.BlockSize-at)
		b, err := pb.block(v, uint64(off/leaf.BlockSize), false)
		if err != nil {
			return err
		}
		if b.data != nil {
			clear(b.data[at : at+n])
			b.leaf = 0
			b.class = max(b.class, class)
		}
		off += n
	}

	return nil
}

// zeroBlocks zeroes whole blocks, both in the pointBuilder and where the index has content.
func (pb *pointBuilder) zeroBlocks(v *newVolume, first, last uint64) error {
	if uint64(len(v.blocks)) < last-first {
		for i, b := range v.blocks {
			if i >= first && i < last {
				pb.clear(b)
			}
		}
	} else {
		for i := first; i < last; i++ {
			pb.clear(v.blocks[i])
		}
	}

	var s index.Slot
	slot, ok, err := pb.reader.Next(v.number, first/index.SlotBlocks, pb.e.Number, &s)
	for ; ok && err == nil && slot*index.SlotBlocks < last; slot, ok, err = pb.reader.Next(v.number, slot+1, pb.e.Number, &s) {
		for j := range s {
			i := slot*index.SlotBlocks + uint64(j)
			if i >= first && i < last && !s[j].IsZero() && v.blocks[i] == nil {
				v.blocks[i] = &newBlock{}
				pb.bytes += blockCost
			}
		}
		if err := pb.flushIfFull(); err != nil {
			return err
		}
	}

	if err != nil {
		return err
	}
	return pb.flushIfFull()
}

// clear turns b into a zero block. b may be nil.
func (pb *pointBuilder) clear(b *newBlock) {
	if b != nil && b.data != nil {
		blockPool.Put(b.data)
		*b = newBlock{}
		pb.bytes -= leaf.BlockSize
	}
}

// flush writes the pending entries to the index, and opens a new reader that sees them.
func (pb *pointBuilder) flush() error {
	if err := pb.intake.Flush(); err != nil {
		return err
	}
	if err := pb.reader.Close(); err != nil {
		return err
	}
	var err error
	pb.reader, err = pb.s.Index.NewReader()
	return err
}

// abort removes everything that was written for the point. Packs that contain nothing else are
// queued for deletion. If they stayed, the next start would find a complete point in them that the
// index does not know.
func (pb *pointBuilder) abort() error {
	for _, b := range pb.appended {
		pb.s.Index.Packs.PutDead(b.Pack())
	}

	pb.end()
	err := pb.intake.Abort()
	if pb.reader != nil {
		err = errors.Join(err, pb.reader.Close())
	}
	if err != nil {
		return fmt.Errorf("rolling back the ingestion of point %v: %w", pb.point, err)
	}
	return nil
}

// end releases the appended frames and the block buffers.
func (pb *pointBuilder) end() {
	for _, b := range pb.appended {
		b.Release()
	}

	pb.appended = nil

	for _, v := range pb.order {
		for b := range maps.Values(v.blocks) {
			if b.data != nil {
				blockPool.Put(b.data)
			}
		}
		v.blocks = nil
	}
}

// sameContent reports whether the stored block k contains data.
func (pb *pointBuilder) sameContent(k *index.Block, data []byte) (bool, error) {
	old, err := pb.s.BlockData(k)
	if err != nil {
		return false, err
	}
	return bytes.Equal(old[:len(data)], data), nil
}
