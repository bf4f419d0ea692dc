package cloud

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/manifest"
	"github.com/weirstor/weir/raftstore/replica/internal/group"
)

// The pause after a manifest was written, and after a failed attempt, as multiples of the time that
// the attempt took.
const (
	manifestPause      = 100
	manifestRetryPause = 10
)

// manifestPauseMax bounds the pause, as a multiple of the upload delay. Without a bound, one slow
// reply of the bucket would keep newer recovery points out of the manifest for a hundred times as
// long.
const manifestPauseMax = 60

// pauseAfter returns the pause after an attempt that took the given time.
func (t *ManifestWriter) pauseAfter(took time.Duration, failed bool) time.Duration {
	pause := manifestPause * took
	if failed {
		pause = manifestRetryPause * took
	}
	return min(pause, manifestPauseMax*t.objects.uploadAfter)
}

// manifestPin owns the pin on the point whose manifest is pending. The other pins are owned by
// standby disks.
var manifestPin = ident.UUID{'p', 'a', 's', 't'}

// ManifestWriter uploads each group's list of recovery points to the bucket, so that a lost cluster
// can be rebuilt from it. Package manifest defines the format. The writer pins the group's newest
// point until all its blocks are in the bucket, and then lists that point and the retained points
// before it. The objects that a manifest refers to are kept until the next manifest is stored. It
// is not safe for concurrent use.
type ManifestWriter struct {
	objects    *Objects
	groups     *group.Table
	deleter    PackDeleter
	state      map[ident.GroupID]*manifestState
	byOthers   map[ident.GroupID]bool   // groups whose manifest another node writes
	oldestSeen map[ident.GroupID]string // the oldest manifest in the bucket when another node took over
}

// manifestState is the writer's progress for one group.
type manifestState struct {
	number    uint64            // the newest point in a manifest written since Open
	about     [sha256.Size]byte // hash of the group's description in that manifest
	upTo      time.Time         // when that point was picked as the newest
	next      uint64            // the point whose blocks are being uploaded, or 0
	picked    time.Time         // when next was picked as the newest
	notBefore time.Time         // the earliest time for the next attempt
}

// NewManifestWriter returns a ManifestWriter that has not written anything yet.
func NewManifestWriter(h *Objects, groups *group.Table, deleter PackDeleter) *ManifestWriter {
	return &ManifestWriter{
		objects:    h,
		groups:     groups,
		deleter:    deleter,
		state:      map[ident.GroupID]*manifestState{},
		byOthers:   map[ident.GroupID]bool{},
		oldestSeen: map[ident.GroupID]string{},
	}
}

