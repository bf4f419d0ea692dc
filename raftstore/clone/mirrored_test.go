package clone

import (
	"math/rand/v2"
	"testing"

	"github.com/weirstor/weir/intercept/mirror/mirrortest"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
	"github.com/weirstor/weir/tests/testenv"
)

// The primary of a gateway pair loses power at each operation of a history. The clone on the
// secondary has every flushed write.
//
//weir:race-soak-only
func TestTakeoverAtEveryOperation(t *testing.T) {
	seed, stride := testenv.Seed(t), 1
	if testing.Short() {
		stride = 5
	}

	for k := 1; ; k += stride {
		primary := vfstest.NewMem(seed)
		pair := mirrortest.NewPair(t, primary, dir, seed+uint64(k))

		cut := primary.Ops() + k
		primary.SetHook(func(op vfstest.Op) error {
			if op.Number >= cut {
				return vfstest.ErrPowerLost
			}
			return nil
		})

		base := newMemory(seed, size)
		m := newModel(base.b)
		made, err := m.run(pair, base, rand.New(rand.NewPCG(seed, 1)), 60)
		if secondary := pair.TakeOver(k%2 == 0); made {
			reopenTwice(t, seed, k, secondary, base, m)
		}

		if err == nil {
			t.Logf("%d operations", k-1)
			return
		}
	}
}
