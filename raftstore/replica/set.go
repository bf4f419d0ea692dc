package replica

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica/internal/cloud"
	"github.com/weirstor/weir/raftstore/replica/internal/compression"
	"github.com/weirstor/weir/raftstore/replica/internal/dedup"
	"github.com/weirstor/weir/raftstore/replica/internal/gc"
	"github.com/weirstor/weir/raftstore/replica/internal/group"
	"github.com/weirstor/weir/raftstore/replica/internal/ingest"
	"github.com/weirstor/weir/raftstore/replica/internal/point"
	"github.com/weirstor/weir/raftstore/replica/internal/scrub"
	"github.com/weirstor/weir/raftstore/replica/internal/standby"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
)

// Set is everything that one node stores of its groups. It owns the parts and their goroutines and passes calls on to them; no part
// knows the Set. Safe for concurrent use.
type Set struct {
	store     *store.Store
	groups    *group.Table
	sched     *group.Scheduler
	disks     *standby.Manager
	deleter   *gc.Deleter
	compactor *gc.Compactor
	counter   *counter
	policy    *compression.Policy
	workers   *ingest.Workers
	scrubber  *scrub.Scrubber
	bucket    *cloud.Objects // nil: store packs stay on this node

	cancel context.CancelFunc
	wg     sync.WaitGroup
}

// Open opens the node's store below opt.Dir, which it creates if absent. Every point that was ingested is offered at
// once; what was being taken in when the process ended waits for Advance or Reconcile.
func Open(opt Options) (*Set, error) {
	opt.fill()
	if opt.Dir == "" || opt.Packs == nil {
		return nil, errors.New("replica: no folder or no pack store given")
	}
	s := newSet(opt)
	var remote storepack.Remote
	if s.bucket != nil {
		remote = s.bucket
	}
	if err := s.store.Open(remote); err != nil {
		s.cancel()
		return nil, fmt.Errorf("replica: %w", err)
	}
	if err := s.load(); err != nil {
		s.cancel()
		return nil, errors.Join(fmt.Errorf("replica: %w", err), s.store.Close())
	}
	s.start()
	return s, nil
}

// newSet makes the parts, each after those that it calls.
func newSet(opt Options) *Set {
	ctx, cancel := context.WithCancel(context.Background())
	s := &Set{store: store.New(ctx, opt.forStore()), sched: group.NewScheduler(), policy: new(compression.Policy), cancel: cancel}
	if opt.Bucket != nil {
		s.bucket = cloud.NewObjects(s.store, opt.Bucket, opt.LiftAfter)
	}
	s.groups = group.NewTable(s.store, s.sched)
	s.disks = standby.NewManager(s.store, s.groups, opt.OpenBacking)
	s.deleter = gc.NewDeleter(s.store, opt.forGC())
	s.compactor = gc.NewCompactor(s.store, s.groups, s.deleter, s.policy)
	s.counter = newCounter(s.store, s.groups, s.bucket)
	s.scrubber = scrub.New(s.store, s.groups, s.bucket, opt.Peer)
	forgetter := gc.NewForgetter(s.store, s.compactor, s.deleter, s.disks.PinsKnown)
	s.workers = ingest.NewWorkers(s.store, s.sched, s.bucket, s.policy, opt.forIngest(),
		ingest.Hooks{Forget: forgetter.Step, Ingested: s.disks.Wake, Compact: s.compactor.Signal})
	return s
}

// load finds the newest point of every group and deletes store packs that nothing refers to.
func (s *Set) load() error {
	if err := s.store.CheckIndex(); err != nil {
		return err
	}
	ids, err := s.store.Index.Points.Groups()
	if err != nil {
		return err
	}
	for _, id := range ids {
		g, err := s.groups.Get(id)
		if err != nil {
			return err
		}
		g.Schedule()
	}
	if s.bucket != nil {
		if err := s.bucket.Load(); err != nil {
			return err
		}
	}
	if err := s.store.CheckAgainstPacks(len(ids)); err != nil {
		return err
	}
	s.compactor.Signal()
	return s.deleter.DeleteDead()
}

// start begins the goroutines of the parts.
func (s *Set) start() {
	s.workers.Start(&s.wg)
	s.wg.Go(s.compactor.Run)
	s.wg.Go(s.counter.run)
	s.wg.Go(s.deleter.Run)
	s.wg.Go(s.disks.Run)
	s.wg.Go(s.disks.Watch)
	if s.bucket != nil {
		s.wg.Go(cloud.NewIndexer(s.bucket, s.groups, s.deleter, s.compactor.Signal).Run)
		s.wg.Go(cloud.NewUploader(s.bucket, s.groups, s.deleter).Run)
	}
}

