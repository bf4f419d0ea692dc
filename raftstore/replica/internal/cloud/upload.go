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

	triedForeign map[reference]int64               // live block counts of other groups' objects when their search was queued
	referenced   map[ident.GroupID]map[uint32]bool // objects that are to be emptied, by the group whose entries must be searched for them
	nextSearch   time.Time                         // see rewriteReferenced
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
