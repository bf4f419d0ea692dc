package replicate

import (
	"context"
	"math/rand/v2"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/stages"
	"github.com/weirstor/weir/tests/testenv"
)

// sender is a group that sends packs without end, over a link that carries one in 100 ms.
type sender struct {
	Provider
	weight         int
	stuck, limited bool // its packs are never acknowledged; its packs trickle
	link           chan struct{}
	packs          atomic.Int64
}

func (s *sender) PutPack(ctx context.Context, _ ident.GroupID, _ uint64, _ pack.Pack) error {
	if s.stuck || s.limited {
		<-ctx.Done()
		return ctx.Err()
	}
	s.link <- struct{}{}
	time.Sleep(100 * time.Millisecond)
	<-s.link
	s.packs.Add(1)
	return ctx.Err()
}

func (s *sender) run(ctx context.Context, p *Pool) {
	opt := Options{Pool: p, Limited: func() bool { return s.limited }, Carried: s.packs.Load}
	if s.limited {
		opt.Carried = func() int64 { return time.Now().UnixNano() }
	}
	share := newShare(opt, stages.NewMeter(time.Now))
	share.link.SetWeight(s.weight)
	out := newOutbox(ctx, s, ident.GroupID{}, 1, nil, share)
	for out.put(pack.Pack{Ref: pack.Ref{Size: pack.MaxBytes}}) == nil {
	}
	_, _ = out.wait() // it was cancelled
}

// TestLinkIsShared counts how many of 1000 packs a group of weight 100 gets to send, on a simulated
// clock.
func TestLinkIsShared(t *testing.T) {
	for name, c := range map[string]struct {
		neighbour *sender
		want      int64
	}{
		"equal":            {&sender{weight: 100}, 500},
		"three times":      {&sender{weight: 300}, 250},
		"never answered":   {&sender{weight: 300, stuck: true}, 1000},
		"with a low limit": {&sender{weight: 300, limited: true}, 1000},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 100*time.Second)
			defer cancel()

			pool, own, link := NewPool(PoolOptions{}), &sender{weight: 100}, make(chan struct{}, 1)
			var all sync.WaitGroup
			for _, s := range []*sender{c.neighbour, own} {
				s.link = link
				all.Go(func() { s.run(ctx, pool) })
				synctest.Wait()
			}

			all.Wait()
			if got := own.packs.Load(); got < c.want-30 || got > c.want+30 {
				t.Errorf("beside a neighbour that is %s: %d packs, want %d", name, got, c.want)
			}
		})
	}
}

// Small packs fill a long line as large ones do, and a group that takes no link slots holds no more.
func TestPacksInFlightAreCountedInBytes(t *testing.T) {
	for _, size := range []uint32{pack.MaxBytes, pack.MaxBytes / 16} {
		for _, limited := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithCancel(t.Context())
				pool := NewPool(PoolOptions{})
				share := newShare(Options{Pool: pool, Limited: func() bool { return limited }}, stages.NewMeter(time.Now))
				out := newOutbox(ctx, &sender{stuck: true}, ident.GroupID{}, 1, nil, share)

				var inFlight atomic.Int64
				go func() {
					for out.put(pack.Pack{Ref: pack.Ref{Size: size}}) == nil {
						inFlight.Add(int64(size))
					}
				}()
				synctest.Wait()
				cancel()

				if want := int64(pool.puts) * pack.MaxBytes; inFlight.Load() != want {
					t.Errorf("packs of %d bytes, limited %v: %d bytes in flight, want %d", size, limited, inFlight.Load(), want)
				}
			})
		}
	}
}

// Backlogs hold all buffers and all link slots. A little data needs none of them to come free.
func TestLittleDataDoesNotWaitForThePool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()

		pool := NewPool(PoolOptions{})
		send := func(pieceBytes int64, packs int) {
			share := newShare(Options{Pool: pool}, stages.NewMeter(time.Now))
			if _, err := share.Start(ctx, pieceBytes, func() {}); err != nil {
				return
			}
			out := newOutbox(ctx, &sender{stuck: true}, ident.GroupID{}, 1, nil, share)
			for range packs {
				_ = out.put(pack.Pack{Ref: pack.Ref{Size: 1 << 20}}) // fails only at the end of the test
			}
		}

		for range pool.width + 2 {
			go send(16<<20, 1000)
		}
		synctest.Wait()

		var queued atomic.Bool
		go func() {
			send(3<<20, 3)
			queued.Store(true)
		}()
		synctest.Wait()

		if !queued.Load() {
			t.Error("3 MiB have not reached the line")
		}
	})
}

func TestPacksAreLargeOnlyIfTheEpochIsSentSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var carried int64 = 1 << 30
		sizer := packSizer{carried: func() int64 { return carried }}
		for i, step := range []struct {
			sent, epoch int64 // bytes in the ten seconds before the epoch, and its own
			small       bool
		}{
			{0, 1 << 20, true}, // no rate is known
			{600e6, 96 << 20, false},
			{600e6, 4 << 30, true},
			{2.5e6, 32 << 20, true},
		} {
			time.Sleep(10 * time.Second)
			if carried += step.sent; sizer.small(step.epoch) != step.small {
				t.Errorf("step %d: want small packs: %v", i, step.small)
			}
		}
	})
}