// Leave has calls that wait for room on a full disk return, now and from now on, with ErrFull or as if the Set were closed. Only Close
// may follow; with room on the disk nothing changes until then.
func (s *Set) Leave() { s.store.Index.Leave() }

// Close ends all work, waits for it, and closes the stores. Points must not be read any more.
func (s *Set) Close() error {
	s.Leave()
	if !s.groups.Close() {
		return nil
	}
	groups := s.groups.All()
	s.cancel()
	s.sched.Close()
	for _, g := range groups {
		g.StopTimer()
	}
	s.wg.Wait()
	s.workers.Release(groups)
	return errors.Join(s.disks.Close(), s.store.Close())
}

// Empty reports whether no point was ever taken in here, or none is left.
func (s *Set) Empty() bool {
	for _, g := range s.groups.All() {
		if g.Newest() != nil {
			return false
		}
	}
	return true
}

// Advance tells of a commit. Entries of a group are given in order; one given again is ignored. It never blocks: the
// entry is taken in by a worker, and Err tells if it can not be.
func (s *Set) Advance(e Entry) {
	g, err := s.groups.Get(e.Commit.Group)
	if err != nil {
		s.store.Opt.Logger.Error("replica: commit not taken in", "group", e.Commit.Group, "number", e.Number, "err", err)
		return
	}
	g.Enqueue(e)
}

// Verified returns the newest point of the group that is taken in and verified; the zero Point if there is none.
func (s *Set) Verified(id ident.GroupID) ident.Point {
	g, err := s.groups.Get(id)
	if err != nil {
		return ident.Point{}
	}
	newest := g.Newest()
	if newest == nil {
		return ident.Point{}
	}
	return newest.Point.Point
}

// Err returns what keeps the group from taking in its next point; nil if nothing does.
func (s *Set) Err(id ident.GroupID) error {
	g, err := s.groups.Get(id)
	if err != nil {
		return err
	}
	_, err = g.Watch()
	return err
}

// Retry has a group that Err speaks of try again at once rather than at its next turn.
func (s *Set) Retry(id ident.GroupID) {
	if g, err := s.groups.Get(id); err == nil {
		g.Retry()
	}
}

// Usage is what the node's store takes.
type Usage struct {
	Packs       int   // store packs
	PackBytes   int64 // their size
	BlocksLive  int64 // blocks of 4 KiB that a kept point sees
	BlocksTotal int64 // blocks in all store packs that are there

	// Since the set was opened: bytes written for new points, and bytes written again to free packs that are mostly dead.
	// Their sum over the first is the write amplification of the store.
	WrittenBytes, RewrittenBytes int64
}

// Usage returns what the node's store takes.
func (s *Set) Usage() Usage {
	u := Usage{WrittenBytes: s.store.Written.Load(), RewrittenBytes: s.store.Rewritten.Load()}
	u.Packs, u.PackBytes = s.store.Packs.Usage()
	sum := s.store.Index.Packs.Sum()
	u.BlocksLive, u.BlocksTotal = sum.Live, sum.Total
	return u
}

// Reconcile tells which points of the group are kept, by number ascending: at start, after SetDisks, and whenever points
// were deleted. Newer entries that are not taken in yet are taken in; points that are not kept are forgotten by a worker,
// except the newest one, those that a disk of this node needs, and those above the last kept one: the newest point of a group is
// never deleted, so the caller did not know of them. Without any kept point the group is none of this node's any more: what
// is queued is dropped, and the newest point goes too.
func (s *Set) Reconcile(id ident.GroupID, kept []Entry) {
	g, err := s.groups.Get(id)
	if err != nil {
		s.store.Opt.Logger.Error("replica: reconcile", "group", id, "err", err)
		return
	}
	g.Reconcile(kept)
}

// Groups returns the groups of which the set has something.
func (s *Set) Groups() []ident.GroupID {
	var out []ident.GroupID
	for _, g := range s.groups.All() {
		out = append(out, g.ID())
	}
	return out
}

// Forget tells that single points, by number, are not kept any more. It is Reconcile for those who know what changed.
func (s *Set) Forget(id ident.GroupID, numbers ...uint64) {
	g, err := s.groups.Get(id)
	if err != nil {
		s.store.Opt.Logger.Error("replica: forget", "group", id, "err", err)
		return
	}
	g.Forget(numbers)
}

// Lack returns what the node lacks of a group.
func (s *Set) Lack(id ident.GroupID) Lack {
	g, err := s.groups.Get(id)
	if err != nil {
		return Lack{}
	}
	return g.Lack()
}

// Point returns a reader of p, or ErrNotIngested.
func (s *Set) Point(p ident.Point) (*Point, error) { return point.Open(s.store, s.groups, p) }

// NewLender returns a Lender that knows nothing yet.
func (s *Set) NewLender() *Lender { return dedup.NewFinder(s.store, s.groups) }
