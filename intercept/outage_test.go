package intercept

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
	"github.com/weirstor/weir/tests/testenv"
)

// Values of a freeSpace. Each leaves enough for the log and the bases.
const (
	plentyFree = 0
	littleFree = 2 << 30 // shadows keep no content for deltas
	lastFree   = 1 << 30 // they keep only that for snapshots
)

// freeSpace is the number of free bytes that a disk reports.
type freeSpace struct {
	atomic.Int64
	ofPartner bool // it is the disk of the secondary of a pair, and the primary's has plenty
}

// apply returns opt with a disk that reports f.
func (f *freeSpace) apply(opt Options) Options {
	opt.FS = reportingDisk{FS: opt.FS, free: f}
	opt.lastBytes = littleFree
	return opt
}

type reportingDisk struct {
	vfs.FS
	free *freeSpace
}

func (d reportingDisk) Free(dir string) (int64, bool) {
	if d.free.ofPartner {
		return plentyFree, false
	}
	return d.FreeOnBoth(dir)
}

func (d reportingDisk) FreeOnBoth(string) (int64, bool) {
	n := d.free.Load()
	return n, n != plentyFree
}

// applyEpoch returns what a provider that has before would make of e. It checks every block of both
// views against that. With mayLack, the content of a block may be unavailable unless the epoch must
// send it; its leaf must still be right.
func applyEpoch(e *Epoch, before contents, mayLack bool) (contents, error) {
	after := make(contents)
	for _, v := range e.Volumes() {
		content := make([]byte, v.Size)
		copy(content, before[v.Name])
		if err := checkView(v.Old, content, mayLack); err != nil {
			return nil, fmt.Errorf("old view of %s: %w", v.Name, err)
		}

		for _, x := range v.Extents {
			if err := v.New.ReadAt(content[x.Off:x.Off+x.Len], x.Off); err != nil {
				return nil, err
			}
		}

		if err := checkView(v.New, content, mayLack); err != nil {
			return nil, fmt.Errorf("new view of %s: %w", v.Name, err)
		}

		after[v.Name] = content
	}

	return after, nil
}

func checkView(v View, want []byte, mayLack bool) error {
	leaves := make([]leaf.Leaf, alignUp(int64(len(want)))/leaf.BlockSize)
	hashing := v.(*view).base.hashing()
	if err := v.(LeafView).Leaves(hashing.Scheme, leaves, 0); err != nil {
		return err
	}

	for i, block := range slices.Collect(slices.Chunk(want, leaf.BlockSize)) {
		got := make([]byte, len(block))
		err := v.ReadAt(got, int64(i)*leaf.BlockSize)
		switch {
		case err != nil && !(mayLack && isDamage(err)):
			return err
		case err == nil && !bytes.Equal(got, block):
			return fmt.Errorf("block %d has the wrong content", i)
		case err != nil && leaves[i] == leaf.Bad && hashing.Stale.Contains(int64(i)): // it cannot be hashed again
		case leaves[i] != hashing.Scheme.Of(int64(i), block):
			return fmt.Errorf("block %d has the wrong leaf", i)
		}
	}

	return nil
}

// shortage is the part of a scenario in which the disk runs short of space while later writes
// overtake the epoch in flight.
type shortage struct {
	free      freeSpace
	provider  map[ident.Seq]contents // by the end of the point
	abandoned int
}

func newOutageScenario(t *testing.T) *scenario {
	return &scenario{t: t, local: true, outage: &shortage{provider: make(map[ident.Seq]contents)}}
}

// runOutage begins during the first sync of d.
func (s *scenario) runOutage(a, b, d *Volume) error {
	ctx, cancel := context.WithTimeout(context.Background(), testenv.WaitLimit)
	defer cancel()

	overwrite := func(name string) error {
		if err := s.writes(a, b); err != nil {
			return err
		}

		for off := int64(1000); off < d.Size(); off += d.Size() / imageUnits {
			if err := s.h.put(d, off, s.pattern(5000), false); err != nil {
				return err
			}
		}

		if err := s.seal(name); err != nil {
			return err
		}
		return s.destaged(ctx, s.lastSeal())
	}

	rounds := []struct {
		free int64
		name string
	}{{lastFree, ""}, {littleFree, ""}, {lastFree, ""}, {plentyFree, ""}, {lastFree, "named"}, {littleFree, ""}}

	for i, round := range rounds {
		s.step = fmt.Sprintf("round %d of the outage", i)
		s.outage.free.Store(plentyFree)
		if err := overwrite(round.name); err != nil {
			return err
		}

		e, err := s.group.Next(ctx)
		if err != nil {
			return err
		}

		s.outage.free.Store(round.free)
		err = overwrite("")
		if err == nil {
			err = s.deliver(s.group, e, true)
		}

		e.Release()
		if err != nil {
			return err
		}
	}

	return nil
}

