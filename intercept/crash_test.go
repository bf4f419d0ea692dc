package intercept

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/firstsync"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
	"github.com/weirstor/weir/tests/testenv"
)

// scenario runs a fixed sequence of operations until it ends or one fails: create, adopt, append,
// flush, batch, seal, commit with pieces of the initial sync, destage, overflow, recycle, resize,
// delete, reopen.
type scenario struct {
	t   *testing.T
	fs  *vfstest.Mem
	rng *rand.Rand
	h   history

	name string // distinguishes groups on one disk
	pool *Pool  // nil for no pool
	// mirror, unless nil, is the file system through which the group uses fs. A mirror refuses
	// adoption, so the volume that is otherwise adopted is then an ordinary one.
	mirror vfs.FS

	group     *Group
	created   bool                 // Create has returned
	volumes   []string             // volumes whose creation has returned
	adopted   map[ident.Seq][]byte // the provider's copy of the adopted volume after each epoch taken
	committed ident.Point          // Committed has returned for it
	sent      ident.Point          // MarkSent has returned for it, Committed has not
	sentAt    int                  // minimum number of writes in sent
	local     bool                 // most of the time without replication: epochs are destaged as they are sealed
	stable    bool                 // the volumes have the default write mode in place of cached writes
	outage    *shortage            // unless nil, runOutage replaces the usual sequence
	points    map[ident.Seq]int    // number of writes at the end of each sealed epoch
	step      string
	stopped   chan struct{} // closed when the fault fires
	fault     error
}

const scenarioDir = "/data/group"

func scenarioOptions(m *vfstest.Mem) Options {
	return Options{
		FS:           m,
		LogBudget:    6 * 64 << 10,
		SegmentBytes: 64 << 10,
		SpaceWait:    500 * time.Millisecond,
		retry:        10 * time.Millisecond,
		foreground:   true,
		pieceMin:     firstsync.UnitBytesMin,
		pieceMax:     firstsync.UnitBytesMin,
		Cached:       func(ident.VolumeID) bool { return true }, // a power loss then loses more
	}
}

func (s *scenario) options(m *vfstest.Mem) Options {
	opt := scenarioOptions(m)
	if s.pool != nil {
		opt = crowdedOptions(m, s.pool)
	}
	if s.stable {
		opt.Cached = nil
	}
	if s.mirror != nil && m == s.fs {
		opt.FS = s.mirror
	}
	if s.outage != nil {
		opt = s.outage.free.apply(opt)
	}
	return opt
}

// imageUnits is the length of the adopted image. The second unit is a hole.
const imageUnits = 3

// makeImage makes the image that is adopted.
func (s *scenario) makeImage() {
	image := make([]byte, imageUnits*firstsync.UnitBytesMin)
	for i := range imageUnits {
		if i != 1 {
			copy(image[i*firstsync.UnitBytesMin+700:], s.pattern(9000))
		}
	}
	putImageAt(s.t, s.fs, imagePath+s.name, image)
	s.h.initial = contents{"d": image}
}

// pattern returns n bytes that differ from those of every other call.
func (s *scenario) pattern(n int) []byte {
	p := make([]byte, n)
	for i := range p {
		p[i] = byte(1 + s.rng.IntN(255))
	}
	return p
}

