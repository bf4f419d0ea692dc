package protectservice

import (
	"bytes"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/protect"
)

// direct is the protect.Target of one machine.
type direct struct {
	m           *machine
	skipsChecks bool // the protector ignores the checks
}

func (d direct) Report(ctx context.Context, _ string, in api.ProtectorReport) (api.ProtectorOrders, error) {
	return d.m.receive(ctx, in)
}

func (d direct) BeginRound(ctx context.Context, _ string, in api.RoundBegin) (api.Round, error) {
	out, err := d.m.begin(ctx, new(fakeSystem), in)
	if d.skipsChecks {
		out.Checks = nil
	}
	return out, err
}

func (d direct) RoundHashes(ctx context.Context, at api.RoundDiskName, off, n int64) ([]uint64, error) {
	return d.m.hashes(ctx, at, off, n)
}

func (d direct) WriteRound(_ context.Context, at api.RoundDiskName, p []byte, off int64) error {
	return d.m.write(at, p, off)
}

func (d direct) ZeroRound(_ context.Context, at api.RoundDiskName, off, n int64) error {
	return d.m.zero(at, off, n)
}

func (d direct) SealRound(_ context.Context, _, round string, in api.RoundSeal) (api.SealedRound, error) {
	return d.m.seal(round, in)
}

func (d direct) AbortRound(_ context.Context, _, round string, in api.RoundAbort) error {
	return d.m.abort(round, in)
}

// blindSource is a machine whose change tracking misses every write. Its disks begin like those of
// protected.
type blindSource struct {
	mu    sync.Mutex
	disks [2][diskBytes]byte

	stepTime   time.Duration // of a check
	mayRestart bool

	busy     atomic.Bool // rounds cannot be sealed
	broken   atomic.Bool // only the last round of a cutover succeeds
	released atomic.Bool
	inLast   atomic.Bool  // the last round of a cutover is running
	compared atomic.Int64 // disks
	last     atomic.Int64 // bytes that the last round of a cutover had to check
}

func newBlindSource() *blindSource {
	s := new(blindSource)
	copy(s.disks[0][:], filled(1, chunk))
	return s
}

func (s *blindSource) change(disk, off int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.disks[disk][off]++
}

func (s *blindSource) content(disk int) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	return bytes.Clone(s.disks[disk][:])
}

func (s *blindSource) Describe(context.Context) (protect.Machine, error) {
	return protect.Machine{Identity: "first", Disks: disksNamed("a", "b"), MayRestart: s.mayRestart}, nil
}

func (s *blindSource) Copy(ctx context.Context, r *protect.Round) (_ protect.Result, err error) {
	s.released.Store(false)
	s.inLast.Store(r.Last)
	defer s.inLast.Store(false)
	if time.Sleep(time.Millisecond); s.broken.Load() && !r.Last {
		return protect.Result{}, errRefused
	}

	for i := 0; i < len(r.Disks) && err == nil; i++ {
		d, src := r.Disks[i], bytes.NewReader(s.content(i))
		if r.Last {
			s.last.Add(d.Unchecked().Len)
		}

		if d.Since == "" {
			s.compared.Add(1)
			err = d.Compare(ctx, src, "")
		}

		for err == nil && d.Unchecked().Len > 0 {
			time.Sleep(s.stepTime)
			err = d.Check(ctx, src, 3*chunk, nil)
		}

		if err == nil {
			err = d.Send(ctx, src, d.Lost)
		}
	}

	for err == nil && s.busy.Load() && ctx.Err() == nil {
		r.Waiting("the machine writes too much")
		time.Sleep(5 * time.Second)
		err = r.Disks[0].Write(ctx, s.content(0)[:chunk], 0)
	}

	return protect.Result{}, err
}

func (s *blindSource) Sealed(context.Context, string) error { return nil }
func (s *blindSource) Remove(context.Context) error         { return nil }

func (s *blindSource) Release(context.Context) error {
	s.released.Store(true)
	return nil
}

// run starts the protector of s, and returns after its first round.
func (r *rig) run(s *blindSource, skipsChecks bool) (stop func()) {
	return r.runAt(direct{r.machine, skipsChecks}, s)
}

func (r *rig) runAt(target protect.Target, s *blindSource) (stop func()) {
	ctx, cancel := context.WithCancel(r.t.Context())
	var running sync.WaitGroup
	opt := protect.Options{Machine: "web", Source: s, Target: target}
	running.Go(func() { _ = protect.Run(ctx, opt) })
	stop = func() {
		cancel()
		running.Wait()
	}
	r.t.Cleanup(stop)
	time.Sleep(time.Second)
	return stop
}

func (r *rig) equals(s *blindSource) {
	r.t.Helper()
	r.expect(bytes.Equal(r.content("a"), s.content(0)) && bytes.Equal(r.content("b"), s.content(1)), "the copy differs from the machine")
}

func quiet(api.Progress) {}

func (r *rig) verify() *api.VerifyMachine { return r.Verify(r.t.Context(), r.path.Volumes(), quiet) }
