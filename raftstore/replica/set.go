package replica

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica/internal/cloud"
	"github.com/weirstor/weir/raftstore/replica/internal/dedup"
	"github.com/weirstor/weir/raftstore/replica/internal/gc"
	"github.com/weirstor/weir/raftstore/replica/internal/group"
	"github.com/weirstor/weir/raftstore/replica/internal/ingest"
	"github.com/weirstor/weir/raftstore/replica/internal/journal"
	"github.com/weirstor/weir/raftstore/replica/internal/point"
	"github.com/weirstor/weir/raftstore/replica/internal/scrub"
	"github.com/weirstor/weir/raftstore/replica/internal/standby"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
)

// Set is everything that one node stores for its groups. It owns the parts and their goroutines,
// and forwards calls to them. It is safe for concurrent use.
type Set struct {
	store      *store.Store
	groups     *group.Table
	sched      *group.Scheduler
	disks      *standby.Manager
	deleter    *gc.Deleter
	compactor  *gc.Compactor
	counter    *counter
	workers    *ingest.Workers
	journal    *journal.Journal
	backfiller *ingest.Backfiller
	scrubber   *scrub.Scrubber
	bucket     *cloud.Objects // nil if there is no bucket

	cancel context.CancelFunc
	wg     sync.WaitGroup
}

// Open opens the node's store in opt.Dir, creating it if necessary. All ingested points are
// readable at once. A point whose ingestion was interrupted is ingested again after the next
// Advance or Reconcile.
func Open(opt Options) (*Set, error) {
	opt.fill()
	if opt.Dir == "" || opt.Packs == nil {
		return nil, errors.New("replica: no directory or no pack store given")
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
		if s.cancel(); !errors.Is(err, index.ErrDamaged) && store.IsIndexDamage(err) {
			s.store.NoteDamage(err)
			err = s.store.IndexErr()
		}
		return nil, errors.Join(fmt.Errorf("replica: %w", err), s.store.Close())
	}

	s.start(&opt)
	return s, nil
}

// newSet creates the parts in dependency order.
func newSet(opt Options) *Set {
	ctx, cancel := context.WithCancel(context.Background())
	s := &Set{store: store.New(ctx, opt.forStore()), sched: group.NewScheduler(), cancel: cancel}
	if opt.Bucket != nil {
		s.bucket = cloud.NewObjects(s.store, opt.Bucket, opt.LiftAfter)
	}

	s.groups = group.NewTable(s.store, s.sched)
	s.scrubber = scrub.New(s.store, s.groups, s.bucket)
	s.disks = standby.NewManager(s.store, s.groups, opt.OpenBacking, s.scrubber.Rescue)
	s.deleter = gc.NewDeleter(s.store, opt.forGC())
	s.compactor = gc.NewCompactor(s.store, s.groups, s.deleter)
	s.counter = newCounter(s.store, s.groups, s.bucket)
	s.journal = journal.New(s.store, s.groups, journal.Options{
		Policy:     opt.Journal,
		QueueBytes: opt.journalBytes,
		BlockBytes: s.counter.blockBytes,
	})

	ingestion := opt.forIngest(s.compactor.Postpone)
	s.backfiller = ingest.NewBackfiller(s.store, s.groups, s.journal, ingestion)
	forgetter := gc.NewForgetter(s.store, s.compactor, s.deleter, s.disks.PinsKnown, s.backfiller.SignalGaps)
	s.workers = ingest.NewWorkers(s.store, s.sched, s.bucket, s.journal, ingestion,
		ingest.Hooks{Forget: forgetter.Step, Ingested: s.disks.Wake, Compact: s.compactor.Signal})
	return s
}

// load finds the newest point of every group, and deletes unreferenced store packs.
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
	if err := s.store.Poisoned.Load(s.store, ids); err != nil {
		return err
	}
	if err := s.store.DamagedPacks.Load(s.store); err != nil {
		return err
	}
	if err := s.store.LoadInherited(); err != nil {
		return err
	}

	s.journal.Load()
	s.compactor.Signal()
	return s.deleter.DeleteDead()
}

// start starts the goroutines of the parts.
func (s *Set) start(opt *Options) {
	s.workers.Start(&s.wg)
	s.wg.Go(s.journal.Run)
	s.wg.Go(s.journal.RunMeasure)
	s.wg.Go(s.backfiller.Run)
	s.wg.Go(s.compactor.Run)
	s.wg.Go(s.counter.run)
	s.wg.Go(s.deleter.Run)
	s.wg.Go(s.deleter.RunRestore)
	s.wg.Go(s.scrubber.RunDigests)
	s.wg.Go(s.disks.Run)
	s.wg.Go(s.disks.Watch)

	if s.bucket != nil {
		s.wg.Go(cloud.NewIndexer(s.bucket, s.groups, s.deleter, s.compactor.Signal).Run)
		if !opt.noUploader {
			s.wg.Go(cloud.NewUploader(s.bucket, s.groups, s.deleter).Run)
		}
	} else {
		s.wg.Go(s.compactor.RunCold)
	}
}

