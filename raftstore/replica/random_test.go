package replica

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/durable/durabletest"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/keys/keystest"
	"github.com/weirstor/weir/replicate/codec"
)

// kept returns the entries of the points that the test keeps.
func kept(points []*sourcePoint) []Entry {
	out := make([]Entry, len(points))
	for i, p := range points {
		out[i] = p.entry
	}
	return out
}

// awaitIdle waits until all workers are idle, which is only meaningful once the disks are known.
func (n *node) awaitIdle() {
	for !n.Set.disks.PinsKnown(nil) {
		runtime.Gosched()
	}
	for idle := false; !idle; time.Sleep(100 * time.Microsecond) {
		idle = n.sched.Idle()
	}
}

// TestRandomEpochs ingests random epochs with a point builder so small that most points are
// written in parts. It forgets random points, branches from earlier ones, converts volumes, reopens,
// and compares every retained point with the source.
func TestRandomEpochs(t *testing.T) {
	for _, seed := range []uint64{1, 2, 3, 4, 5, 6} {
		t.Run("", func(t *testing.T) {
			t.Log("seed", seed)
			src := newConvertingSource(t, seed)
			src.collide = true
			src.addVolume(600<<10 + 512)

			n := newNode(t, vfs.NewMem(), src, func(o *Options) {
				o.builderBytes = []int64{1, 40 << 10, 8 << 20}[seed%3]
				if seed > 3 {
					o.Keys = keystest.Ring(t, o.FS, "node/keys")
				}
			})

			var keep []*sourcePoint
			for range 14 {
				src.step(len(keep) > 3, keep)
				p := src.seal()
				n.Advance(p.entry)
				n.wait(p, false)

				keep = append(keep, p)
				if src.rng.IntN(3) == 0 {
					keep = src.forget(keep, p)
					n.Reconcile(src.group, kept(keep))
					n.awaitIdle()
				}

				if src.rng.IntN(6) == 0 {
					n.close()
					n.open()
				}

				for _, p := range keep {
					n.check(p)
				}
			}

			for _, p := range src.points {
				if !slices.Contains(keep, p) {
					n.gone(p)
				}
			}
		})
	}
}

// step makes random changes for the next point.
func (s *source) step(mayGoBack bool, keep []*sourcePoint) {
	switch s.rng.IntN(8) {
	case 0:
		s.addVolume(int64(1+s.rng.IntN(700)) * 512)
	case 1:
		if len(s.volumes) > 1 {
			s.dropVolume(s.rng.IntN(len(s.volumes)))
		}
	case 2:
		v := s.volumes[s.rng.IntN(len(s.volumes))]
		v.grow(int64(len(v.content)) + int64(1+s.rng.IntN(300))*512)
	case 3:
		if mayGoBack {
			s.back(keep[s.rng.IntN(len(keep))])
		}
	}

	s.mutate(s.rng.IntN(8))
	s.convertSome()
}

// forget drops random points, except the newest and the source's head.
func (s *source) forget(keep []*sourcePoint, newest *sourcePoint) []*sourcePoint {
	return slices.DeleteFunc(slices.Clone(keep), func(p *sourcePoint) bool {
		return p != newest && p.point != s.head && s.rng.IntN(2) == 0
	})
}

// A point ingested after a Reconcile, but before the disks are known and forgetting can start, is
// not forgotten, then or later.
func TestKeptBeforeDisksAreKnown(t *testing.T) {
	src := newSource(t, 11)
	v := src.addVolume(1 << 20)
	n := newNode(t, vfs.NewMem(), src, nil)
	var points []*sourcePoint
	next := func() *sourcePoint {
		v.write(0, src.random(4096))
		points = append(points, src.seal())
		p := points[len(points)-1]
		n.Advance(p.entry)
		n.wait(p, false)
		return p
	}

	next()
	n.close()
	n.openWithoutDisks()
	n.Reconcile(src.group, kept(points))
	p := next()
	n.SetDisks(nil)
	n.awaitIdle()
	next()
	next()
	n.awaitIdle()
	n.check(p)
}

// A restarted node replays the Raft log from the start, so at first Reconcile does not know the
// latest points. They must all be kept.
func TestReconcileWithOldNews(t *testing.T) {
	src := newSource(t, 12)
	src.addVolume(1 << 20)
	n := newNode(t, vfs.NewMem(), src, nil)
	for _, p := range src.seals(6) {
		n.Advance(p.entry)
		n.wait(p, false)
	}

	n.close()
	n.open()
	n.Reconcile(src.group, kept(src.points[1:3])) // the first was deleted
	n.awaitIdle()

	for _, p := range src.points[3:] {
		n.Advance(p.entry)
	}

	n.awaitIdle()
	n.gone(src.points[0])
	for _, p := range src.points[1:] {
		n.check(p)
	}

	n.Reconcile(src.group, kept(src.points[4:]))
	n.awaitIdle()
	n.gone(src.points[3])
	n.check(src.points[4])
}

// Already deleted points that others build on are announced, and Reconcile runs before they are
// ingested. They must not be kept.
func TestDeletedBeforeTakenIn(t *testing.T) {
	src := newSource(t, 13)
	src.addVolume(1 << 20)

	told := make(chan struct{})
	n := newNode(t, vfs.NewMem(), src, func(o *Options) {
		o.Decode = func(ctx context.Context, read func(int) ([]byte, error), to codec.Target) error {
			<-told
			return codec.Decode(ctx, read, to)
		}
	})

	for _, p := range src.seals(5) {
		n.Advance(p.entry)
	}

	last := src.points[4]
	n.Reconcile(src.group, kept([]*sourcePoint{src.points[1], last}))
	close(told)
	n.wait(last, false)
	n.awaitIdle()

	for i, p := range src.points {
		if i == 1 || p == last {
			n.check(p)
		} else {
			n.gone(p)
		}
	}
}

