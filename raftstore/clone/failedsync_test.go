package clone

import (
	"math/rand/v2"
	"syscall"
	"testing"

	"github.com/weirstor/weir/intercept/vfs/vfstest"
)

// TestPowerLossAfterErrorAndRestart fails each operation of a history in turn and ends the process.
// The next process continues with the clone, and then power is lost. All flushed writes of both
// survive, and no block has data that was never written.
//
//weir:race-soak-only
func TestPowerLossAfterErrorAndRestart(t *testing.T) {
	for seed := range uint64(*rounds) {
		for k := 1; ; k++ {
			fs := vfstest.NewMem(seed<<20 + uint64(k))
			fired := false
			fs.SetHook(func(op vfstest.Op) error {
				if op.Number != k {
					return nil
				}
				fired = true
				return syscall.EIO
			})

			base := newMemory(seed, size)
			m := newModel(base.b)
			made, err := m.run(fs, base, rand.New(rand.NewPCG(seed, 1)), 60)
			if !fired {
				t.Logf("seed %d: %d operations, %v", seed, k-1, err)
				break
			}

			if made {
				afterError(t, seed, k, fs.AfterKill(), base, m)
			}
		}
	}
}

// afterError reopens a clone after an error ended its process, and works on it until power is lost.
func afterError(t *testing.T, seed uint64, k int, fs *vfstest.Mem, base *memory, m *model) {
	t.Helper()
	o, err := reopen(fs, base)
	if err != nil {
		t.Fatalf("seed %d, error at %d, started again: %v", seed, k, err)
	}

	got := content(t, o)
	if err := m.afterLoss(got); err != nil {
		t.Fatalf("seed %d, error at %d, started again: %v", seed, k, err)
	}

	m = newModel(got) // an opened clone's content is durable
	rng := rand.New(rand.NewPCG(seed, uint64(k)))
	for range rng.IntN(12) {
		if err := m.step(o, rng); err != nil {
			t.Fatalf("seed %d, error at %d, started again: %v", seed, k, err)
		}
	}

	if o, err = reopen(fs.AfterPowerLoss(), base); err != nil {
		t.Fatalf("seed %d, error at %d, started again, power lost: %v", seed, k, err)
	}
	if err := m.afterLoss(content(t, o)); err != nil {
		t.Fatalf("seed %d, error at %d, started again, power lost: %v", seed, k, err)
	}
}
