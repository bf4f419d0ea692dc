package replica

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
)

// How many times as long as it took to write the past of a group passes before it is written again, or tried again.
const (
	pastDivisor      = 100
	pastDivisorTried = 10
)

// pastPin keeps the point that is to be told, as the pins of disks keep theirs.
var pastPin = ident.UUID{'p', 'a', 's', 't'}

// historian has the bucket tell the past of the groups whose blocks this node puts there, so that they can be had again when the nodes
// are lost. It picks the newest point of a group, keeps it until its blocks are in the bucket, and writes down that point and
// all that are kept before it. Objects that the past names stay until the next one is there.
type historian struct {
	h       *bucketView
	groups  *groups
	deleter packDeleter
	told    map[ident.GroupID]*telling
	others  map[ident.GroupID]bool   // groups of which another node tells
	before  map[ident.GroupID]string // the past that was there when another node began to tell
}

// telling is what a historian knows of a group.
type telling struct {
	number uint64            // of the newest point that was told since the set was opened
	about  [sha256.Size]byte // what was told of the group itself
	upTo   time.Time         // that point was the newest then
	next   uint64            // number of the point whose blocks are awaited; 0: none
	picked time.Time         // next was the newest then
	wait   time.Time         // until then nothing is done
}

func newHistorian(h *bucketView, groups *groups, deleter packDeleter) *historian {
	return &historian{h: h, groups: groups, deleter: deleter,
		told: map[ident.GroupID]*telling{}, others: map[ident.GroupID]bool{}, before: map[ident.GroupID]string{}}
}

// round tells what can be told now.
func (t *historian) round(ctx context.Context, now time.Time) error {
	var errs []error
	groups := t.groups.all()
	for _, g := range groups {
		rank := t.h.via.Rank(g.groupID())
		if t.others[g.groupID()] = rank > 0; rank > 0 {
			errs = append(errs, t.handOver(ctx, g))
		}
		if rank != 0 { // below 0: what the cluster has agreed on may not be known yet
			continue
		}
		delete(t.before, g.groupID())
		k := t.told[g.groupID()]
		if k == nil {
			k = &telling{}
			t.told[g.groupID()] = k
		}
		if now.Before(k.wait) || k.next == 0 && !t.pick(g, k, now) {
			continue
		}
		if err := t.tell(ctx, g, k, now); err != nil && !errors.Is(err, index.ErrLocal) {
			errs = append(errs, fmt.Errorf("group %s: %w", g.groupID(), err))
		}
		if ctx.Err() != nil {
			break
		}
	}
	t.deleter.endLingering(t.upTo(groups, now))
	return errors.Join(errs...)
}

// writeNow writes all pending manifests without the usual pause between two of them. Tests use it in place of the Uploader's loop.
func (t *historian) writeNow(ctx context.Context) error {
	for _, k := range t.told {
		k.wait = time.Time{}
	}
	return t.round(ctx, time.Now())
}

// handOver ends what this node does for the past of a group that another one tells now. Objects stay for the past that this node has
// written until the other's has taken its place.
func (t *historian) handOver(ctx context.Context, g *group) error {
	if k := t.told[g.groupID()]; k != nil && k.next != 0 {
		g.unpin(pastPin)
		g.schedule()
	}
	delete(t.told, g.groupID())
	if !t.h.keepsPast(g.groupID()) {
		return nil
	}
	all, err := past.All(ctx, t.h.via, g.groupID())
	if err != nil || t.tellsStill(g.groupID(), all) {
		return err
	}
	delete(t.before, g.groupID())
	return t.h.forgetPast(g.groupID())
}

// tellsStill reports whether one of the pasts of a group may be this node's, all that the bucket has. Who has written one of an earlier build
// is not known: it is taken for this node's until it goes.
func (t *historian) tellsStill(g ident.GroupID, all []past.Made) bool {
	nameless := false
	for _, p := range all {
		if p.By == t.h.via.Self() {
			return true
		}
		nameless = nameless || p.By.IsZero()
	}
	if !nameless {
		return false
	}
	oldest := all[len(all)-1].Name
	was, known := t.before[g]
	t.before[g] = oldest
	return !known || was == oldest
}

// upTo is a time up to which the bucket was told of all points that this node has to tell of.
func (t *historian) upTo(groups []*group, now time.Time) time.Time {
	for _, g := range groups {
		if t.others[g.groupID()] {
			continue
		}
		k := t.told[g.groupID()]
		if k == nil {
			k = &telling{}
		}
		if newest := g.latest(); newest != nil && newest.Number != k.number && k.upTo.Before(now) {
			now = k.upTo
		}
	}
	return now
}

