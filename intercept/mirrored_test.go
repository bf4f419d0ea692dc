package intercept

import (
	"fmt"
	"sync/atomic"
	"syscall"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/weirstor/weir/intercept/mirror/mirrortest"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
	"github.com/weirstor/weir/tests/testenv"
)

// takeOverAt runs scenarios on the primary of a pair, fails the k-th operation on its disk, and
// verifies the secondary's disk. In half of the runs the secondary loses power too. It reports
// whether the operation was reached.
func takeOverAt(t *testing.T, seed uint64, k int, fault error, scenarios ...*scenario) (fired bool) {
	t.Helper()
	m, stopped := vfstest.NewMem(seed), make(chan struct{})
	pair := mirrortest.NewPair(t, m, "/data", seed+uint64(k))
	go func() {
		<-pair.Dead()
		close(stopped)
	}()

	var ops atomic.Int64
	m.SetHook(func(vfstest.Op) error {
		if ops.Add(1) != int64(k) {
			return nil
		}
		if fault != syscall.ENOSPC { // a primary survives a full disk, unless a sync reports it
			pair.Kill()
		}
		return fault
	})

	var all errgroup.Group
	for i, s := range scenarios {
		s.mirror, s.fault = pair, fault
		s.prepare(m, seed+uint64(i), stopped)
		all.Go(s.run)
	}

	err := all.Wait()
	if fired = ops.Load() >= int64(k); !fired && err != nil {
		t.Fatalf("without a fault: %v", err)
	}

	powerLost := (seed+uint64(k))/2%2 == 0
	after := pair.TakeOver(powerLost)
	for _, s := range scenarios {
		s.verify(after, s.h.flushed, fmt.Sprintf("seed %d, %v at operation %d, %s, secondary lost power %v", seed, fault, k, s.step, powerLost))
	}

	return fired
}

// The primary of a pair loses power, or finds its disk full, at the k-th operation. The secondary
// has a prefix of the writes that includes all flushed ones, and every commit that was sent.
//
//weir:race-soak-only
//weir:extra
func TestTakeoverAtEveryOperation(t *testing.T) {
	seed := testenv.Seed(t)
	for _, fault := range []error{vfstest.ErrPowerLost, syscall.ENOSPC} {
		k := firstOf(t, 13)
		for takeOverAt(t, seed, k, fault, &scenario{t: t, local: testenv.Rand(t).IntN(2) == 0}) {
			k = nextOf(t, k, 13)
		}
		t.Logf("%v: %d operations", fault, k)
	}
}

// The same for three groups that share a budget that is too small.
//
//weir:full-only
func TestNeighboursTakeoverAtEveryOperation(t *testing.T) {
	seed := testenv.Seed(t)
	for k := firstOf(t, 60); ; k = nextOf(t, k, 60) {
		pool := crowdedPool()
		var groups []*scenario
		for i := range 3 {
			groups = append(groups, &scenario{t: t, name: fmt.Sprint(i), pool: pool, local: i == 0})
		}
		if !takeOverAt(t, seed, k, vfstest.ErrPowerLost, groups...) {
			t.Logf("%d operations", k)
			return
		}
	}
}

// The primary of a pair loses power at the k-th operation of two moves. On the secondary, one group
// has the volume with all acknowledged writes.
//
//weir:race-soak-only
//weir:extra
func TestMoveTakeoverAtEveryOperation(t *testing.T) {
	seed := testenv.Seed(t)
	k := firstOf(t, 7)
	for cutMove(t, seed, k, vfstest.ErrPowerLost, true) {
		k = nextOf(t, k, 7)
	}
	t.Logf("%d operations", k)
}

// The primary of a pair loses power, or finds its disk full, while content is given up because
// either member is short of space. The secondary has all flushed writes, and the provider catches
// up from it.
//
//weir:race-soak-only
//weir:extra
func TestShortPairAtEveryOperation(t *testing.T) {
	seed, rng := testenv.Seed(t), testenv.Rand(t)
	stride := 7
	if testing.Short() {
		stride = 61
	}

	for _, secondaryIsShort := range []bool{false, true} {
		for k := firstOf(t, stride); ; k = nextOf(t, k, stride) {
			s := newOutageScenario(t)
			s.outage.free.ofPartner = secondaryIsShort
			fault := []error{vfstest.ErrPowerLost, syscall.ENOSPC}[rng.IntN(2)]
			if takeOverAt(t, seed, k, fault, s) {
				continue
			}

			if s.outage.abandoned != 2 {
				t.Errorf("without a fault, %d epochs were abandoned", s.outage.abandoned)
			}
			break
		}
	}
}