// run returns the error that ended the scenario.
func (s *scenario) run() (err error) {
	defer func() {
		if s.group != nil {
			_ = s.group.Close()
			s.group = nil
		}
	}()

	s.step = "create"
	if s.group, err = Create(scenarioDir+s.name, s.options(s.fs)); err != nil {
		return err
	}

	s.created = true
	if s.pool != nil {
		defer s.endWaitsAfterFault(s.group)()
	}

	s.group.SetReplication(!s.local)
	a, err := s.add(VolumeSpec{Name: "a", Size: 40 << 10, BlockSize: 512})
	if err != nil {
		return err
	}

	b, err := s.add(VolumeSpec{Name: "b", Size: 32<<10 + 512, BlockSize: 512})
	if err != nil {
		return err
	}

	s.step = "adopt"
	adopted := VolumeSpec{Name: "d", BlockSize: 512, Adopt: imagePath + s.name}
	if s.mirror != nil {
		adopted.Adopt, adopted.Size = "", imageUnits*firstsync.UnitBytesMin
	}

	d, err := s.add(adopted)
	if err != nil {
		return err
	}
	if s.outage != nil {
		return s.runOutage(a, b, d)
	}

	for round := range 6 {
		s.step = fmt.Sprintf("round %d: write", round)
		if err := s.writes(a, b); err != nil {
			return err
		}
		if err := s.h.put(d, s.rng.Int64N(d.Size()-5000), s.pattern(1+s.rng.IntN(5000)), false); err != nil {
			return err
		}

		if round == 1 {
			s.step = "resize"
			if err := b.Resize(40 << 10); err != nil {
				return err
			}
		}

		s.step = fmt.Sprintf("round %d: seal", round)
		if err := s.seal(map[int]string{2: "named"}[round]); err != nil {
			return err
		}

		if round%2 == 1 {
			s.step = fmt.Sprintf("round %d: commit", round)
			if err := s.commit(); err != nil {
				return err
			}
		}

		if round == 3 {
			s.step = "reopen"
			err := s.group.Close()
			s.group = nil

			if err != nil {
				return err
			}
			if s.group, err = Open(scenarioDir+s.name, s.options(s.fs)); err != nil {
				return err
			}
			if s.pool != nil {
				defer s.endWaitsAfterFault(s.group)()
			}

			s.group.SetReplication(!s.local)
			if a, err = s.group.Volume("a"); err != nil {
				return err
			}
			if b, err = s.group.Volume("b"); err != nil {
				return err
			}
			if d, err = s.group.Volume("d"); err != nil {
				return err
			}
		}
	}

	s.step = "delete"
	c, err := s.group.CreateVolume(VolumeSpec{Name: "c", Size: 8 << 10})
	if err != nil {
		return err
	}
	if err := s.h.put(c, 7, s.pattern(100), false); err != nil {
		return err
	}
	if err := s.group.DeleteVolume("c"); err != nil {
		return err
	}
	if err := s.seal(""); err != nil {
		return err
	}
	if err := s.commit(); err != nil {
		return err
	}

	s.step = "close"
	err = s.group.Close()
	s.group = nil
	return err
}

// add creates a volume that must exist from then on.
func (s *scenario) add(spec VolumeSpec) (*Volume, error) {
	v, err := s.group.CreateVolume(spec)
	if err == nil {
		s.volumes = append(s.volumes, spec.Name)
	}
	return v, err
}

func (s *scenario) seal(name string) error {
	end, err := s.group.Seal(context.Background(), name)
	if err == nil {
		s.points[end] = len(s.h.writes)
	}
	return err
}

// writes does a round of writes to both volumes, enough to fill a segment occasionally.
func (s *scenario) writes(a, b *Volume) error {
	for i := range 6 {
		v := []*Volume{a, b}[i%2]
		n := 1 + s.rng.IntN(9000)
		if err := s.h.put(v, s.rng.Int64N(v.Size()-int64(n)), s.pattern(n), i == 2); err != nil {
			return err
		}
	}

	if err := s.h.batch(a, []int64{0, 5000, 4096}, [][]byte{s.pattern(4096), s.pattern(512), s.pattern(1500)}); err != nil {
		return err
	}
	if err := s.h.flush(a.Flush); err != nil {
		return err
	}
	if err := s.h.zero(b, 1000, 6000, true); err != nil {
		return err
	}
	if err := s.h.put(b, 4096, make([]byte, 8192), false); err != nil {
		return err
	}
	return s.h.put(a, 20_000, s.pattern(3000), false)
}

// endWaitsAfterFault fails the log of g soon after the fault has fired, until the returned function
// is called. In a pool, a write waits a minute for space, because its neighbours may be slow. After
// the fault no space becomes free, so it would wait that long.
func (s *scenario) endWaitsAfterFault(g *Group) (stop func()) {
	done := make(chan struct{})
	var watcher sync.WaitGroup
	watcher.Go(func() {
		select {
		case <-s.stopped:
		case <-done:
			return
		}
		select {
		case <-time.After(scenarioOptions(nil).SpaceWait):
			g.log.Fail(s.fault)
		case <-done:
		}
	})

	return func() {
		close(done)
		watcher.Wait()
	}
}

