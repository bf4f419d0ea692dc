package cloud

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"time"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/past"
	"github.com/weirstor/weir/raftstore/replica/internal/group"
)

// How many times as long as it took to write the past of a group passes before it is written again, or tried again.
const (
	manifestPause      = 100
	manifestRetryPause = 10
)

// manifestPin keeps the point that is to be told, as the pins of disks keep theirs.
var manifestPin = ident.UUID{'p', 'a', 's', 't'}

// ManifestWriter has the bucket tell the past of the groups whose blocks this node puts there, so that they can be had again when the nodes
// are lost. It picks the newest point of a group, keeps it until its blocks are in the bucket, and writes down that point and
// all that are kept before it. Objects that the past names stay until the next one is there.
type ManifestWriter struct {
	h          *Objects
	groups     *group.Table
	deleter    PackDeleter
	state      map[ident.GroupID]*manifestState
	byOthers   map[ident.GroupID]bool   // groups of which another node tells
	oldestSeen map[ident.GroupID]string // the past that was there when another node began to tell
}

// manifestState is what a historian knows of a group.
type manifestState struct {
	number    uint64            // of the newest point that was told since the set was opened
	about     [sha256.Size]byte // what was told of the group itself
	upTo      time.Time         // that point was the newest then
	next      uint64            // number of the point whose blocks are awaited; 0: none
	picked    time.Time         // next was the newest then
	notBefore time.Time         // until then nothing is done
}

func NewManifestWriter(h *Objects, groups *group.Table, deleter PackDeleter) *ManifestWriter {
	return &ManifestWriter{h: h, groups: groups, deleter: deleter,
		state: map[ident.GroupID]*manifestState{}, byOthers: map[ident.GroupID]bool{}, oldestSeen: map[ident.GroupID]string{}}
}

// round tells what can be told now.
func (t *ManifestWriter) round(ctx context.Context, now time.Time) error {
	var errs []error
	groups := t.groups.All()
	for _, g := range groups {
		rank := t.h.bucket.Rank(g.ID())
		if t.byOthers[g.ID()] = rank > 0; rank > 0 {
			errs = append(errs, t.handOver(ctx, g))
		}
		if rank != 0 { // below 0: what the cluster has agreed on may not be known yet
			continue
		}
		delete(t.oldestSeen, g.ID())
		k := t.state[g.ID()]
		if k == nil {
			k = &manifestState{}
			t.state[g.ID()] = k
		}
		if now.Before(k.notBefore) || k.next == 0 && !t.pick(g, k, now) {
			continue
		}
		if err := t.writePicked(ctx, g, k, now); err != nil && !errors.Is(err, index.ErrLocal) {
			errs = append(errs, fmt.Errorf("group %s: %w", g.ID(), err))
		}
		if ctx.Err() != nil {
			break
		}
	}
	t.deleter.EndLingering(t.writtenUpTo(groups, now))
	return errors.Join(errs...)
}

// WriteNow writes all pending manifests without the usual pause between two of them. Tests use it in place of the Uploader's loop.
func (t *ManifestWriter) WriteNow(ctx context.Context) error {
	for _, k := range t.state {
		k.notBefore = time.Time{}
	}
	return t.round(ctx, time.Now())
}

// handOver ends what this node does for the past of a group that another one tells now. Objects stay for the past that this node has
// written until the other's has taken its place.
func (t *ManifestWriter) handOver(ctx context.Context, g *group.Group) error {
	if k := t.state[g.ID()]; k != nil && k.next != 0 {
		g.Unpin(manifestPin)
		g.Schedule()
	}
	delete(t.state, g.ID())
	if !t.h.HasManifest(g.ID()) {
		return nil
	}
	all, err := past.All(ctx, t.h.bucket, g.ID())
	if err != nil || t.mayBeOurs(g.ID(), all) {
		return err
	}
	delete(t.oldestSeen, g.ID())
	return t.h.dropManifestObjects(g.ID())
}

// mayBeOurs reports whether one of the pasts of a group may be this node's, all that the bucket has. Who has written one of an earlier build
// is not known: it is taken for this node's until it goes.
func (t *ManifestWriter) mayBeOurs(g ident.GroupID, all []past.Made) bool {
	nameless := false
	for _, p := range all {
		if p.By == t.h.bucket.Self() {
			return true
		}
		nameless = nameless || p.By.IsZero()
	}
	if !nameless {
		return false
	}
	oldest := all[len(all)-1].Name
	was, known := t.oldestSeen[g]
	t.oldestSeen[g] = oldest
	return !known || was == oldest
}

// writtenUpTo is a time up to which the bucket was told of all points that this node has to tell of.
func (t *ManifestWriter) writtenUpTo(groups []*group.Group, now time.Time) time.Time {
	for _, g := range groups {
		if t.byOthers[g.ID()] {
			continue
		}
		k := t.state[g.ID()]
		if k == nil {
			k = &manifestState{}
		}
		if newest := g.Newest(); newest != nil && newest.Number != k.number && k.upTo.Before(now) {
			now = k.upTo
		}
	}
	return now
}