// TestSpaceComesBack keeps only the newest of many points that overwrite the same blocks.
func TestSpaceComesBack(t *testing.T) {
	src := newSource(t, 9)
	v := src.addVolume(1 << 20)
	n := newNode(t, vfs.NewMem(), src, nil)
	for range 14 {
		v.write(0, src.random(1<<20))
		p := src.seal()
		n.Advance(p.entry)
		n.wait(p, false)
		n.Reconcile(src.group, kept([]*sourcePoint{p}))
		n.awaitIdle()
	}

	if u := n.Usage(); u.BlocksLive != 256 || u.PackBytes > 10<<20 {
		t.Fatalf("%+v for a volume of 1 MiB", u)
	}

	n.check(src.points[len(src.points)-1])
}

//weir:race
func TestLeftGroupIsDropped(t *testing.T) {
	src := newSource(t, 10)
	src.addVolume(1 << 20)

	n := newNode(t, vfs.NewMem(), src, nil)
	for range 3 {
		src.mutate(5)
		p := src.seal()
		n.Advance(p.entry)
		n.wait(p, false)
	}

	n.Reconcile(src.group, nil)
	n.awaitIdle()
	for _, p := range src.points {
		n.gone(p)
	}

	if u := n.Usage(); u.BlocksLive != 0 || !n.Verified(src.group).IsZero() {
		t.Fatalf("%+v, verified %v", u, n.Verified(src.group))
	}

	n.Reconcile(src.group, kept(src.points))
	n.wait(src.points[2], false)
	for _, p := range src.points {
		n.check(p)
	}
}

type kepts []*sourcePoint

// TestCrash crashes before each operation while points are ingested, converted and forgotten. Every
// retained point offered before the crash reads back intact, and ingestion resumes.
func TestCrash(t *testing.T) {
	const seed = 21
	t.Log("seed", seed)
	src := newConvertingSource(t, seed)
	src.collide = true
	src.addVolume(200 << 10)
	rec := durabletest.New(t, seed)
	rec.Stride = 3

	var mu sync.Mutex
	var now kepts
	rec.See = func() any {
		mu.Lock()
		defer mu.Unlock()
		return now
	}

	n := newNode(t, rec, src, func(o *Options) { o.builderBytes, o.Workers = 30<<10, 1 })
	rec.Start()

	var keep []*sourcePoint
	for i := range 8 {
		src.mutate(3)
		src.convertSome()
		p := src.seal()
		keep = append(keep, p)
		n.Advance(p.entry)
		n.wait(p, false)

		if i%3 == 2 {
			keep = keep[1:]
		}

		mu.Lock()
		now = slices.Clone(keep)
		mu.Unlock()

		if i%3 == 2 {
			n.Reconcile(src.group, kept(keep))
			n.awaitIdle()
		}
	}

	crashes := rec.Stop()
	n.close()
	for _, c := range crashes {
		after(t, src, c)
	}
}

// after opens the state left by a crash, checks it, and continues from there.
func after(t *testing.T, src *source, c durabletest.Crash) {
	t.Helper()
	n := newNode(t, c.FS, src, nil)
	for _, p := range c.Seen.(kepts) {
		n.check(p)
	}

	for _, p := range src.points {
		if _, err := n.Point(p.point); err == nil {
			n.check(p) // ingested but not reported before the crash, or not forgotten yet
		} else if !errors.Is(err, ErrNotIngested) {
			t.Fatalf("operation %d, point %d: %v", c.Op, p.entry.Number, err)
		}
	}

	for _, p := range src.points {
		n.Advance(p.entry)
	}

	last := src.points[len(src.points)-1]
	n.wait(last, false)
	n.check(last)
	n.Reconcile(src.group, kept([]*sourcePoint{last}))
	n.awaitIdle()
	n.check(last)
	n.close()
}

// TestLeavingCutOff stops a node while it drops the newest point of a group that it has left. The
// remains of the point are not offered, and are not mixed into the group's data when it returns.
func TestLeavingCutOff(t *testing.T) {
	src := newSource(t, 22)
	src.addVolume(1 << 20)
	n := newNode(t, vfs.NewMem(), src, nil)
	first := src.seals(1)[0]
	n.Advance(first.entry)
	n.wait(first, false)
	n.close()

	db, err := index.Open(n.fs.PathJoin(n.opt.Dir, "index"), index.Options{FS: n.fs})
	if err != nil {
		t.Fatal(err)
	}

	func() {
		defer func() { _ = recover() }()
		_ = db.ForgetLast(src.group, first.entry.Number, func() { panic("the process ends here") })
	}()

	if err := db.Close(); err != nil {
		t.Fatal(err)
	}

	n.open()
	n.gone(first)
	if p := n.Verified(src.group); !p.IsZero() {
		t.Errorf("verified: %v", p)
	}

	n.Reconcile(src.group, kept(src.points))

	for range 3 {
		last := src.points[len(src.points)-1]
		n.Advance(last.entry)
		n.wait(last, false)
		n.awaitIdle()
		n.check(last)
		n.check(first)
		src.seals(1)
	}

	n.Reconcile(src.group, nil)
	n.awaitIdle()
	if u := n.Usage(); u.BlocksLive != 0 {
		t.Errorf("%+v when the group has left", u)
	}
}
