package cloud

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
)

// objectBlocksMax is the number of written and shared blocks at which an object is closed. It
// bounds the size of the catalogue.
const objectBlocksMax = 2 * storepack.ObjectFramesMax * storepack.FrameBlocksMax

// newObject is an object that has been built but not uploaded.
type newObject struct {
	storepack.Object
	content   []byte
	catalogue *storepack.Catalogue
	leaves    map[leaf.Leaf]bool // of the blocks in its frames
	key       keys.ID            // valid if encrypted is set
	encrypted bool
}

// objectBuilder collects the blocks of one object. It does not take the group's work lock, because
// it may wait for the bucket.
type objectBuilder struct {
	objects   *Objects
	s         *store.Store
	w         *store.Writer
	catalogue *storepack.Catalogue
	volumes   map[uint32]ident.VolumeID
	numbers   map[uint32][]uint32 // all numbers of a volume, by each of them
	newest    uint64
	pinned    []uint32 // objects that the new one may refer to; they stay pinned until it is indexed or abandoned
}

func (h *Objects) newBuilder(id ident.GroupID) *objectBuilder {
	b := &objectBuilder{
		objects:   h,
		s:         h.s,
		w:         h.s.NewWriter(),
		catalogue: &storepack.Catalogue{Group: id},
		numbers:   map[uint32][]uint32{},
	}
	rand.Read(b.catalogue.Nonce[:])
	return b
}

func (h *Objects) unpinAll(objects []uint32) {
	for _, no := range objects {
		h.unpin(no)
	}
}

// build builds an object from the live blocks of as many frames as fit, and returns the number of
// frames consumed. The object is nil if none of their blocks is live.
func (b *objectBuilder) build(ctx context.Context, frames []store.Frame) (o *newObject, n int, err error) {
	volumes, numbers, err := b.s.VolumesOf(b.catalogue.Group)
	if err != nil {
		return nil, 0, err
	}

	b.volumes = volumes
	for number, id := range volumes {
		b.numbers[number] = numbers[id]
	}

	encrypter, err := b.s.Opt.Keys.Encrypter(ctx, b.catalogue.Group)
	if err != nil {
		return nil, 0, err
	}

	// A first upload has to keep up with ingestion. Blocks that have outlived an object are cold.
	b.w.Builder = storepack.Builder{
		Encrypter: encrypter,
		Bound:     &b.catalogue.Nonce,
		Cold:      storepack.IsShared(frames[0].Ref.Pack),
	}

	m, err := b.s.Index.NewRelocator()
	if err != nil {
		return nil, 0, err
	}

	for ; n < len(frames) && !b.w.Builder.Full() && len(b.w.Placed) < objectBlocksMax && err == nil; n++ {
		if n%storepack.ObjectFramesMax == 0 {
			err = b.findCopies(ctx, frames[n:min(n+storepack.ObjectFramesMax, len(frames))])
		}
		if err == nil {
			err = b.add(m, &frames[n])
		}
	}

	if err = errors.Join(err, m.Close()); err != nil || b.w.Builder.Empty() && len(b.w.Placed) == 0 {
		return nil, n, err
	}

	o, err = b.finish()
	return o, n, err
}

// hints returns the hints to the objects that a group may refer to.
func (h *Objects) hints(id ident.GroupID) index.Hints {
	return h.s.Index.Hints("bucket/" + h.s.DomainOf(id))
}

// deduplicates reports whether a new object may refer to the blocks of others.
func (h *Objects) deduplicates() bool { return h.s.Opt.Domain != nil && h.bucket.AllowsReferences() }

// findCopies searches the objects of the group's deduplication domain for the blocks of frames.
func (b *objectBuilder) findCopies(ctx context.Context, frames []store.Frame) error {
	h := b.objects
	if !h.deduplicates() {
		return nil
	}

	b.w.Copies = store.NewCopies(frames)

	similar, err := b.s.SimilarPacks(h.hints(b.catalogue.Group), b.w.Copies)
	for _, no := range similar {
		o, ok := h.pinLive(b.catalogue.Group, no)
		if !ok {
			continue
		}

		b.pinned = append(b.pinned, no)
		c, err := h.catalogue(ctx, o)
		if errors.Is(err, storepack.ErrUnreachable) {
			return err
		}
		if err != nil {
			continue // the blocks are uploaded again
		}

		for _, f := range c.Frames {
			b.w.Copies.Offer(storepack.Ref{Pack: no, At: f.At, Len: f.Len}, f.Blocks)
		}
	}

	return err
}

// add adds the live blocks of a frame.
func (b *objectBuilder) add(m *index.Relocator, f *store.Frame) error {
	if no := f.Ref.Pack; !storepack.IsShared(no) {
		if !b.s.PackStore.Pin(no) {
			return nil // its blocks have died or moved
		}
		defer b.s.PackStore.Unpin(no)
	}

	for _, part := range f.AppendParts(nil) {
		blocks, err := store.LiveBlocks(m, b.numbers, part)
		if err != nil {
			return err
		}

		blocks = slices.DeleteFunc(blocks, func(k store.Block) bool { return k.OnlyBase }) // the bucket gets whole blocks
		for i := range blocks {
			blocks[i].Volume = b.position(b.volumes[f.Head.Volume])
			b.newest = max(b.newest, f.Head.Point)
		}

		if err := b.w.Add(blocks); err != nil {
			return err
		}
	}

	return nil
}

// position returns the number by which the object identifies a volume.
func (b *objectBuilder) position(id ident.VolumeID) uint32 {
	i := slices.Index(b.catalogue.Volumes, id)
	if i < 0 {
		i = len(b.catalogue.Volumes)
		b.catalogue.Volumes = append(b.catalogue.Volumes, id)
	}
	return uint32(i)
}

// finish encodes the object, and decodes it again before anything depends on it.
func (b *objectBuilder) finish() (*newObject, error) {
	b.w.Resolve(b.w.Builder.ObjectFrames())
	b.catalogue.References = b.w.References()
	content, at, err := b.w.Builder.Object(b.catalogue)
	if err != nil {
		return nil, err
	}
	if err := storepack.CheckObject(content, at, b.s.Opt.Keys, b.s.Opt.LeafKeys); err != nil {
		return nil, fmt.Errorf("an object failed verification before its upload to the bucket: %w", err)
	}

	o := &newObject{
		Object:    storepack.Object{Size: uint32(len(content)), Catalogue: at, Newest: b.newest},
		content:   content,
		catalogue: b.catalogue,
		leaves:    map[leaf.Leaf]bool{},
	}

	for _, f := range b.catalogue.Frames {
		for _, block := range f.Blocks {
			o.leaves[block.Leaf] = true
		}
	}

	if e := b.w.Builder.Encrypter; e != nil {
		o.key, o.encrypted = e.Key(), true
	}
	return o, nil
}
