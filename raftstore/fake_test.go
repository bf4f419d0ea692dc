package raftstore

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/raftstore/internal/store"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/replica"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/ranges"
)

// fakeCopies ingests points without decoding them. A point counts as verified once all its packs
// are stored.
type fakeCopies struct {
	n      *Node
	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup
	panics atomic.Bool
	*fakeDisk

	queue []replica.Entry
	wake  chan struct{}
}

// fakeDisk is the state of fakeCopies that survives a restart.
type fakeDisk struct {
	mu       sync.Mutex
	verified map[ident.GroupID]ident.Point
	numbers  map[ident.GroupID]uint64
}

func (c *testCluster) openFakeCopies(n *Node) (store.Copies, error) {
	c.mu.Lock()
	disk := c.fakes[n.raft.ID()]
	if disk == nil {
		disk = &fakeDisk{verified: map[ident.GroupID]ident.Point{}, numbers: map[ident.GroupID]uint64{}}
		c.fakes[n.raft.ID()] = disk
	}
	c.mu.Unlock()

	f := &fakeCopies{n: n, fakeDisk: disk, wake: make(chan struct{}, 1)}
	f.ctx, f.cancel = context.WithCancel(context.Background())
	f.wg.Add(1)
	go f.run()
	return f, nil
}

func (f *fakeCopies) run() {
	defer f.wg.Done()

	for {
		select {
		case <-f.wake:
		case <-f.ctx.Done():
			return
		}

		f.mu.Lock()
		queue := f.queue
		f.queue = nil
		f.mu.Unlock()

		for _, e := range queue {
			f.take(e)
		}
	}
}