// round writes the manifests that are due.
func (t *ManifestWriter) round(ctx context.Context, now time.Time) error {
	var errs []error
	groups := t.groups.All()
	for _, g := range groups {
		rank := t.objects.bucket.Rank(g.ID())
		if t.byOthers[g.ID()] = rank > 0; rank > 0 {
			errs = append(errs, t.handOver(ctx, g))
		}

		if rank != 0 { // a negative rank may only mean that the cluster's state is not known yet
			t.dropPick(g)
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
	return errors.Join(append(errs, t.releaseFormerGroups())...)
}

// releaseFormerGroups stops protecting objects for the groups that were deleted, or that have moved
// to other nodes.
func (t *ManifestWriter) releaseFormerGroups() error {
	for _, id := range t.objects.groupsWithManifest() {
		g, err := t.groups.Get(id)
		if err == nil && g.Newest() == nil && t.objects.bucket.Rank(id) < 0 {
			err = t.objects.dropManifestObjects(id)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// WriteNow writes all pending manifests without the usual pause between two of them. Tests use it
// in place of the Uploader's loop.
func (t *ManifestWriter) WriteNow(ctx context.Context) error {
	for _, k := range t.state {
		k.notBefore = time.Time{}
	}
	return t.round(ctx, time.Now())
}

// handOver stops writing the manifest of a group that another node is now responsible for. The
// objects of this node's last manifest are kept until the other node's manifest has replaced it.
func (t *ManifestWriter) handOver(ctx context.Context, g *group.Group) error {
	t.dropPick(g)
	delete(t.state, g.ID())
	if !t.objects.HasManifest(g.ID()) {
		return nil
	}
	all, err := manifest.All(ctx, t.objects.bucket, g.ID())
	if err != nil || t.mayBeOurs(g.ID(), all) {
		return err
	}
	delete(t.oldestSeen, g.ID())
	return t.objects.dropManifestObjects(g.ID())
}

// dropPick releases the point whose manifest is pending, so that a node can remove a group that it
// no longer stores.
func (t *ManifestWriter) dropPick(g *group.Group) {
	if k := t.state[g.ID()]; k != nil && k.next != 0 {
		k.next = 0
		g.Unpin(manifestPin)
		g.Schedule()
	}
}

// mayBeOurs reports whether any of the group's manifests in the bucket may be this node's. A
// manifest from an older release does not name its writer, and counts as this node's until it
// disappears.
func (t *ManifestWriter) mayBeOurs(g ident.GroupID, all []manifest.Ref) bool {
	nameless := false
	for _, p := range all {
		if p.By == t.objects.bucket.Self() {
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

// writtenUpTo returns a time up to which all points that this node is responsible for are in
// manifests.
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

// pick pins the group's newest point if the manifest is out of date, and reports whether it did.
func (t *ManifestWriter) pick(g *group.Group, k *manifestState, now time.Time) bool {
	k.notBefore = now.Add(t.objects.uploadAfter)
	same := !t.objects.manifestHasDead(g.ID()) && t.sameAbout(g.ID(), k)
	number, ok := g.PinNewestIfChanged(manifestPin, k.number, !same)
	if ok {
		k.next, k.picked = number, now
	}
	return ok
}

func (t *ManifestWriter) sameAbout(id ident.GroupID, k *manifestState) bool {
	h := t.objects
	about, err := h.bucket.GroupMetadata(id, h.foreign(id, h.manifestObjects(id)))
	return err == nil && sha256.Sum256(about) == k.about
}

// writePicked writes the manifest up to the picked point. It returns index.ErrLocal if some blocks
// are not in the bucket yet.
func (t *ManifestWriter) writePicked(ctx context.Context, g *group.Group, k *manifestState, now time.Time) error {
	began := time.Now()
	about, err := t.write(ctx, g, k.next)
	k.notBefore = later(k.notBefore, now.Add(t.pauseAfter(time.Since(began), err != nil)))
	if err != nil {
		return err
	}
	k.number, k.upTo, k.next, k.about = k.next, k.picked, 0, sha256.Sum256(about)
	t.objects.setManifestPoint(g.ID(), k.number)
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

// write uploads a manifest and returns the description of the group that it contains.
func (t *ManifestWriter) write(ctx context.Context, g *group.Group, upTo uint64) (about []byte, err error) {
	h := t.objects
	encrypter, err := h.s.Opt.Keys.Encrypter(ctx, g.ID())
	if err != nil {
		return nil, err
	}

	if encrypter != nil {
		if err := h.publishKey(ctx, encrypter.Key()); err != nil {
			return nil, err
		}
	}

	w, err := manifest.NewWriter(ctx, h.bucket, g.ID(), h.bucket.Self(), encrypter)
	if err != nil {
		return nil, err
	}

	objects, err := h.s.Index.WriteManifest(w, g.ID(), upTo, h.s.DamagedPacks.IsLost)
	if err == nil {
		err = h.addManifestObjects(g.ID(), objects)
	}
	if err == nil {
		about, err = h.bucket.GroupMetadata(g.ID(), h.foreign(g.ID(), objects)) // called last, so that the description includes the objects
	}
	if err != nil {
		return nil, errors.Join(err, w.Abandon())
	}
	if err := w.Finish(about); err != nil {
		return nil, err // either manifest may be in the bucket now, so the objects of both are kept
	}
	return about, h.setManifestObjects(g.ID(), objects)
}