// PrepareClose unblocks a shutdown. From now on, calls that would wait for space on a full disk
// fail with ErrFull or as if the Set were closed. It has no effect while there is free space. Only
// Close may follow.
func (s *Set) PrepareClose() { s.store.Index.StopWaiting() }

// Close stops all work, waits for it to end, and closes the store. Points must not be read
// afterwards.
func (s *Set) Close() error {
	s.PrepareClose()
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
	s.journal.Close()
	return errors.Join(s.disks.Close(), s.store.Close())
}

// Empty reports whether the node stores no point.
func (s *Set) Empty() bool {
	for _, g := range s.groups.All() {
		if g.Newest() != nil {
			return false
		}
	}
	return true
}

// Advance queues a committed point for ingestion. The entries of a group must be given in order,
// and duplicates are ignored. Advance never blocks; Err reports a failure to ingest the point.
func (s *Set) Advance(e Entry) {
	g, err := s.groups.Get(e.Commit.Group)
	if err != nil {
		s.store.Opt.Logger.Error("replica: cannot ingest a commit", "group", e.Commit.Group, "number", e.Number, "err", err)
		return
	}
	g.Enqueue(e)
}

// Verified returns the group's newest ingested and verified point, or the zero Point if there is
// none.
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

// Err returns the error that keeps the group from ingesting its next point, or nil.
func (s *Set) Err(id ident.GroupID) error {
	g, err := s.groups.Get(id)
	if err != nil {
		return err
	}
	_, err = g.Watch()
	return err
}

// Retry makes a failing group try again now instead of after its backoff delay.
func (s *Set) Retry(id ident.GroupID) {
	if g, err := s.groups.Get(id); err == nil {
		g.Retry()
	}
}

// Usage describes the space that the node's store takes.
type Usage struct {
	Packs       int   // number of store packs
	PackBytes   int64 // their total size
	BlocksLive  int64 // 4 KiB blocks that a retained point refers to, before deduplication
	BlocksTotal int64 // live and dead blocks in all store packs

	// The bytes written since Open for new points and by compaction. Their sum divided by
	// WrittenBytes is the write amplification.
	WrittenBytes, RewrittenBytes int64
}

// Usage returns the space that the node's store takes.
func (s *Set) Usage() Usage {
	u := Usage{WrittenBytes: s.store.Written.Load(), RewrittenBytes: s.store.Rewritten.Load()}
	u.Packs, u.PackBytes = s.store.PackStore.Usage()
	sum := s.store.Index.Packs.Sum()
	u.BlocksLive, u.BlocksTotal = sum.Live, sum.Total
	return u
}

// Reconcile sets the retained points of a group, in ascending order. Call it at startup, after
// SetDisks, and whenever points have been deleted. Entries that are newer than the newest stored
// point are ingested.
//
// Points that are not listed are forgotten in the background, except the newest point, pinned
// points, and points after the last listed one. The cluster never deletes a group's newest point,
// so the caller cannot have known of those.
//
// An empty list means that the node no longer stores the group. The queue is dropped, and the
// newest point is forgotten too.
func (s *Set) Reconcile(id ident.GroupID, kept []Entry) {
	g, err := s.groups.Get(id)
	if err != nil {
		s.store.Opt.Logger.Error("replica: cannot open a group to reconcile its points", "group", id, "err", err)
		return
	}
	g.Reconcile(kept)
	if len(kept) == 0 {
		s.dropJournal(id)
	}
}

// Groups returns the groups that the Set knows.
func (s *Set) Groups() []ident.GroupID {
	var out []ident.GroupID
	for _, g := range s.groups.All() {
		out = append(out, g.ID())
	}
	return out
}

// Forget marks single points, given by number, as no longer retained. It replaces Reconcile when
// the caller knows what has changed.
func (s *Set) Forget(id ident.GroupID, numbers ...uint64) {
	g, err := s.groups.Get(id)
	if err != nil {
		s.store.Opt.Logger.Error("replica: cannot open a group to remove deleted points", "group", id, "err", err)
		return
	}
	g.Forget(numbers)
}

// MissingPoints returns what the node is missing of a group.
func (s *Set) MissingPoints(id ident.GroupID) MissingPoints {
	g, err := s.groups.Get(id)
	if err != nil {
		return MissingPoints{}
	}
	missing := g.MissingPoints()
	missing.Poisoned = s.store.Poisoned.Ends(id)
	return missing
}

// Point returns a reader of p, or ErrNotIngested.
func (s *Set) Point(p ident.Point) (*Point, error) { return point.Open(s.store, s.groups, p) }

// LocalReader returns a reader of the volume v at the point p, which need not be ingested yet.
func (s *Set) LocalReader(p ident.Point, v ident.VolumeID) *LocalReader {
	return point.NewLocalReader(s.store, s.groups, p, v)
}

// NewBlockFinder returns a new finder of duplicate blocks for one domain of groups.
func (s *Set) NewBlockFinder() *BlockFinder { return dedup.NewFinder(s.store, s.groups) }