// pick keeps the newest point of the group if there is something new to tell.
func (t *historian) pick(g *group, k *telling, now time.Time) bool {
	k.wait = now.Add(t.h.liftAfter)
	same := !t.h.pastHasDead(g.groupID()) && t.sameAbout(g.groupID(), k)
	number, ok := g.pinNewestIfChanged(pastPin, k.number, !same)
	if ok {
		k.next, k.picked = number, now
	}
	return ok
}

func (t *historian) sameAbout(id ident.GroupID, k *telling) bool {
	about, err := t.h.via.About(id)
	return err == nil && sha256.Sum256(about) == k.about
}

// tell writes the past of a group up to the point that was picked. index.ErrLocal: not all of its blocks are in the bucket yet.
func (t *historian) tell(ctx context.Context, g *group, k *telling, now time.Time) error {
	began := time.Now()
	about, err := t.write(ctx, g, k.next)
	took := time.Since(began)
	if err != nil {
		k.wait = later(k.wait, now.Add(pastDivisorTried*took))
		return err
	}
	k.number, k.upTo, k.next, k.about = k.next, k.picked, 0, sha256.Sum256(about)
	t.h.noteTold(g.groupID(), k.number)
	k.wait = later(k.wait, now.Add(pastDivisor*took))
	g.unpin(pastPin)
	g.schedule()
	return nil
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// write returns how the group was described.
func (t *historian) write(ctx context.Context, g *group, upTo uint64) (about []byte, err error) {
	h := t.h
	encrypter, err := h.s.opt.Keys.Encrypter(ctx, g.groupID())
	if err != nil {
		return nil, err
	}
	if encrypter != nil {
		if err := h.publish(ctx, encrypter.Key()); err != nil {
			return nil, err
		}
	}
	w, err := past.NewWriter(ctx, h.via, g.groupID(), h.via.Self(), encrypter)
	if err != nil {
		return nil, err
	}
	objects, err := h.s.index.WritePast(w, g.groupID(), upTo)
	if err == nil {
		err = h.keepPast(g.groupID(), objects)
	}
	if err == nil {
		about, err = h.via.About(g.groupID()) // now, so that it knows the objects
	}
	if err != nil {
		return nil, errors.Join(err, w.Abandon())
	}
	if err := w.Finish(about); err != nil {
		return nil, err // which of the two is there is not known: the objects of both stay
	}
	return about, h.setPast(g.groupID(), objects)
}

// keepPast has objects stay beside those that the past of the group named before.
func (h *bucketView) keepPast(id ident.GroupID, objects *roaring64.Bitmap) error {
	h.mu.Lock()
	both := objects.Clone()
	if h.pasts[id] != nil {
		both.Or(h.pasts[id])
	}
	gone := false
	for it := objects.Iterator(); it.HasNext(); {
		o := h.objects[uint32(it.Next())]
		gone = gone || o == nil || o.Condemned
	}
	if !gone {
		h.pasts[id] = both
	}
	h.mu.Unlock()
	if gone {
		return errors.New("an object that the past needs is being deleted; it is told anew")
	}
	return h.s.index.Objects.PutPast(id, both)
}

// setPast has the objects stay that the past of the group names now, and no others.
func (h *bucketView) setPast(id ident.GroupID, objects *roaring64.Bitmap) error {
	if err := h.s.index.Objects.PutPast(id, objects); err != nil {
		return err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.pasts[id] = objects
	return nil
}

func (h *bucketView) keepsPast(id ident.GroupID) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.pasts[id] != nil
}

// forgetPast has no object stay for the past of the group.
func (h *bucketView) forgetPast(id ident.GroupID) error {
	h.mu.Lock()
	_, told := h.pasts[id]
	delete(h.pasts, id)
	delete(h.told, id)
	h.mu.Unlock()
	if !told {
		return nil
	}
	return h.s.index.Objects.ForgetPast(id)
}

func (h *bucketView) noteTold(id ident.GroupID, number uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.told[id] = number
}

// pastHasDead reports whether the past of a group keeps objects that no entry refers to.
func (h *bucketView) pastHasDead(id ident.GroupID) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.pasts[id] == nil {
		return false
	}
	for it := h.pasts[id].Iterator(); it.HasNext(); {
		if no := uint32(it.Next()); h.objects[no] != nil && h.s.index.Packs.Usage(no).Live == 0 {
			return true
		}
	}
	return false
}

// toldOf returns the number of the newest point in a manifest that this node has written for the group since Open, or 0.
func (h *bucketView) toldOf(id ident.GroupID) uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.told[id]
}
