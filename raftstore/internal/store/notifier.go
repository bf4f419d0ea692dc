package store

import (
	"log/slog"
	"slices"
	"sort"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/internal/convert"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica"
	"github.com/weirstor/weir/replicate/chain"
)

// ApplyNotifier passes the commands that Raft has applied to this node's copies. Committed and
// Restored collect changes while the State is locked, and the function that Take returns delivers
// them afterwards.
//
// A restarted or lagging node replays the Raft log. Until it has caught up, the copies only learn
// about the objects in the bucket. Otherwise the node would write to a standby disk that has since
// been detached, and would treat points that are newer than the State as deleted.
type ApplyNotifier struct {
	node    string
	log     *slog.Logger
	deleter *PackDeleter
	copies  updateReceiver

	state           *meta.State
	entries         []replica.Entry
	changed         map[ident.GroupID]bool
	forgotten       []meta.Forgotten
	disks           bool
	following       map[ident.GroupID]bool
	objects         objectUpdate
	verifiedAtStart map[ident.GroupID]ident.Point // the newest points of the copies at startup; nil once the node has caught up
	swept           bool                          // copies of groups that this node left before startup were dropped
}

// update is one batch of changes for the copies. It is delivered in the order of the fields, so
// that a disk is detached before newer points arrive for it.
type update struct {
	objects   objectUpdate
	disks     []replica.DiskSpec
	setDisks  bool
	entries   []replica.Entry // consecutive within each group, up to its newest point
	kept      map[ident.GroupID][]replica.Entry
	forgotten []meta.Forgotten
}

// NewApplyNotifier returns an ApplyNotifier for the copies and the wire packs of the named node.
func NewApplyNotifier(node string, r *PackDeleter, c Copies, log *slog.Logger) *ApplyNotifier {
	had := map[ident.GroupID]ident.Point{}
	for _, g := range c.Groups() {
		had[g] = c.Verified(g)
	}

	return &ApplyNotifier{
		node:            node,
		log:             log,
		deleter:         r,
		copies:          c,
		verifiedAtStart: had,
		state:           meta.New(),
		changed:         make(map[ident.GroupID]bool),
		following:       make(map[ident.GroupID]bool),
		disks:           true,
	}
}

// Committed implements consensus.Observer.
func (l *ApplyNotifier) Committed(s *meta.State, index uint64, r meta.Result) {
	l.state = s
	if r.Commit != nil && l.following[r.Commit.Group] && !l.verifiedBeforeStart(r.Point.Point) {
		e := l.entry(r.Point, r.Commit)
		e.UnchangedUntil = r.FirstWrite.NotBefore
		e.ChangedBy = r.FirstWrite.NotAfter
		l.entries = append(l.entries, e)
	}

	for _, g := range r.Changed {
		l.changed[g] = true
		if l.follows(g) && !l.following[g] {
			l.start(g)
		}
	}

	for _, f := range r.Forgotten {
		if l.following[f.Group] {
			l.forgotten = append(l.forgotten, f)
		}
	}

	l.disks = l.disks || r.Disks
	l.objects.agreed(s, r)
	if len(r.Freed) > 0 {
		l.deleter.delete(index, r.Freed)
	}
}

func (l *ApplyNotifier) follows(g ident.GroupID) bool { return l.state.Follows(l.node, g) }

// start begins to follow a group, from the oldest point that may still have wire packs.
func (l *ApplyNotifier) start(g ident.GroupID) {
	l.following[g] = true
	l.changed[g] = true
	l.entries = append(l.entries, l.decode(l.state.PointsOf(g).Chain())...)
}

// Restored implements consensus.Observer.
func (l *ApplyNotifier) Restored(s *meta.State) {
	l.state = s
	l.deleter.skip(s.Packs.Freed())
	l.objects.restored(s)
	l.entries, l.forgotten = nil, nil

	for g := range l.following {
		l.changed[g] = true
	}

	for _, g := range s.Groups() {
		if l.follows(g.ID) {
			l.start(g.ID)
		}
	}

	l.disks = true
}

func (l *ApplyNotifier) decode(entries []meta.Entry) []replica.Entry {
	out := make([]replica.Entry, 0, len(entries))
	for _, e := range entries {
		c, err := e.Commit()
		if err != nil {
			l.log.Error("cannot decode the commit of a point", "point", e.Point, "err", err)
			continue
		}
		out = append(out, l.entry(e, c))
	}
	return out
}

// entry returns the entry of a point that still has its wire packs.
func (l *ApplyNotifier) entry(e meta.Entry, c *chain.Commit) replica.Entry {
	return replica.Entry{Number: e.Number, Commit: c, Time: e.Time, Machine: l.state.NewMachine(c.Group, e.Number)}
}

// take returns the changes that may be delivered now. present says whether the node has caught up
// with the log.
func (l *ApplyNotifier) take(present bool) update {
	n := update{objects: l.objects}
	l.objects = objectUpdate{}
	if !present {
		return n
	}
	if n.setDisks = l.disks; l.disks {
		n.disks = l.ownDisks()
	}

	n.entries, n.forgotten, n.kept = l.entries, l.forgotten, make(map[ident.GroupID][]replica.Entry, len(l.changed))
	for g := range l.changed {
		l.reconcile(g, n.kept)
	}

	l.sweep(n.kept)
	n.forgotten = l.stillDeleted(n.forgotten)
	l.disks, l.entries, l.forgotten = false, nil, nil
	l.verifiedAtStart = nil
	clear(l.changed)
	return n
}

