package replica

import (
	"context"
	"errors"
	"fmt"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/packs/storepack"
)

// bookFolder has the book of a group while that is taken in from a peer.
const bookFolder = "book."

// bucketBook finds blocks of a group in the bucket for points that are copied from a peer. It is used by the group's worker, from the
// first such point until nothing waits to be taken in.
type bucketBook struct {
	h      *bucketView
	book   *index.Book
	pinned map[uint32]bool // whether entries may refer to an object: asked once for each point
}

// bookOf returns the group's book, which it makes for a group of which this node has nothing yet; nil: there is none, and content
// is copied. The group's work is locked.
func (in *ingester) bookOf(ctx context.Context, g *group, newest *stored) (*bucketBook, error) {
	if g.book != nil || in.bucket == nil || newest != nil {
		return g.book, nil
	}
	objects := in.bucket.objectsOf(g.id)
	if len(objects) == 0 {
		return nil, nil
	}
	book, err := index.OpenBook(in.s.opt.FS, in.s.path(bookFolder+g.id.String()), in.s.opt.ReserveBytes, in.s.opt.Logger)
	if err != nil {
		return nil, err
	}
	for _, o := range objects {
		c, err := in.bucket.catalogue(ctx, o)
		if isDamage(err) {
			in.s.opt.Logger.Warn("replica: an object of the bucket is passed over", "object", o.ID, "err", err)
			continue
		}
		if err == nil {
			in.bucket.noteNonce(o.Pack, c.Nonce)
			err = book.Add(o.Pack, c)
		}
		if err != nil {
			return nil, errors.Join(fmt.Errorf("find out what the bucket has of the group: %w", err), book.Close())
		}
	}
	g.book = &bucketBook{h: in.bucket, book: book, pinned: map[uint32]bool{}}
	in.s.opt.Logger.Info("replica: a group is taken in from the bucket's catalogues", "group", g.id, "objects", len(objects))
	return g.book, nil
}

// objectsOf lists the objects of a group that entries may begin to refer to.
func (h *bucketView) objectsOf(id ident.GroupID) []BucketObject {
	h.mu.Lock()
	defer h.mu.Unlock()
	var out []BucketObject
	for _, o := range h.objects {
		if o.Group == id && !o.Condemned {
			out = append(out, o.BucketObject)
		}
	}
	return out
}

func (h *bucketView) noteNonce(no uint32, nonce storepack.Nonce) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if o := h.objects[no]; o != nil {
		o.nonce = nonce
	}
}

// find returns the blocks of a slot with the leaves in want that are in the bucket. Their objects are pinned until release.
func (b *bucketBook) find(v ident.VolumeID, slot uint64, want *[index.SlotBlocks]leaf.Leaf) (index.Slot, error) {
	return b.book.Find(v, slot, want, func(no uint32) bool {
		may, asked := b.pinned[no]
		if !asked {
			may = b.h.pin(no)
			b.pinned[no] = may
		}
		return may
	})
}

// release lets objects go: the entries of a point that refer to them are written, or never will be.
func (b *bucketBook) release() {
	if b == nil {
		return
	}
	for no, may := range b.pinned {
		if may {
			b.h.unpin(no)
		}
	}
	clear(b.pinned)
}

// leaveLostBook gives up a book that the disk had no room for. The group's work is locked.
func (g *group) leaveLostBook() {
	if g.book != nil && g.book.book.Lost() {
		g.closeBook()
	}
}

// closeBook ends the use of the group's book. The group's work is locked, or nobody works any more.
func (g *group) closeBook() {
	if g.book == nil {
		return
	}
	g.book.release()
	if err := g.book.book.Close(); err != nil {
		g.log.Warn("replica: the book of a group's objects is not removed", "group", g.id, "err", err)
	}
	g.book = nil
}

// removeBooks removes what a process that was killed has left.
func (s *stores) removeBooks() error {
	names, err := s.opt.FS.List(s.opt.Dir)
	for _, name := range names {
		if len(name) > len(bookFolder) && name[:len(bookFolder)] == bookFolder {
			err = errors.Join(err, s.opt.FS.RemoveAll(s.path(name)))
		}
	}
	return err
}

// refer takes the blocks of a run that the bucket has, so that they need not be read from the peer, and returns which it has.
func (a *assembly) refer(v *newVolume, first uint64, theirs, mine []leaf.Leaf) ([]bool, error) {
	found := make([]bool, len(theirs))
	if a.book == nil {
		return found, nil
	}
	for i := 0; i < len(theirs); {
		slot := (first + uint64(i)) / index.SlotBlocks
		n := min(len(theirs)-i, int((slot+1)*index.SlotBlocks-first-uint64(i)))
		var want [index.SlotBlocks]leaf.Leaf
		any := false
		for k := i; k < i+n; k++ {
			if theirs[k] != mine[k] {
				want[(first+uint64(k))%index.SlotBlocks], any = theirs[k], any || theirs[k] != 0
			}
		}
		if any {
			have, err := a.book.find(v.id, slot, &want)
			if err != nil {
				return nil, err
			}
			for k := i; k < i+n; k++ {
				if at := have[(first+uint64(k))%index.SlotBlocks]; !at.IsZero() {
					found[k] = true
					a.put(v, first+uint64(k), at)
				}
			}
		}
		i += n
	}
	return found, a.relieve()
}

// put makes a block of the assembly one that is in the bucket.
func (a *assembly) put(v *newVolume, i uint64, at index.Block) {
	if b := v.blocks[i]; b != nil {
		a.release(b)
	}
	v.blocks[i] = &newBlock{class: at.Class, there: &at}
	a.bytes += blockCost
}
