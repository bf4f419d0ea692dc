package cloud

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/replica/internal/group"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/target/backoff"
)

// Timing of the Uploader.
const (
	uploadPollMax = 5 * time.Second // longest time from the start of a round to the next, unless the round takes longer
	indexWait     = time.Minute     // time allowed for this node to index an object that it has uploaded
	rankPatience  = 2               // upload delays that a replica waits for each replica ranked before it
)

// Uploader copies live blocks from local store packs into objects in the bucket, and makes the
// cluster agree on the objects. Each object holds blocks of one group. The local copies stay until
// the object is indexed. A crash before the agreement leaves an orphaned object, which the cluster
// deletes later. An Uploader is not safe for concurrent use.
type Uploader struct {
	SearchLimit int // references that one search returns; tests lower it

	objects  *Objects
	groups   *group.Table
	deleter  PackDeleter
	pipeline *pipeline
	seen     map[uint32]time.Time       // when each recent pack was first seen
	groupsIn map[uint32][]ident.GroupID // the groups that have blocks in each of those that is closed
	tried    map[uint32]int64           // live block counts of objects that a rewrite could not empty

	began      time.Time // of the first round
	converting bool      // the last round has uploaded inherited packs, so the next follows at once

	triedForeign map[reference]int64               // live block counts of other groups' objects when their search was queued
	referenced   map[ident.GroupID]map[uint32]bool // objects that are to be emptied, by the group whose entries must be searched for them
	passes       map[ident.GroupID]*store.Search   // the next search of each unfinished pass
	nextSearch   time.Time                         // see continuePass
}

// NewUploader returns an Uploader for the groups in the table.
func NewUploader(h *Objects, groups *group.Table, deleter PackDeleter) *Uploader {
	return &Uploader{
		objects:     h,
		groups:      groups,
		deleter:     deleter,
		pipeline:    newPipeline(h),
		referenced:  map[ident.GroupID]map[uint32]bool{},
		SearchLimit: searchLimit,
		passes:      map[ident.GroupID]*store.Search{},
		seen:        map[uint32]time.Time{},
		groupsIn:    map[uint32][]ident.GroupID{},
		tried:       map[uint32]int64{},
	}
}

// Run uploads blocks and writes manifests until the store is closed.
func (u *Uploader) Run() {
	s := u.objects.s
	s.LowerPriority()

	t := NewManifestWriter(u.objects, u.groups, u.deleter)
	every := min(u.objects.uploadAfter/2, uploadPollMax)
	for began := time.Now(); u.converting || backoff.Sleep(s.Ctx, every-time.Since(began)) == nil; {
		began = time.Now()
		uploadErr := u.Round(s.Ctx, began)
		rewriteErr := u.RewriteSparse(s.Ctx)
		err := errors.Join(uploadErr, rewriteErr)
		manifestErr := t.round(s.Ctx, time.Now())
		if s.Ctx.Err() != nil {
			return
		}
		u.objects.setError("storing packs in the bucket", err)
		u.objects.setError("uploading the lists of recovery points", manifestErr)
	}
}

// Round closes the packs that have waited long enough, and uploads the blocks that are due. It then
// uploads one batch of the packs from before the node had a bucket, so that new points never wait
// for more than that.
func (u *Uploader) Round(ctx context.Context, now time.Time) error {
	u.converting = false
	if err := u.objects.syncKeys(ctx); err != nil {
		return err
	}

	recent := u.objects.s.PackStore.Recent()
	err := u.track(recent, now)
	b := batch{u: u, now: now}
	for _, no := range recent {
		if u.anyDue(no, now) {
			b.add(no, u.seen[no])
		}
		if b.full() && !b.start(ctx) {
			break
		}
	}

	if b.upload(ctx) {
		u.uploadInherited(ctx, &b)
	}
	return errors.Join(err, b.err)
}

// track notes when the recent packs have appeared, closes the open one if it has waited long
// enough, and deletes the dead ones.
func (u *Uploader) track(recent []uint32, now time.Time) (err error) {
	s := u.objects.s
	u.began = cmp.Or(u.began, now)

	for _, no := range recent {
		u.seen[no] = cmp.Or(u.seen[no], now)
		if !s.PackStore.Closed(no) && now.Sub(u.seen[no]) >= u.objects.uploadAfter {
			finishErr := s.PackStore.FinishPack()
			err = errors.Join(err, finishErr)
		}
		if s.PackStore.Closed(no) && s.Index.Packs.Usage(no).Live == 0 {
			s.Index.Packs.PutDead(no) // its blocks may have died while it was still open
		}
	}

	for no := range u.seen {
		if _, there := slices.BinarySearch(recent, no); !there {
			delete(u.seen, no)
			delete(u.groupsIn, no)
		}
	}

	deleteErr := u.deleter.DeleteDead()
	return errors.Join(err, deleteErr)
}

// uploadInherited uploads one batch of inherited packs. It starts at a random one, so that the
// replicas share the work instead of uploading the same blocks, and so that packs which cannot be
// emptied do not hold up the others.
func (u *Uploader) uploadInherited(ctx context.Context, b *batch) {
	s := u.objects.s
	last, bytes := s.PackStore.Inherited()
	if bytes == 0 {
		return
	}

	before := map[uint32]int64{}
	for i, start := uint32(0), rand.N(last); i < last && !b.full(); i++ {
		no := (start+i)%last + 1
		if !s.PackStore.Closed(no) {
			continue
		}
		if before[no] = s.Index.Packs.Usage(no).Live; before[no] == 0 {
			s.Index.Packs.PutDead(no)
		}
		b.add(no, u.began)
	}

	b.upload(ctx)
	for no, live := range before {
		u.converting = u.converting || s.Index.Packs.Usage(no).Live < live
	}
}

// isDue reports whether it is this node's turn to upload blocks of a group that have waited for the
// given time.
func (u *Uploader) isDue(id ident.GroupID, waited time.Duration) bool {
	rank := u.objects.bucket.Rank(id)
	return rank >= 0 && waited >= time.Duration(rank*rankPatience)*u.objects.uploadAfter
}

// anyDue reports whether a recent pack may have frames that are due.
func (u *Uploader) anyDue(no uint32, now time.Time) bool {
	groups, known := u.groupsIn[no]
	return !known || slices.ContainsFunc(groups, func(id ident.GroupID) bool { return u.isDue(id, now.Sub(u.seen[no])) })
}

// uploadFrames is pipeline.add, and waits for the uploads.
func (u *Uploader) uploadFrames(ctx context.Context, id ident.GroupID, frames []store.Frame) error {
	damage := u.pipeline.add(ctx, id, frames)
	err := u.pipeline.wait()
	return cmp.Or(err, damage)
}