// pick keeps the newest point of the group if there is something new to tell.
func (t *ManifestWriter) pick(g *group.Group, k *manifestState, now time.Time) bool {
	k.notBefore = now.Add(t.h.uploadAfter)
	same := !t.h.manifestHasDead(g.ID()) && t.sameAbout(g.ID(), k)
	number, ok := g.PinNewestIfChanged(manifestPin, k.number, !same)
	if ok {
		k.next, k.picked = number, now
	}
	return ok
}

func (t *ManifestWriter) sameAbout(id ident.GroupID, k *manifestState) bool {
	about, err := t.h.bucket.About(id)
	return err == nil && sha256.Sum256(about) == k.about
}

// writePicked writes the past of a group up to the point that was picked. index.ErrLocal: not all of its blocks are in the bucket yet.
func (t *ManifestWriter) writePicked(ctx context.Context, g *group.Group, k *manifestState, now time.Time) error {
	began := time.Now()
	about, err := t.write(ctx, g, k.next)
	took := time.Since(began)
	if err != nil {
		k.notBefore = later(k.notBefore, now.Add(manifestRetryPause*took))
		return err
	}
	k.number, k.upTo, k.next, k.about = k.next, k.picked, 0, sha256.Sum256(about)
	t.h.setManifestPoint(g.ID(), k.number)
	k.notBefore = later(k.notBefore, now.Add(manifestPause*took))
	g.Unpin(manifestPin)
	g.Schedule()
	return nil
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// write returns how the group was described.
func (t *ManifestWriter) write(ctx context.Context, g *group.Group, upTo uint64) (about []byte, err error) {
	h := t.h
	encrypter, err := h.s.Opt.Keys.Encrypter(ctx, g.ID())
	if err != nil {
		return nil, err
	}
	if encrypter != nil {
		if err := h.publishKey(ctx, encrypter.Key()); err != nil {
			return nil, err
		}
	}
	w, err := past.NewWriter(ctx, h.bucket, g.ID(), h.bucket.Self(), encrypter)
	if err != nil {
		return nil, err
	}
	objects, err := h.s.Index.WritePast(w, g.ID(), upTo)
	if err == nil {
		err = h.addManifestObjects(g.ID(), objects)
	}
	if err == nil {
		about, err = h.bucket.About(g.ID()) // now, so that it knows the objects
	}
	if err != nil {
		return nil, errors.Join(err, w.Abandon())
	}
	if err := w.Finish(about); err != nil {
		return nil, err // which of the two is there is not known: the objects of both stay
	}
	return about, h.setManifestObjects(g.ID(), objects)
}

// addManifestObjects has objects stay beside those that the past of the group named before.
func (h *Objects) addManifestObjects(id ident.GroupID, objects *roaring64.Bitmap) error {
	h.mu.Lock()
	both := objects.Clone()
	if h.manifests[id] != nil {
		both.Or(h.manifests[id])
	}
	gone := false
	for it := objects.Iterator(); it.HasNext(); {
		o := h.objects[uint32(it.Next())]
		gone = gone || o == nil || o.Condemned
	}
	if !gone {
		h.manifests[id] = both
	}
	h.mu.Unlock()
	if gone {
		return errors.New("an object that the past needs is being deleted; it is told anew")
	}
	return h.s.Index.Objects.PutPast(id, both)
}

// setManifestObjects has the objects stay that the past of the group names now, and no others.
func (h *Objects) setManifestObjects(id ident.GroupID, objects *roaring64.Bitmap) error {
	if err := h.s.Index.Objects.PutPast(id, objects); err != nil {
		return err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.manifests[id] = objects
	return nil
}

func (h *Objects) HasManifest(id ident.GroupID) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.manifests[id] != nil
}

// dropManifestObjects has no object stay for the past of the group.
func (h *Objects) dropManifestObjects(id ident.GroupID) error {
	h.mu.Lock()
	_, told := h.manifests[id]
	delete(h.manifests, id)
	delete(h.manifestPoint, id)
	h.mu.Unlock()
	if !told {
		return nil
	}
	return h.s.Index.Objects.ForgetPast(id)
}

func (h *Objects) setManifestPoint(id ident.GroupID, number uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.manifestPoint[id] = number
}

// manifestHasDead reports whether the past of a group keeps objects that no entry refers to.
func (h *Objects) manifestHasDead(id ident.GroupID) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.manifests[id] == nil {
		return false
	}
	for it := h.manifests[id].Iterator(); it.HasNext(); {
		if no := uint32(it.Next()); h.objects[no] != nil && h.s.Index.Packs.Usage(no).Live == 0 {
			return true
		}
	}
	return false
}

// ManifestPoint returns the number of the newest point in a manifest that this node has written for the group since Open, or 0.
func (h *Objects) ManifestPoint(id ident.GroupID) uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.manifestPoint[id]
}
