package intercept

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/mirror/mirrortest"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/tests/testenv"
)

// site is two groups on one disk, and a provider that commits their epochs.
type site struct {
	t      *testing.T
	groups [2]*Group
	ctx    context.Context // ends when a commit fails
	stop   func()

	mu    sync.Mutex
	heads [2]map[ident.VolumeID][]byte
	whole [2]bool // the head contains all of "web"
}

func openSite(t *testing.T, opt Options, open func(string, Options) (*Group, error)) *site {
	t.Helper()
	s := &site{t: t}
	for i := range s.groups {
		g, err := open(fmt.Sprint("/data/group", i), opt)
		if err != nil {
			t.Fatal(err)
		}
		s.groups[i] = g
	}
	s.stop = func() {}
	return s
}

func (s *site) close() {
	s.stop()
	for _, g := range s.groups {
		_ = g.Close()
	}
}

// replicate commits until close.
func (s *site) replicate() {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	s.ctx, s.stop = ctx, func() { cancel(); running.Wait() }

	for i, g := range s.groups {
		running.Go(func() {
			defer cancel()

			for {
				e, err := g.Next(ctx)
				if err != nil {
					return
				}
				p := ident.Point{Group: g.ID(), Timeline: g.Timeline(), End: e.End(), Digest: ident.Digest{1}}
				if g.MarkSent(e, p) != nil || s.take(i, e) != nil || g.Committed(e, p, nil, nil) != nil {
					g.MarkUnresolved(e)
					return
				}
				e.Release()
			}
		})
	}
}

// take applies an epoch to the previous point by volume ID, as a provider does.
func (s *site) take(i int, e *Epoch) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	head, whole := map[ident.VolumeID][]byte{}, false
	for _, v := range e.Volumes() {
		whole = whole || v.Name == "web" && !v.Partial
		if v.Size > 64*mib {
			continue
		}

		head[v.ID] = s.heads[i][v.ID]
		if head[v.ID] == nil {
			head[v.ID] = make([]byte, v.Size)
		} else if v.Created {
			s.t.Errorf("%s begins with zeroes, and the provider has content under its ID", v.Name)
		}

		for _, x := range v.Extents {
			if err := v.New.ReadAt(head[v.ID][x.Off:x.Off+x.Len], x.Off); err != nil {
				return err
			}
		}
	}

	if s.whole[i] && !whole && !s.whole[1-i] {
		s.t.Error("no group's newest point has the volume")
	}

	s.heads[i], s.whole[i] = head, whole
	return nil
}

// move moves the volume to the other group, and drops the old copy.
func (s *site) move(h *Handle, report func()) (RegroupStats, error) {
	from, to := s.groups[0], s.groups[1]
	if h.Volume().group == to {
		from, to = to, from
	}

	moved, err := h.Volume().Regroup(s.ctx, to, RegroupOptions{Lists: new(sync.Mutex), Report: func(_, _ int64) { report() }})
	if err != nil {
		return moved, err
	}

	report()
	if err := errors.Join(from.Commit(s.ctx), to.Commit(s.ctx)); err != nil {
		return moved, err
	}
	return moved, from.HiddenVolumes()[0].Drop()
}

