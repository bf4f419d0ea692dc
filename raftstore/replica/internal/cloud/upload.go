package cloud

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/bucket"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica/internal/group"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/target/backoff"
)

// Timing of the Uploader.
const (
	uploadPollMax = 5 * time.Second // longest pause between two rounds
	indexWait     = time.Minute     // time allowed for this node to index an object that it has uploaded
	rankPatience  = 2               // upload delays that a replica waits for each replica ranked before it
)

// Uploader copies live blocks from local store packs into objects in the bucket, and makes the cluster agree on the objects. Each
// object holds blocks of one group. The local copies stay until the object is indexed. A crash before the agreement leaves an
// orphaned object, which the cluster deletes later. An Uploader is not safe for concurrent use.
type Uploader struct {
	objects  *Objects
	groups   *group.Table
	deleter  PackDeleter
	seen     map[uint32]time.Time              // when each pack was first seen
	groupsIn map[uint32]map[ident.GroupID]bool // the groups that have blocks in each closed pack
	tried    map[uint32]int64                  // live block counts of objects that a rewrite could not empty

	referenced map[ident.GroupID]map[uint32]bool // rewritten objects to which references of other objects may point
	nextSearch time.Time                         // see rewriteReferenced
}

// NewUploader returns an Uploader for the groups in the table.
func NewUploader(h *Objects, groups *group.Table, deleter PackDeleter) *Uploader {
	return &Uploader{objects: h, groups: groups, deleter: deleter, referenced: map[ident.GroupID]map[uint32]bool{},
		seen: map[uint32]time.Time{}, groupsIn: map[uint32]map[ident.GroupID]bool{}, tried: map[uint32]int64{}}
}

// Run uploads blocks and writes manifests until the store is closed.
func (u *Uploader) Run() {
	s := u.objects.s
	s.LowerPriority()
	t := NewManifestWriter(u.objects, u.groups, u.deleter)
	for backoff.Sleep(s.Ctx, min(u.objects.uploadAfter/2, uploadPollMax)) == nil {
		err := errors.Join(u.Round(s.Ctx, time.Now()), u.RewriteSparse(s.Ctx))
		manifestErr := t.round(s.Ctx, time.Now())
		if s.Ctx.Err() != nil {
			return
		}
		u.objects.setError("storing packs in the bucket", err)
		u.objects.setError("uploading the lists of recovery points", manifestErr)
	}
}

// Round closes the packs that have waited long enough, and uploads the blocks that are due.
func (u *Uploader) Round(ctx context.Context, now time.Time) error {
	s := u.objects.s
	if err := u.objects.syncKeys(ctx); err != nil {
		return err
	}
	there := s.PackStore.Packs()
	var errs []error
	for no := range there {
		if _, known := u.seen[no]; !known {
			u.seen[no] = now
		}
		if !s.PackStore.Closed(no) && now.Sub(u.seen[no]) >= u.objects.uploadAfter {
			errs = append(errs, s.PackStore.FinishPack())
		}
		if s.PackStore.Closed(no) && s.Index.Packs.Usage(no).Live == 0 {
			s.Index.Packs.PutDead(no) // its blocks may have died while it was still open
		}
	}
	errs = append(errs, u.deleter.DeleteDead())
	for no := range u.seen {
		if _, ok := there[no]; !ok {
			delete(u.seen, no)
			delete(u.groupsIn, no)
		}
	}
	groups, err := u.due(now)
	errs = append(errs, err)
	for id, frames := range groups {
		if err := u.uploadFrames(ctx, id, frames); err != nil {
			errs = append(errs, fmt.Errorf("group %s: %w", id, err))
			if errors.Is(err, storepack.ErrUnreachable) || errors.Is(err, bucket.ErrUnavailable) || ctx.Err() != nil {
				break // the other groups would only run into the same timeout
			}
		}
	}
	return errors.Join(errs...)
}

// due returns, by group, the frames of closed packs that it is this node's turn to upload.
func (u *Uploader) due(now time.Time) (map[ident.GroupID][]store.Frame, error) {
	s := u.objects.s
	var o *store.Owners
	out := map[ident.GroupID][]store.Frame{}
	var errs []error
	for no := range s.PackStore.Packs() {
		if !s.PackStore.Closed(no) || s.Index.Packs.Usage(no).Live == 0 || !u.anyDue(no, now) {
			continue
		}
		if o == nil {
			var err error
			if o, err = s.Owners(); err != nil {
				return nil, err
			}
		}
		frames, bad, err := o.Survey(no)
		errs = append(errs, bad)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		u.groupsIn[no] = map[ident.GroupID]bool{}
		for id, list := range frames {
			u.groupsIn[no][id] = true
			if u.isDue(id, no, now) {
				out[id] = append(out[id], list...)
			}
		}
	}
	return out, errors.Join(errs...)
}