// TestIdleSessionsAreCheckedTogether counts how often 200 groups that fell idle at different times
// wake the process in a minute.
func TestIdleSessionsAreCheckedTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const groups = 200
		pool, end := NewPool(PoolOptions{}), time.Now().Add(time.Minute)
		pool.running.Store(groups)

		var mu sync.Mutex
		var idle sync.WaitGroup
		checks := make(map[int64]int)
		for i := range groups {
			idle.Go(func() {
				for time.Sleep(time.Duration(i) * 37 * time.Millisecond); time.Now().Before(end); time.Sleep(time.Duration(i) * time.Millisecond) {
					wait := pool.nextCheck()
					if wait > checkEveryMax {
						t.Errorf("a session waits %v for its check", wait)
					}
					time.Sleep(wait)
					mu.Lock()
					checks[time.Now().UnixNano()]++
					mu.Unlock()
				}
			})
		}

		idle.Wait()
		if rounds := int(time.Minute/checkEveryMax) + 1; len(checks) != rounds {
			t.Errorf("sessions are checked at %d times, want %d", len(checks), rounds)
		}
	})
}

// The status of an idle group is read several times a second, and copies nothing.
func TestIdleStatusIsShared(t *testing.T) {
	r := newRig(t)
	v := r.volume("v", 1<<20)
	r.start()

	var seen []Status
	for i := range 2 {
		if err := v.WriteAt([]byte("written"), int64(i)<<12, false); err != nil {
			t.Fatal(err)
		}
		r.commit()
		testenv.Until(t, "the commit is counted", func() bool { return r.ship.Status().Head == r.ship.opt.Group.Ledger().Committed })
		seen = append(seen, r.ship.Status())
		if reflect.ValueOf(seen[i].Encodings).Pointer() != reflect.ValueOf(r.ship.Status().Encodings).Pointer() {
			t.Error("the counts are copied although nothing was committed")
		}
	}

	if seen[0].Encodings[v.ID()] == seen[1].Encodings[v.ID()] {
		t.Error("the counts before and after a commit are the same")
	}
}

func TestIndexBudget(t *testing.T) {
	now := time.Now()
	b := newIndexBudget(800, func() time.Time { return now })
	idle, heavy, light := b.claim(), b.claim(), b.claim()
	heavy.setWeight(400)

	expect := func(what string, c *indexClaim, bytes, limit int64, drop bool) {
		t.Helper()
		if l, d := c.report(bytes); l != limit || d != drop {
			t.Errorf("%s: limit %d, drop %v; want %d, %v", what, l, d, limit, drop)
		}
	}

	idle.touch()
	now = now.Add(24 * time.Hour)
	heavy.touch()
	light.touch()
	expect("the first", heavy, 500, 700, false)
	expect("idle, while there is space", idle, 200, 700, false)
	expect("one too many", light, 200, 700, false)
	expect("idle, without room", idle, 200, 700, true)
	expect("the largest by weight", light, 400, 200, true)
	expect("the largest in bytes", heavy, 500, 700, false)
	expect("while room is scarce", light, 100, 200, false)
	heavy.report(0)
	expect("when it is not", light, 100, 400, false)
}

// Even if the budget fits all idle indexes, only the latest of 200 small ones stay. A large one
// stays however old it is.
func TestManyIdleIndexes(t *testing.T) {
	now := time.Now()
	b := newIndexBudget(64<<30, func() time.Time { return now })
	var claims []*indexClaim
	for _, bytes := range append([]int64{1 << 30}, slices.Repeat([]int64{idleIndexes / 10}, 200)...) {
		c := b.claim()
		c.touch()
		c.report(bytes)
		claims, now = append(claims, c), now.Add(indexIdle)
	}

	b.dropIdle()
	for i, c := range claims {
		if c.evicted != (i > 0 && i <= 190) {
			t.Errorf("index %d goes: %v", i, c.evicted)
		}
	}
}

// An idle group gives up its index when another group needs the memory, and rebuilds it later.
func TestIndexIsGivenBackAndLearnedAgain(t *testing.T) {
	r := newRig(t)
	v, file := r.volume("v", 1<<20), make([]byte, 128<<10)
	_, _ = rand.NewChaCha8([32]byte{3}).Read(file) // never fails
	r.start()

	write := func(p []byte, off int64) {
		if err := v.WriteAt(p, off, false); err != nil {
			t.Fatal(err)
		}
		r.commit()
		r.learned()
	}

	write(file, 0)
	l, budget := r.ship.indexer, r.ship.opt.Pool.indexes
	budget.mu.Lock()
	budget.now = func() time.Time { return time.Now().Add(time.Hour) }
	budget.mu.Unlock()

	neighbour := budget.claim()
	neighbour.touch()
	neighbour.report(budget.bytes)

	testenv.Until(t, "the index is dropped", func() bool {
		l.encoderLock.Lock()
		defer l.encoderLock.Unlock()
		return l.encoder.IndexMemory() == 0
	})

	neighbour.report(0)
	write([]byte("awake"), 256<<10)
	write(file, 512<<10)

	if r.same(v); r.store.commits[len(r.store.commits)-1].PackBytes() > 1000 {
		t.Error("a copy of what was known travels as new")
	}
}