func movingSite(t *testing.T, size int64) (*site, *Handle) {
	opt := testOptions()
	opt.FS, opt.LogBudget, opt.foreground = vfstest.NewMem(1), 32*mib, true
	s := openSite(t, opt, Create)
	t.Cleanup(s.close)
	h := mustCreateVolume(t, s.groups[0], "web", size).Handle()
	s.replicate()
	must(t, s.groups[0].Commit(s.ctx))
	return s, h
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// anyWrite changes part of want, which starts at offset base, with a random one of the calls that
// frontends make.
func anyWrite(h *Handle, turn target.Turn, rng *rand.Rand, want []byte, base int64) (err error) {
	off := rng.IntN(len(want))
	p := want[off:min(len(want), off+1+rng.IntN(9000))]

	at, fua := base+int64(off), rng.IntN(4) == 0
	var d target.Device = h
	if rng.IntN(2) == 0 {
		d = turn
		turn.Take()
		defer func() {
			turn.Leave()
			err = errors.Join(err, turn.Await(fua))
		}()
	}

	copy(p, fill(byte(1+rng.IntN(255)), len(p)))

	switch rng.IntN(6) {
	case 0:
		clear(p)
		return d.Trim(at, int64(len(p)), fua)
	case 1:
		clear(p)
		return d.WriteZeroes(at, int64(len(p)), 0)
	case 2, 3:
		ops := []target.WriteOp{{Data: p, Off: at, FUA: fua}}
		target.WriteBatch(d, ops)
		return ops[0].Err
	}

	return d.WriteAt(p, at, fua)
}

// Hosts write and read without errors while the volume moves back and forth, and some group's
// newest point always contains it (G21).
func TestMoveUnderWrites(t *testing.T) {
	const hosts, part = 4, 100 * 512 * 3 // parts share blocks
	s, h := movingSite(t, hosts*part+512)
	seed, want := testenv.Seed(t), make([]byte, h.Size())
	t.Logf("seed %d", seed)

	var writing sync.WaitGroup
	var over atomic.Bool
	for i := range int64(hosts) {
		writing.Go(func() {
			rng, turn, own, got := rand.New(rand.NewPCG(seed, uint64(i))), h.Turn(nil), want[i*part:][:part], make([]byte, part)
			for !over.Load() {
				if err := errors.Join(anyWrite(h, turn, rng, own, i*part), h.ReadAt(got, i*part), h.Flush()); err != nil || !bytes.Equal(got, own) {
					t.Errorf("host %d does not read what it wrote: %v", i, err)
					return
				}
				time.Sleep(100 * time.Microsecond)
			}
		})
	}

	var err error
	for i := 0; i < 21 && err == nil; i++ {
		_, err = s.move(h, func() {})
	}

	over.Store(true)
	writing.Wait()
	must(t, errors.Join(err, s.groups[1].Commit(s.ctx)))
	s.stop()
	same(t, "volume", contentOf(t, volume(t, s.groups[1], "web")), want)
	same(t, "provider", s.heads[1][h.Volume().ID()], want)
}

// After a power loss, or an error and a kill, at the k-th operation of two moves, one group has the
// volume with all acknowledged writes (G21).
//
//weir:race-soak-only
//weir:extra
func TestMoveCutOffAtEveryOperation(t *testing.T) {
	seed := testenv.Seed(t)
	t.Logf("seed %d", seed)
	for _, fault := range []error{vfstest.ErrPowerLost, syscall.EIO} {
		k := firstOf(t, 3)
		for cutMove(t, seed, k, fault, false) {
			k = nextOf(t, k, 3)
		}
		t.Logf("%v: %d operations", fault, k)
	}
}

// cutMove fails operation k. If mirrored is true, the groups run on a pair, and are recovered from
// the secondary.
func cutMove(t *testing.T, seed uint64, k int, fault error, mirrored bool) (fired bool) {
	fs, rng := vfstest.NewMem(seed+uint64(k)), rand.New(rand.NewPCG(seed, 0))
	opt := scenarioOptions(fs)
	opt.Cached = nil

	var pair *mirrortest.Pair
	if mirrored {
		pair = mirrortest.NewPair(t, fs, "/data", seed)
		opt.FS = pair
	}

	s := openSite(t, opt, Create)
	h := mustCreateVolume(t, s.groups[0], "web", 20<<10+512).Handle()
	sent := fill(7, int(h.Size()))
	must(t, h.WriteAt(sent, 0, false))
	s.replicate()
	ctx, cancel := context.WithCancel(s.ctx)
	defer cancel()

	s.ctx = ctx
	var ops atomic.Int64
	fs.SetHook(func(vfstest.Op) error {
		if ops.Add(1) != int64(k) {
			return nil
		}
		cancel()
		return fault
	})

	answered, failed := bytes.Clone(sent), false
	host := func() {
		if failed = failed || anyWrite(h, h.Turn(nil), rng, sent, 0) != nil; !failed {
			copy(answered, sent)
		}
	}

	_, err := s.move(h, host)
	if err == nil {
		_, err = s.move(h, host)
	}
	if fired = ops.Load() >= int64(k); !fired {
		must(t, err)
	}

	host()
	s.close()
	if opt.FS = fs.AfterKill(); errors.Is(fault, vfstest.ErrPowerLost) {
		opt.FS = fs.AfterPowerLoss()
	}
	if mirrored {
		opt.FS = pair.TakeOver(k%2 == 0)
	}

	s = openSite(t, opt, Open)
	defer s.close()

	_, err = RecoverRegroupings(s.groups[:])
	found := append(s.groups[0].Volumes(), s.groups[1].Volumes()...)
	if err != nil || len(found) != 1 || found[0].ID() != h.Volume().ID() || found[0].Name() != "web" {
		t.Fatalf("%v at %d: %d volumes, %v", fault, k, len(found), err)
	}
	if got := contentOf(t, found[0]); !bytes.Equal(got, sent) {
		same(t, fmt.Sprintf("%v at %d", fault, k), got, answered)
	}
	return fired
}

// Held writes are stored in arrival order, except those whose client has disconnected (G12).
func TestGateKeepsOrder(t *testing.T) {
	_, h := movingSite(t, mib)
	<-h.gate.hold()
	turns := make([]target.Turn, 9)
	for i := range turns {
		turns[i] = h.Turn(func() bool { return i == 8 })
		turns[i].Take()
	}

	turns[3].Leave()
	if !h.Waiting() {
		t.Error("a frontend is not told that writes wait")
	}

	h.gate.release()

	var writing sync.WaitGroup
	for _, i := range []int{8, 7, 6, 5, 4, 2, 1, 0} {
		writing.Go(func() {
			defer turns[i].Leave()
			if err := turns[i].WriteAt(fill(byte(i), 9-i), int64(i), false); errors.Is(err, target.ErrClosed) != (i == 8) {
				t.Errorf("write %d: %v", i, err)
			}
		})
	}

	writing.Wait()
	expect(t, "volume", h, 0, []byte{0, 1, 2, 2, 4, 5, 6, 7, 7})
}

// A move that blocks on the other group's log lets the volume's writes continue, and finishes
// later.
func TestStuckMoveHoldsNobody(t *testing.T) {
	s, h := movingSite(t, mib)
	must(t, h.WriteAt(fill(1, 4096), 4096, false))

	reports := 0
	moved := later(func() error {
		_, err := s.move(h, func() {
			if reports++; reports == 4 { // in the last round, before the copy's current position
				s.groups[1].Hold()
			}
			if reports == 2 || reports == 4 {
				_ = h.WriteAt(fill(2, 512), 0, false)
			}
		})
		return err
	})

	testenv.Until(t, "a write waits at the log", func() bool { return s.groups[1].log.Waiting() })
	for range 20 {
		must(t, h.WriteAt(fill(3, 512), 0, false))
		time.Sleep(time.Millisecond)
	}

	s.groups[1].Release()
	must(t, result(t, moved))
	expect(t, "volume", volume(t, s.groups[1], "web"), 0, fill(3, 512))
}

// A move does not read holes, including those that a host creates meanwhile.
func TestMoveSkipsHoles(t *testing.T) {
	dir := t.TempDir()
	s := openSite(t, testOptions(), func(name string, opt Options) (*Group, error) { return Create(dir+name, opt) })
	defer s.close()

	h := mustCreateVolume(t, s.groups[0], "web", 4<<30).Handle()
	s.replicate()
	must(t, errors.Join(h.WriteAt(fill(1, 512), 512*mib, false), h.WriteAt(fill(2, 512), 3<<30, false)))

	reports := 0
	moved, err := s.move(h, func() {
		if reports++; reports == 2 {
			must(t, h.Trim(0, 2<<30, false))
		}
	})
	if err != nil || moved.Copied > 4*copyStepBytes {
		t.Fatalf("%d bytes copied, %v", moved.Copied, err)
	}

	expect(t, "discarded", h, 512*mib, fill(0, 512))
	expect(t, "kept", h, 3<<30, fill(2, 512))
}

func TestMoveGivenUp(t *testing.T) {
	s, h := movingSite(t, mib)
	v := h.Volume()
	ctx, cancel := context.WithCancel(s.ctx)
	defer cancel()

	_, err := v.Regroup(ctx, s.groups[1], RegroupOptions{Report: func(_, _ int64) {
		_, twice := v.Regroup(ctx, s.groups[1], RegroupOptions{})
		for i, err := range []error{twice, v.Resize(2 * mib), s.groups[0].DeleteVolume("web")} {
			if !errors.Is(err, ErrBusy) {
				t.Errorf("change %d during the move: %v", i, err)
			}
		}
		cancel()
	}})
	if !errors.Is(err, context.Canceled) || h.Volume() != v || len(s.groups[1].HiddenVolumes()) > 0 {
		t.Fatalf("%v; hidden: %v", err, s.groups[1].HiddenVolumes())
	}

	must(t, v.Resize(2*mib))
	_, err = s.move(h, func() {})
	must(t, err)
}

// A host writes a counter to two groups alternately. No common point contains a later write without
// the earlier ones (G22).
func TestSealTogether(t *testing.T) {
	opt := testOptions()
	opt.FS, opt.foreground, opt.Cached = vfstest.NewMem(1), true, func(ident.VolumeID) bool { return true }
	s := openSite(t, opt, Create)
	defer s.close()

	volumes := []*Volume{mustCreateVolume(t, s.groups[0], "a", 4096), mustCreateVolume(t, s.groups[1], "b", 4096)}
	burst := func(from uint64, begun chan struct{}) (err error) {
		for n := from; n < from+60 && err == nil; n++ {
			if err = volumes[n%2].WriteAt(binary.LittleEndian.AppendUint64(nil, n), 0, false); n == from {
				close(begun)
			}
		}
		return err
	}

	for round := range uint64(100) {
		begun := make(chan struct{})
		host := later(func() error { return burst(round*60, begun) })
		<-begun
		ends, _, err := SealTogether(s.groups[:], "noon")
		must(t, errors.Join(err, result(t, host)))

		var counts, times [2]int64
		for i, g := range s.groups {
			e := next(t, g)
			if e.End() != ends[i] || e.Name() != "noon" {
				t.Fatalf("epoch %q ends at %d, not at %d", e.Name(), e.End(), ends[i])
			}
			counts[i], times[i] = int64(binary.LittleEndian.Uint64(take(t, e.Volumes()[0].New, 8))), e.SealedAt().UnixNano()
			commit(t, g, e)
		}

		if d := counts[0] - counts[1]; d < -1 || d > 1 || times[0] != times[1] {
			t.Fatalf("the points have the counts %v and the times %v", counts, times)
		}
	}

	s.groups[0].Hold()
	if _, _, err := SealTogether(s.groups[:], "held"); err != nil || !volumes[0].Waiting() || volumes[1].Waiting() {
		t.Fatalf("a moment has changed who is held: %v", err)
	}

	_, err := s.groups[1].BeginSpan()
	must(t, err)
	if ends, _, err := SealTogether(s.groups[:], "late"); !errors.Is(err, ErrBusy) || ends[0] != 0 {
		t.Fatalf("inside a span: ends %v, %v", ends, err)
	}
}
