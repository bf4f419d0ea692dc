package clone

import (
	"math/bits"
	"sync"
)

// stripeBlocks is how many neighbouring blocks share a lock: 1 MiB.
const stripeBlocks = 256

// stripedLocks is a set of striped locks for the regions of a volume.
type stripedLocks [64]sync.Mutex

// lock locks the regions of blocks first to last and returns a function that unlocks them. All
// callers lock in the same order, which prevents deadlocks.
func (r *stripedLocks) lock(first, last uint64) (unlock func()) {
	set := ^uint64(0)
	if from, to := first/stripeBlocks, last/stripeBlocks; to-from < uint64(len(r)) {
		set = 0
		for i := from; i <= to; i++ {
			set |= 1 << (i % uint64(len(r)))
		}
	}

	for m := set; m != 0; m &= m - 1 {
		r[bits.TrailingZeros64(m)].Lock()
	}

	return func() {
		for m := set; m != 0; m &= m - 1 {
			r[bits.TrailingZeros64(m)].Unlock()
		}
	}
}