func (u *Uploader) isDue(id ident.GroupID, no uint32, now time.Time) bool {
	rank := u.objects.bucket.Rank(id)
	return rank >= 0 && now.Sub(u.seen[no]) >= time.Duration(rank*rankPatience)*u.objects.uploadAfter
}

// anyDue reports whether a pack may have frames that are due.
func (u *Uploader) anyDue(no uint32, now time.Time) bool {
	groups, known := u.groupsIn[no]
	for id := range groups {
		if u.isDue(id, no, now) {
			return true
		}
	}
	return !known
}

// uploadFrames uploads the live blocks of a group's frames as a series of objects. It skips unreadable frames, so that they do
// not hold up the others, and returns the first such error at the end.
func (u *Uploader) uploadFrames(ctx context.Context, id ident.GroupID, frames []store.Frame) error {
	slices.SortFunc(frames, func(a, b store.Frame) int {
		for _, d := range []int64{int64(a.Head.Volume) - int64(b.Head.Volume), int64(a.Head.Point) - int64(b.Head.Point),
			int64(a.Head.Slots[0].Slot) - int64(b.Head.Slots[0].Slot)} {
			if d != 0 {
				return int(min(max(d, -1), 1))
			}
		}
		return 0
	})
	var bad error
	for len(frames) > 0 {
		b := u.objects.newBuilder(id)
		built, n, err := b.build(ctx, frames)
		if err == nil && built != nil {
			err = u.upload(ctx, id, built)
		}
		b.close()
		if err != nil {
			return err
		}
		frames, bad = frames[n:], cmp.Or(bad, b.w.Damage)
	}
	return bad
}

// upload stores an object in the bucket, makes the cluster agree on it, and waits until this node has indexed it.
func (u *Uploader) upload(ctx context.Context, id ident.GroupID, o *newObject) (err error) {
	h := u.objects
	if o.encrypted {
		if err := h.publishKey(ctx, o.key); err != nil {
			return err
		}
	}
	if o.ID, err = h.bucket.Put(ctx, o.content); err != nil {
		return err
	}
	h.cacheCatalogue(o.ID, o.catalogue)
	for i := range o.catalogue.Frames {
		f := &o.catalogue.Frames[i]
		h.bucket.SetCached(o.ID, f.At, o.content[f.At:f.At+f.Len])
	}
	no, err := h.bucket.Add(ctx, id, o.Object)
	if err != nil {
		h.dropCatalogue(o.ID)
		return err
	}
	return h.waitIndexed(ctx, no)
}

// RewriteSparse copies the live blocks of mostly dead objects into new objects.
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
			if u.referenced[o.Group] == nil {
				u.referenced[o.Group] = map[uint32]bool{}
			}
			u.referenced[o.Group][o.Pack] = true
		}
	}
	return errors.Join(bad, u.rewriteReferenced(ctx))
}

// Limits of the search for references to mostly dead objects.
const (
	searchPause = 100     // the pause after a search, as a multiple of the time that it took
	searchLimit = 1 << 15 // references that one search returns
)

// rewriteReferenced moves the blocks out of mostly dead objects that the catalogues of those objects do not name. That needs a
// search of the group's entries, so it handles all such objects of a group together.
func (u *Uploader) rewriteReferenced(ctx context.Context) error {
	for id, objects := range u.referenced {
		began := time.Now()
		if began.Before(u.nextSearch) {
			break
		}
		found, err := u.objects.s.SearchEntries(ctx, store.Search{Packs: objects, Group: id, Limit: searchLimit})
		u.nextSearch = began.Add(searchPause * time.Since(began))
		frames := make([]store.Frame, len(found))
		for i := range found {
			frames[i] = store.Frame(found[i])
		}
		err = cmp.Or(err, u.uploadFrames(ctx, id, frames))
		if err == nil && len(found) < searchLimit || store.IsDamage(err) {
			delete(u.referenced, id)
		}
		if err != nil {
			return fmt.Errorf("empty objects of group %s in the bucket: %w", id, err)
		}
	}
	return nil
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
