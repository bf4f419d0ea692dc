package cloud

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
)

// RewriteSparse copies the live blocks of mostly dead objects, and of the objects of deleted
// groups, into new objects.
func (u *Uploader) RewriteSparse(ctx context.Context) error {
	h := u.objects
	var bad error
	for _, o := range h.mostlyDead(u.tried) {
		if h.bucket.Rank(o.Group) != 0 {
			continue
		}
		if !h.Pin(o.Pack) {
			continue
		}

		frames, err := u.framesOf(ctx, o)
		if err == nil {
			err = u.uploadFrames(ctx, o.Group, frames)
		}

		h.unpin(o.Pack)
		if err != nil {
			err = fmt.Errorf("empty object %d of the bucket: %w", o.Pack&^storepack.Shared, err)
		}
		if err != nil && !store.IsDamage(err) {
			return err
		}

		bad = cmp.Or(bad, err)
		u.tried[o.Pack] = h.s.Index.Packs.Usage(o.Pack).Live
		if u.tried[o.Pack] > 0 && h.s.Index.HasReferences() {
			u.queueSearch(reference{o.Group, o.Pack})
		}
	}

	u.queueForeign()
	rewriteErr := u.rewriteReferenced(ctx)
	return errors.Join(bad, rewriteErr)
}

// reference names an object to which entries of a group may refer.
type reference struct {
	group  ident.GroupID
	object uint32
}

func (u *Uploader) queueSearch(r reference) {
	if u.referenced[r.group] == nil {
		u.referenced[r.group] = map[uint32]bool{}
	}
	u.referenced[r.group][r.object] = true
}

// queueForeign queues the searches that move each group's blocks out of the objects of other groups
// that are mostly dead or condemned. An object does not name the groups that refer to it, but their
// manifests name the object.
func (u *Uploader) queueForeign() {
	h := u.objects
	victims, tried := h.sparseOrCondemned(), map[reference]int64{}
	for _, id := range h.groupsWithManifest() {
		for _, no := range h.foreign(id, roaring64.And(victims, h.manifestObjects(id))) {
			r, live := reference{id, no}, h.s.Index.Packs.Usage(no).Live
			if live == 0 || h.bucket.Rank(id) != 0 {
				continue
			}
			if tried[r] = live; u.triedForeign[r] != live {
				u.queueSearch(r)
			}
		}
	}

	u.triedForeign = tried
}

func (h *Objects) sparseOrCondemned() *roaring64.Bitmap {
	h.mu.Lock()
	objects := h.condemned.Clone()
	h.mu.Unlock()
	for no := range h.s.Index.Packs.Sparse() {
		objects.Add(uint64(no))
	}
	return objects
}

// Limits of the search for references to mostly dead objects.
const (
	searchPause = 100     // the pause after a search, as a multiple of the time that it took
	searchLimit = 1 << 15 // references that one search returns
)

// rewriteReferenced empties the queued objects of the blocks that their own catalogues do not name.
// Finding those blocks needs a pass over the group's entries, so it handles all such objects of a
// group together. Objects that are queued during a pass wait for the next one.
func (u *Uploader) rewriteReferenced(ctx context.Context) error {
	for id, objects := range u.referenced {
		if u.passes[id] == nil {
			u.passes[id] = &store.Search{Packs: objects, Group: id, Limit: u.SearchLimit}
			delete(u.referenced, id)
		}
	}

	for id, pass := range u.passes {
		if time.Now().Before(u.nextSearch) {
			break
		}
		if err := u.continuePass(ctx, pass); err != nil {
			return fmt.Errorf("empty objects of group %s in the bucket: %w", id, err)
		}
	}

	return nil
}

// continuePass uploads the blocks that the next search of a pass finds. That search is repeated
// after any error except damage.
func (u *Uploader) continuePass(ctx context.Context, pass *store.Search) error {
	began := time.Now()
	found, next, err := u.objects.s.SearchEntries(ctx, *pass)
	u.nextSearch = began.Add(searchPause * time.Since(began))
	if err != nil && !store.IsDamage(err) {
		return err
	}

	frames := make([]store.Frame, len(found))
	for i := range found {
		frames[i] = store.Frame(found[i])
	}

	uploadErr := u.uploadFrames(ctx, pass.Group, frames)
	if uploadErr != nil && !store.IsDamage(uploadErr) {
		return uploadErr
	}

	pass.From = next
	if next == (store.Cursor{}) {
		delete(u.passes, pass.Group)
	}

	return cmp.Or(err, uploadErr)
}

// framesOf lists the frames of an object, translated to the volume numbers of this node's index.
func (u *Uploader) framesOf(ctx context.Context, o BucketObject) ([]store.Frame, error) {
	c, err := u.objects.catalogue(ctx, o)
	if err != nil {
		return nil, err
	}

	_, numbers, err := u.objects.s.VolumesOf(o.Group)
	if err != nil {
		return nil, err
	}

	var out []store.Frame
	for _, r := range c.Contents(o.Pack) {
		if same := numbers[c.Volumes[r.Head.Volume]]; len(same) > 0 && r.Ref.Pack == o.Pack {
			r.Head.Volume = same[0]
			out = append(out, store.Frame(r))
		}
	}

	return out, nil
}
