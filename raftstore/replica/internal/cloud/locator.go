package cloud

import (
	"context"
	"errors"
	"fmt"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
)

// Locator finds a group's blocks in the bucket, so that a point that is copied from a peer can
// refer to them instead of transferring them. The group's worker keeps it from the first such point
// until the queue is empty. It is not safe for concurrent use.
type Locator struct {
	objects *Objects
	group   ident.GroupID
	book    *index.CatalogueIndex
	read    map[uint32]bool // the objects whose catalogues were read; references to others are ignored
	pinned  map[uint32]bool // whether Pin succeeded, by object; each object is tried once for each point
}

// OpenLocator reads the catalogues of the group's objects into a temporary database. It returns nil
// if the bucket has no such object.
func (h *Objects) OpenLocator(ctx context.Context, id ident.GroupID) (*Locator, error) {
	objects := h.objectsOf(id)
	if len(objects) == 0 {
		return nil, nil
	}

	book, err := index.OpenCatalogueIndex(h.s.Opt.FS, h.s.Path(store.LocatorPrefix+id.String()), h.s.Opt.ReserveBytes, h.s.Opt.Logger)
	if err != nil {
		return nil, err
	}

	read := map[uint32]bool{}
	for _, o := range objects {
		c, err := h.catalogue(ctx, o)
		if store.IsDamage(err) {
			h.s.Opt.Logger.Warn("replica: skipping a damaged object in the bucket", "object", o.ID, "err", err)
			continue
		}

		if err == nil && len(c.References) > 0 {
			err = h.s.Index.AllowReferences()
		}

		if err == nil {
			read[o.Pack] = true
			h.noteNonce(o.Pack, c.Nonce)
			err = book.Add(o.Pack, c)
		}

		if err != nil {
			return nil, errors.Join(fmt.Errorf("indexing the group's objects in the bucket: %w", err), book.Close())
		}
	}

	h.s.Opt.Logger.Info("replica: a group is ingested from the bucket's catalogues", "group", id, "objects", len(objects))
	return &Locator{objects: h, group: id, book: book, read: read, pinned: map[uint32]bool{}}, nil
}

// objectsOf lists the group's objects that are not condemned.
func (h *Objects) objectsOf(id ident.GroupID) []BucketObject {
	h.mu.Lock()
	defer h.mu.Unlock()
	var out []BucketObject
	for _, o := range h.byNumber {
		if o.Group == id && !o.Condemned {
			out = append(out, o.BucketObject)
		}
	}
	return out
}

func (h *Objects) noteNonce(no uint32, nonce storepack.Nonce) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if o := h.byNumber[no]; o != nil {
		o.nonce = nonce
	}
}

// Find returns the locations in the bucket of a slot's blocks that have the leaves in want. Their
// objects stay pinned until Release. The blocks are for the point with the given number. In a
// locked group, content of later points is not used, because its leaf may be forged.
func (b *Locator) Find(v ident.VolumeID, slot, number uint64, want *[index.SlotBlocks]leaf.Leaf) (index.Slot, error) {
	return b.book.Find(v, slot, want, func(no uint32, point uint64) bool {
		if point > number && b.objects.s.Locked(b.group) {
			return false
		}
		may, asked := b.pinned[no]
		if !asked {
			may = b.read[no] && b.objects.Pin(no)
			b.pinned[no] = may
		}
		return may
	})
}

// Release unpins the objects. Call it after the point's entries are written or abandoned. A nil
// Locator is allowed.
func (b *Locator) Release() {
	if b == nil {
		return
	}
	for no, may := range b.pinned {
		if may {
			b.objects.unpin(no)
		}
	}
	clear(b.pinned)
}

// Lost reports whether the database was given up because the disk was full.
func (b *Locator) Lost() bool { return b.book.Lost() }

// Close unpins the objects and removes the database.
func (b *Locator) Close() {
	b.Release()
	if err := b.book.Close(); err != nil {
		b.objects.s.Opt.Logger.Warn("replica: cannot remove the temporary index of a group's bucket objects", "group", b.group, "err", err)
	}
}