func (l *ApplyNotifier) deliver(n update) {
	n.objects.deliver(l.copies)
	if n.setDisks {
		l.copies.SetDisks(n.disks)
	}

	begun := map[ident.GroupID]bool{}
	for _, e := range n.entries {
		if g := e.Commit.Group; !begun[g] {
			begun[g] = true
			l.deliverOlder(g, n.kept[g], e.Number)
		}
		l.copies.Advance(e)
	}

	for g, kept := range n.kept {
		l.copies.Reconcile(g, kept)
	}

	for _, f := range n.forgotten {
		if f.ByRequest {
			l.copies.Delete(f.Group, f.Numbers...)
		} else {
			l.copies.Forget(f.Group, f.Numbers...)
		}
	}
}

// stillDeleted leaves out the points that have been assembled since retention deleted them, as
// happens while the log is replayed.
func (l *ApplyNotifier) stillDeleted(forgotten []meta.Forgotten) []meta.Forgotten {
	for i, f := range forgotten {
		forgotten[i].Numbers = slices.DeleteFunc(slices.Clone(f.Numbers), l.state.PointsOf(f.Group).IsAssembled)
	}
	return forgotten
}

// deliverOlder delivers the kept points before the given number. They must come first, because the
// copies do not ingest a point that is older than one they know.
func (l *ApplyNotifier) deliverOlder(g ident.GroupID, kept []replica.Entry, number uint64) {
	if n := sort.Search(len(kept), func(i int) bool { return kept[i].Number >= number }); n > 0 {
		l.copies.Reconcile(g, kept[:n])
	}
}

// reconcile lists the kept points of a group in kept. The list is empty for a group that this node
// no longer follows.
func (l *ApplyNotifier) reconcile(g ident.GroupID, kept map[ident.GroupID][]replica.Entry) {
	if !l.follows(g) {
		if l.following[g] {
			delete(l.following, g)
			kept[g] = nil
		}
		return
	}

	history := l.state.PointsOf(g).History()
	numbers := history.Numbers()
	kept[g] = make([]replica.Entry, len(numbers))

	for i, n := range numbers {
		kept[g][i] = replica.Entry{Number: n, From: history}
	}
}

// sweep runs once, and drops the copies of groups that this node left without the copies being
// notified before it stopped. Groups that the State does not know are kept.
func (l *ApplyNotifier) sweep(kept map[ident.GroupID][]replica.Entry) {
	if l.swept {
		return
	}
	l.swept = true
	for _, g := range l.copies.Groups() {
		if _, err := l.state.Group(g); (err == nil || l.state.Deleted(g)) && !l.follows(g) {
			kept[g] = nil
		}
	}
}

func (l *ApplyNotifier) ownDisks() []replica.DiskSpec {
	var specs []replica.DiskSpec
	for _, d := range l.state.Disks.All() {
		if d.Node == l.node {
			specs = append(specs, convert.DiskSpec(d))
		}
	}
	return specs
}

// Take implements consensus.Observer.
func (l *ApplyNotifier) Take(present bool) (tell func()) {
	n := l.take(present)
	return func() { l.deliver(n) }
}

// objectUpdate holds the changes to the bucket's objects that are not yet delivered to the copies.
type objectUpdate struct {
	all     bool // changed lists all objects
	changed []replica.BucketObject
	gone    []uint32
}

func bucketObject(o meta.Object) replica.BucketObject {
	return replica.BucketObject{
		Group:     o.Group,
		Condemned: o.Condemned,
		Object: storepack.Object{
			Pack:      o.Number | storepack.Shared,
			ID:        o.ID,
			Size:      o.Size,
			Catalogue: o.Catalogue,
			Newest:    o.Newest,
		},
	}
}

func (w *objectUpdate) agreed(s *meta.State, r meta.Result) {
	if r.Object.Number != 0 && !r.Repeat {
		w.changed = append(w.changed, bucketObject(r.Object))
	}
	for _, no := range r.Marked {
		if o, ok := s.Objects.ByNumber(no); ok {
			w.changed = append(w.changed, bucketObject(o))
		} else {
			w.gone = append(w.gone, no|storepack.Shared)
		}
	}
}

func (w *objectUpdate) restored(s *meta.State) {
	*w = objectUpdate{all: true}
	for _, o := range s.Objects.All() {
		w.changed = append(w.changed, bucketObject(o))
	}
}

func (w *objectUpdate) deliver(c updateReceiver) {
	switch {
	case w.all:
		c.SetObjects(w.changed)
	case len(w.changed)+len(w.gone) > 0:
		c.ChangeObjects(w.changed, w.gone)
	}
	*w = objectUpdate{}
}

// verifiedBeforeStart reports whether the copies already had a point at startup. A replayed log has
// thousands of such points, too many to keep decoded until the replay ends.
func (l *ApplyNotifier) verifiedBeforeStart(p ident.Point) bool {
	had := l.verifiedAtStart[p.Group]
	return had.Timeline == p.Timeline && p.End <= had.End
}