// commit takes the next epoch through to its commit and waits until it is in the base.
func (s *scenario) commit() error {
	ctx, cancel := context.WithTimeout(context.Background(), testenv.WaitLimit)
	defer cancel()
	defer func() {
		if ctx.Err() != nil { // the caller would take the error for an effect of the injected fault
			s.t.Errorf("the group neither made progress nor failed in step %q", s.step)
		}
	}()

	if s.local {
		if err := s.destaged(ctx, s.lastSeal()); err != nil || s.rng.IntN(2) == 0 {
			return err
		}
		s.group.SetReplication(true) // catch up occasionally
		defer s.group.SetReplication(false)
	}

	e, err := s.group.Next(ctx)
	if err != nil {
		return err
	}
	defer e.Release()

	p := ident.Point{Group: s.group.ID(), Timeline: s.group.Timeline(), End: e.End()}
	if err := readAll(e); err != nil {
		return err
	}
	if err := s.noteAdopted(e); err != nil {
		return err
	}

	if _, known := s.points[e.End()]; !known { // sealed because of its size
		if err := s.findPoint(e); err != nil {
			return err
		}
	}

	s.sent, s.sentAt = p, s.h.acked
	if e.End() != s.lastSeal() {
		s.sentAt = 0 // more was sealed after it
	}

	if err := s.group.MarkSent(e, p); err != nil {
		s.sent = ident.Point{}
		return err
	}

	if err := s.group.Committed(e, p, nil, nil); err != nil {
		return err
	}

	s.committed, s.sent = p, ident.Point{}
	s.h.flushed = max(s.h.flushed, s.sentAt)
	e.Release()
	return s.destaged(ctx, p.End)
}