func (f *fakeCopies) take(e replica.Entry) {
	f.mu.Lock()
	known := e.Number <= f.numbers[e.Commit.Group]
	f.mu.Unlock()

	if known {
		return
	}

	for _, ref := range e.Commit.Packs {
		for !f.n.store.Packs.Has(ref.ID) && f.ctx.Err() == nil && !f.released(e) {
			b, err := f.n.remote.FetchPack(f.ctx, e.Commit.Group, ref.ID)
			if err == nil {
				err = f.n.store.Packs.Put(e.Commit.Group, ref.ID, b)
			}
			if err != nil && backoff.Sleep(f.ctx, 20*time.Millisecond) != nil {
				return
			}
		}
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	f.verified[e.Commit.Group], f.numbers[e.Commit.Group] = e.Commit.Point(), e.Number
}

// released reports whether a point no longer has wire packs, so that a node must copy it from
// another node.
func (f *fakeCopies) released(e replica.Entry) bool {
	g, _ := consensus.Try(f.n.raft, func(s *meta.State) (meta.Group, error) { return s.Group(e.Commit.Group) })
	return e.Number <= g.Released
}

func (f *fakeCopies) Advance(e replica.Entry) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.queue = append(f.queue, e)
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

func (f *fakeCopies) Reconcile(_ ident.GroupID, kept []replica.Entry) {
	for _, e := range kept {
		var err error
		if e.Commit, err = e.From.Commit(e.Number); err != nil {
			panic(err)
		}
		f.Advance(e)
	}
}

func (f *fakeCopies) Forget(ident.GroupID, ...uint64) {}

func (f *fakeCopies) SetDisks([]replica.DiskSpec) {}

func (f *fakeCopies) Point(p ident.Point) (store.PointReader, error) {
	if f.panics.Load() {
		panic("asked for")
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.verified[p.Group] != p {
		return nil, replica.ErrNotIngested
	}
	return fakeReader{}, nil
}

func (f *fakeCopies) Verified(g ident.GroupID) ident.Point {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.verified[g]
}

func (f *fakeCopies) WaitApplied(context.Context, ident.Point, ...ident.UUID) error { return nil }
func (f *fakeCopies) Err(ident.GroupID) error                                       { return nil }
func (f *fakeCopies) DisksExcept(map[ident.UUID]bool) []replica.DiskStatus          { return nil }
func (f *fakeCopies) Disks() []replica.DiskStatus                                   { return nil }

func (f *fakeCopies) RepairDisk(context.Context, ident.UUID) (disk.Repair, error) {
	return disk.Repair{}, replica.ErrNoDisk
}

func (f *fakeCopies) VerifyUnlessKnown(context.Context, ident.UUID) (replica.VerifyReport, bool, error) {
	return replica.VerifyReport{}, false, replica.ErrNoDisk
}

func (f *fakeCopies) VerifyDisk(context.Context, ident.UUID) (replica.VerifyReport, error) {
	return replica.VerifyReport{}, replica.ErrNoDisk
}

func (f *fakeCopies) Close() error {
	f.cancel()
	f.wg.Wait()
	return nil
}

func (*fakeCopies) LocalReader(ident.Point, ident.VolumeID) *replica.LocalReader { return nil }

// fakeReader is a volume in which every byte is 7.
type fakeReader struct{}

func (fakeReader) ReadAt(_ ident.VolumeID, p []byte, _ int64) error {
	for i := range p {
		p[i] = 7
	}
	return nil
}

func (r fakeReader) ReadStored(v ident.VolumeID, p []byte, off int64) error {
	return r.ReadAt(v, p, off)
}

func (fakeReader) Frames(ident.VolumeID, ranges.Set, func(int, int, uint8, []byte)) error { return nil }

func (fakeReader) Extents(_ ident.VolumeID, off, n int64) ([]target.Extent, error) {
	return []target.Extent{{Off: off, Len: n, Kind: target.Data}}, nil
}

func (fakeReader) Leaves(_ context.Context, _ ident.VolumeID, _ leaf.Scheme, _ uint64, count int) ([]leaf.Leaf, error) {
	return make([]leaf.Leaf, count), nil
}

func (r fakeReader) ReadableLeaves(ctx context.Context, v ident.VolumeID, s leaf.Scheme, first uint64, count int) ([]leaf.Leaf, error) {
	return r.Leaves(ctx, v, s, first, count)
}

func (fakeReader) Explain(context.Context, ident.VolumeID, int64, int64, int) (replica.Explanation, error) {
	return replica.Explanation{}, nil
}

func (fakeReader) ExplainSince(context.Context, ident.VolumeID, ident.Point, int64, int64, int) (replica.Explanation, error) {
	return replica.Explanation{}, nil
}

func (fakeReader) Content(context.Context, ident.VolumeID, int64, int64, int) (replica.Explanation, error) {
	return replica.Explanation{}, nil
}

func (fakeReader) Volumes() []chain.VolumeState { return nil }

func (fakeReader) Lost(ident.VolumeID, []target.Range, int) ([]target.Range, error) { return nil, nil }

func (fakeReader) Device(ident.VolumeID) (target.Device, error) { return nil, replica.ErrNoVolume }

func (f *fakeCopies) Usage() replica.Usage { return replica.Usage{} }

func (f *fakeCopies) Repair(context.Context, ident.GroupID, ident.VolumeID, int64, []byte) (int64, []replica.Damage, error) {
	return 0, nil, nil
}

func (f *fakeCopies) Scrub(context.Context, int64) (replica.ScrubReport, error) {
	return replica.ScrubReport{}, nil
}

func (f *fakeCopies) ScrubLocal(context.Context, replica.ScheduledScrub) (replica.ScrubReport, error) {
	return replica.ScrubReport{}, nil
}

// fakeCopies have no store packs, so they use no bucket and have nothing to deduplicate against.

func (*fakeCopies) SetObjects([]replica.BucketObject)                 {}
func (*fakeCopies) ChangeObjects([]replica.BucketObject, []uint32)    {}
func (*fakeCopies) Groups() []ident.GroupID                           { return nil }
func (*fakeCopies) TakeDamage() bool                                  { return false }
func (*fakeCopies) IndexErr() error                                   { return nil }
func (*fakeCopies) Empty() bool                                       { return true }
func (*fakeCopies) MissingPoints(ident.GroupID) replica.MissingPoints { return replica.MissingPoints{} }
func (*fakeCopies) StoredBytes(ident.GroupID) (int64, bool)           { return 0, false }
func (*fakeCopies) NewBlockFinder() *replica.BlockFinder              { return nil }
func (*fakeCopies) BucketErr() error                                  { return nil }
func (*fakeCopies) BacklogBytes() int64                               { return 0 }
func (*fakeCopies) LocalBytes() int64                                 { return 0 }
func (*fakeCopies) PendingManifests() int                             { return 0 }
func (*fakeCopies) PrepareClose()                                     {}

func (*fakeCopies) ObjectUse(func(ident.GroupID) bool, int) (replica.UnusedObjects, error) {
	return replica.UnusedObjects{}, nil
}

func (f *fakeCopies) Delete(ident.GroupID, ...uint64) {}

func (f *fakeCopies) FindInJournal(ident.GroupID, replica.JournalQuery) (replica.JournalPoint, []uint64, error) {
	return replica.JournalPoint{}, nil, nil
}

func (f *fakeCopies) Assemble(context.Context, ident.GroupID, uint64) (*replica.Assembled, replica.AssemblyProgress, error) {
	return nil, replica.AssemblyProgress{}, replica.ErrNotInJournal
}

func (f *fakeCopies) JournalActivity(_ ident.GroupID, _ int64, _ time.Duration, count int) ([]replica.JournalStep, error) {
	return make([]replica.JournalStep, count), nil
}

func (f *fakeCopies) TrimJournal(ident.GroupID, replica.JournalTrim) (replica.JournalPart, error) {
	return replica.JournalPart{}, nil
}

func (f *fakeCopies) JournalUsage(ident.GroupID) replica.JournalUsage { return replica.JournalUsage{} }