// deliver commits e, or abandons it if its content was given up. With known, the history still has
// the writes up to e's end.
func (s *scenario) deliver(g *Group, e *Epoch, known bool) error {
	after, err := applyEpoch(e, s.outage.provider[g.Ledger().Committed.End], true)
	if errors.Is(err, ErrGivenUp) && e.Name() == "" {
		s.outage.abandoned++
		g.Abandon(e)
		g.Requeue(e)
		return nil
	}

	if err != nil {
		if s.fault == nil {
			s.t.Errorf("%s: %v", s.step, err)
		}
		return err
	}

	if writes, sealed := s.points[e.End()]; known && sealed {
		s.checkPoint(e, after, writes)
	}

	s.outage.provider[e.End()] = after
	p := ident.Point{Group: g.ID(), Timeline: g.Timeline(), End: e.End()}
	if err := g.MarkSent(e, p); err != nil {
		return err
	}
	return g.Committed(e, p, nil, nil)
}

// checkPoint compares the complete volumes of a point with the first writes of the history.
func (s *scenario) checkPoint(e *Epoch, got contents, writes int) {
	want := make(contents)
	for _, v := range e.Volumes() {
		want[v.Name] = s.h.begin(v.Name, v.Size)
	}

	for _, w := range s.h.writes[:writes] {
		want.apply(w)
	}

	for _, v := range e.Volumes() {
		if !v.Partial {
			same(s.t, s.step+": point of "+v.Name, got[v.Name], want[v.Name])
		}
	}
}

// catchUp checks that the provider gets exactly the content of a recovered group.
func (s *scenario) catchUp(g *Group, what string) {
	t := s.t
	t.Helper()

	if g.Ledger().Sent != nil {
		if err := g.ResolveSent(s.rng.IntN(2) == 0, nil, nil); err != nil {
			t.Fatalf("%s: %v", what, err)
		}
	}

	end := seal(t, g, "")
	for g.Ledger().Committed.End < end || g.firstSyncs.any() {
		e := next(t, g)
		err := s.deliver(g, e, false)
		e.Release()
		if err != nil {
			t.Fatalf("%s: catching up: %v", what, err)
		}
	}

	for _, v := range g.Volumes() {
		same(t, what+": the provider's "+v.Name(), s.outage.provider[g.Ledger().Committed.End][v.Name()], contentOf(t, v))
	}
}

// Power is lost, the process dies or an operation fails while shadows give up content and epochs
// are abandoned. No write is lost, and the provider catches up.
//
//weir:race-soak-only
func TestShortOfSpaceAtEveryOperation(t *testing.T) {
	seed, rng := testenv.Seed(t), testenv.Rand(t)
	stride := 3
	if testing.Short() {
		stride = 29
	}

	for k := firstOf(t, stride); ; k = nextOf(t, k, stride) {
		s := newOutageScenario(t)
		fault := []error{vfstest.ErrPowerLost, vfstest.ErrPowerLost, syscall.EIO, syscall.ENOSPC}[rng.IntN(4)]
		fired, err := s.crashAt(seed, k, fault)
		if !fired {
			if err != nil || s.outage.abandoned != 2 {
				t.Fatalf("without a fault: %s: %v; %d epochs were abandoned", s.step, err, s.outage.abandoned)
			}
			t.Logf("%d operations", k)
			return
		}

		what := fmt.Sprintf("seed %d, %v at operation %d, %s (%v)", seed, fault, k, s.step, err)
		m := s.fs.AfterKill()
		if rng.IntN(3) > 0 {
			m = s.crashInRecovery(s.fs.AfterPowerLoss(), what)
		}

		s.verify(m, s.h.flushed, what)
		s.verify(m.AfterPowerLoss(), s.h.flushed, what+", and again")
	}
}