// destaged waits until the base has everything up to seq.
func (s *scenario) destaged(ctx context.Context, seq ident.Seq) error {
	for {
		s.group.stacks.Lock()
		changed, first := s.group.stacks.changed, s.group.stacks.current.Load().layers[0].first
		s.group.stacks.Unlock()

		if first > seq {
			return nil
		}
		if err := s.group.Err(); err != nil {
			return err
		}

		select {
		case <-changed:
		case <-s.stopped:
			return s.fault
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (s *scenario) lastSeal() ident.Seq {
	s.group.sealer.Lock()
	defer s.group.sealer.Unlock()
	return s.group.sealer.end
}

// readAll reads an epoch as a packager would.
func readAll(e *Epoch) error {
	for _, v := range e.Volumes() {
		for _, x := range v.Extents {
			p := make([]byte, x.Len)
			if err := v.Old.ReadAt(p, x.Off); err != nil {
				return err
			}
			if err := v.New.ReadAt(p, x.Off); err != nil {
				return err
			}
		}
	}

	return nil
}

// findPoint records after how many writes the volumes, except the adopted one, had their content at
// the end of e.
func (s *scenario) findPoint(e *Epoch) error {
	got, want := make(contents), make(contents)
	for _, v := range e.Volumes() {
		if v.Name == "d" {
			continue
		}
		got[v.Name], want[v.Name] = make([]byte, v.Size), make([]byte, v.Size)
		if err := v.New.ReadAt(got[v.Name], 0); err != nil {
			return err
		}
	}

	n := 0
	for ; n < len(s.h.writes) && !got.equal(want); n++ {
		want.apply(s.h.writes[n])
	}

	if !got.equal(want) {
		s.t.Errorf("the epoch that ends at %d is no prefix of the writes", e.End())
	}

	s.points[e.End()] = n
	return nil
}

// noteAdopted records the provider's copy of the adopted volume once e is committed.
func (s *scenario) noteAdopted(e *Epoch) error {
	for _, v := range e.Volumes() {
		if v.Name == "d" {
			p := make([]byte, v.Size)
			s.adopted[e.End()] = p
			return v.New.ReadAt(p, 0)
		}
	}
	return nil
}

// verify opens the group on m and checks its content. least is the number of writes that must have
// survived.
func (s *scenario) verify(m *vfstest.Mem, least int, what string) {
	t := s.t
	t.Helper()
	g, err := Open(scenarioDir+s.name, s.options(m))
	if !s.created && errors.Is(err, ErrNotGroup) {
		return
	}
	if err != nil {
		t.Fatalf("%s: open: %v", what, err)
	}
	defer func() {
		if err := g.Close(); err != nil {
			t.Fatalf("%s: close: %v", what, err)
		}
	}()

	for _, name := range s.volumes {
		if _, err := g.Volume(name); err != nil {
			t.Fatalf("%s: %v", what, err)
		}
	}

	n := s.h.prefix(t, g, least, what)
	if s.outage != nil {
		s.catchUp(g, what)
		s.goOn(g, n, what)
		return
	}

	s.checkOld(g, what)
	ledger := g.Ledger()
	switch {
	case ledger.Committed == s.committed && ledger.Sent == nil && s.sent.IsZero():
	case ledger.Committed == s.committed && ledger.Sent != nil && (s.sent.IsZero() || *ledger.Sent == s.sent):
	case ledger.Committed.End > s.committed.End && ledger.Sent == nil: // Committed was under way
	default:
		t.Fatalf("%s: ledger %+v, want committed %v and sent %v", what, ledger, s.committed, s.sent)
	}

	s.goOn(g, n, what)
}

// checkOld checks that the next epoch begins with the state at the last committed point.
func (s *scenario) checkOld(g *Group, what string) {
	t := s.t
	t.Helper()
	if g.Ledger().Sent != nil {
		return
	}
	if _, err := g.Seal(context.Background(), ""); err != nil {
		t.Fatalf("%s: seal: %v", what, err)
	}
	if p := g.Pending(); p.Epochs == 0 && !p.Overflow {
		return
	}

	writes, ok := s.points[g.Ledger().Committed.End]
	if !ok {
		t.Fatalf("%s: committed at %d, which was never sealed", what, g.Ledger().Committed.End)
	}

	e := next(t, g)
	defer g.Requeue(e)

	want := make(contents)
	for _, v := range e.Volumes() {
		want[v.Name] = make([]byte, v.Size)
	}

	for _, w := range s.h.writes[:writes] {
		want.apply(w)
	}

	if d := want["d"]; d != nil { // the provider may not have all of this volume yet
		clear(d)
		copy(d, s.adopted[g.Ledger().Committed.End])
	}

	for _, v := range e.Volumes() {
		old, now := make([]byte, v.Size), make([]byte, v.Size)
		if err := errors.Join(v.Old.ReadAt(old, 0), v.New.ReadAt(now, 0)); err != nil {
			t.Fatalf("%s: view of %s: %v", what, v.Name, err)
		}
		same(t, what+": old view of "+v.Name, old, want[v.Name])
		for _, x := range v.Extents {
			copy(old[x.Off:x.Off+x.Len], now[x.Off:])
		}
		same(t, what+": old view and extents of "+v.Name, old, now)
	}
}

// goOn checks that a recovered group works. It truncates the history to the recovered state, so
// that a later verify detects lost writes that reappear.
func (s *scenario) goOn(g *Group, n int, what string) {
	t := s.t
	t.Helper()
	v, err := g.Volume("a")
	if err != nil {
		return // the crash came before the volume was created
	}

	s.h = history{initial: s.h.initial, writes: s.h.writes[:n:n], acked: n, flushed: n}
	h := &s.h
	if err := h.put(v, 0, s.pattern(5000), true); err != nil {
		t.Fatalf("%s: write after recovery: %v", what, err)
	}
	if _, err := g.Seal(context.Background(), ""); err != nil {
		t.Fatalf("%s: seal after recovery: %v", what, err)
	}

	h.prefix(t, g, len(h.writes), what+", written on")
}

// runWith runs the scenario on a new file system with a hook.
func (s *scenario) runWith(seed uint64, hook func(vfstest.Op) error) error {
	s.prepare(vfstest.NewMem(seed), seed, make(chan struct{}))
	s.fs.SetHook(hook)
	return s.run()
}

func (s *scenario) prepare(m *vfstest.Mem, seed uint64, stopped chan struct{}) {
	s.fs, s.stopped = m, stopped
	s.points = map[ident.Seq]int{0: 0}
	s.adopted = make(map[ident.Seq][]byte)
	s.rng = rand.New(rand.NewPCG(seed, 1))
	if s.mirror == nil {
		s.makeImage()
	}
}

// crashAt runs the scenario with operation k failing. fired reports whether that operation was
// reached.
func (s *scenario) crashAt(seed uint64, k int, fault error) (fired bool, err error) {
	n := 0
	err = s.runWith(seed, func(op vfstest.Op) error {
		if n++; n != k {
			return nil
		}
		fired = true
		s.fault = fmt.Errorf("operation %d, %s %s: %w", op.Number, op.Name, op.Path, fault)
		if errors.Is(fault, vfstest.ErrPowerLost) {
			close(s.stopped)
		}
		return s.fault
	})
	return fired, err
}

// strideOf returns the distance between the operations that a test fails: n, or 1 when WEIR_SOAK is
// set.
func strideOf(n int) int {
	if os.Getenv("WEIR_SOAK") != "" {
		return 1
	}
	return n
}

// firstOf picks the first operation to fail at random.
func firstOf(t *testing.T, n int) int { return 1 + testenv.Rand(t).IntN(strideOf(n)) }

// nextOf reports that the run with a fault at operation k has ended, and returns the next operation
// to fail.
func nextOf(t *testing.T, k, n int) int {
	t.Helper()
	testenv.Progress(t, "operation %d", k)
	return k + strideOf(n)
}

// Power is lost at the k-th operation, for every k. The volumes hold a prefix of the writes that
// includes all flushed ones, and in the default write mode all acknowledged ones (G1, G2).
//
//weir:race-soak-only
func TestPowerLossAtEveryOperation(t *testing.T) {
	seed := testenv.Seed(t)
	t.Logf("seed %d", seed)

	// The kinds of runs differ in their number of operations. Each run draws one of those that
	// have not reached their end yet.
	kinds := []scenario{{}, {local: true}, {stable: true}, {local: true, stable: true}}
	for k := firstOf(t, 5); len(kinds) > 0; k = nextOf(t, k, 5) {
		i := testenv.Rand(t).IntN(len(kinds))
		s := &scenario{t: t, local: kinds[i].local, stable: kinds[i].stable}
		fired, err := s.crashAt(seed, k, vfstest.ErrPowerLost)
		if !fired {
			if err != nil {
				t.Fatalf("without a fault: %s: %v", s.step, err)
			}
			kinds = slices.Delete(kinds, i, i+1)
			continue
		}

		what := fmt.Sprintf("seed %d, power lost at operation %d, %s, local %v, stable %v",
			seed, k, s.step, s.local, s.stable)
		m := s.crashInRecovery(s.fs.AfterPowerLoss(), what)
		s.verify(m, s.h.flushed, what)
		s.verify(m.AfterPowerLoss(), s.h.flushed, what+", and again")
	}
}

// crashInRecovery loses power again while the group is being opened, at a random operation.
func (s *scenario) crashInRecovery(m *vfstest.Mem, what string) *vfstest.Mem {
	s.t.Helper()
	at := 1 + s.rng.IntN(40) // the files are synced first
	fired := false
	m.SetHook(func(op vfstest.Op) error {
		if op.Number < at || fired {
			return nil
		}
		fired = true
		return vfstest.ErrPowerLost
	})

	g, err := Open(scenarioDir+s.name, s.options(m))
	if err == nil {
		_ = g.Close() // fails if power is lost during Close
	} else if !errors.Is(err, vfstest.ErrPowerLost) && !errors.Is(err, ErrNotGroup) {
		s.t.Fatalf("%s: open: %v", what, err)
	}

	return m.AfterPowerLoss()
}

// The process dies at the k-th operation. All acknowledged writes survive (G1).
//
//weir:race-soak-only
//weir:extra
func TestKillAtEveryOperation(t *testing.T) {
	seed := testenv.Seed(t)
	t.Logf("seed %d", seed)

	for k := firstOf(t, 8); ; k = nextOf(t, k, 8) {
		s := &scenario{t: t}
		fired, _ := s.crashAt(seed, k, vfstest.ErrPowerLost)
		if !fired {
			break
		}
		what := fmt.Sprintf("seed %d, killed at operation %d, %s", seed, k, s.step)
		m := s.fs.AfterKill()
		s.verify(m, s.h.acked, what)
		s.verify(m.AfterKill(), s.h.acked, what+", and again")
	}
}

// One operation fails, and then the process dies or power is lost. No write that was guaranteed to
// survive is lost.
//
//weir:race-soak-only
func TestErrorAtEveryOperation(t *testing.T) {
	seed := testenv.Seed(t)
	t.Logf("seed %d", seed)

	for k := firstOf(t, 7); ; k = nextOf(t, k, 7) {
		s := &scenario{t: t}
		fault := []error{syscall.EIO, syscall.ENOSPC}[testenv.Rand(t).IntN(2)]
		fired, err := s.crashAt(seed, k, fault)
		if !fired {
			break
		}

		what := fmt.Sprintf("seed %d, %v at operation %d, %s (%v)", seed, fault, k, s.step, err)
		s.created = s.created || err == nil

		if testenv.Rand(t).IntN(2) == 0 {
			s.verify(s.fs.AfterPowerLoss(), s.h.flushed, what)
		} else {
			s.verify(s.fs.AfterKill(), s.h.flushed, what)
		}
	}
}
