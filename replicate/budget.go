package replicate

import (
	"math"
	"sync"
	"time"

	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/stages"
)

const (
	// budgetShare is the part of the available cores at which packaging is under codec.MaxPressure.
	// The rest is left for serving hosts.
	budgetShare = 0.5

	// availableMin is the part of all cores that counts as available to a group, however busy the
	// other groups are.
	availableMin = 0.25

	// loadMemory is the time constant of a loadAverage.
	loadMemory = 3 * time.Second

	// pauseMin is the time without an epoch after which a group has its whole budget again.
	pauseMin = 2 * time.Second
)

// processorBudget measures the processor time that one group's packaging uses, and turns it into
// the pressure for the next epoch. More pressure means less work, so the two settle where the work
// fits the budget.
//
// Elapsed time is not charged. It grows when other programs keep the cores busy, and sending more
// bytes would not free those cores.
type processorBudget struct {
	now   func() time.Time
	cores float64
	own   loadAverage
	all   *loadAverage // of all groups, including this one
	last  time.Time    // when the last epoch was charged
}

// charge accounts for a committed epoch. Time spent waiting for the link is credited, because less
// work would lengthen that wait.
func (b *processorBudget) charge(e *stages.Epoch) {
	b.last = b.now()
	used := max(0, e.CPU-e.LinkTime())
	b.own.add(b.last, used, e.Times.Busy())
	b.all.add(b.last, used, e.Times.Busy())
}

// pressure returns the part of the budget that is in use, from 0 to codec.MaxPressure.
func (b *processorBudget) pressure() codec.Pressure {
	now := b.now()
	if now.Sub(b.last) >= pauseMin {
		return 0
	}
	own := b.own.at(now)
	others := b.all.at(now) - own
	available := max(b.cores-others, b.cores*availableMin)
	return min(codec.Pressure(own/(available*budgetShare)), codec.MaxPressure)
}

// loadAverage is an exponential moving average of the number of cores in use. It is safe for
// concurrent use.
type loadAverage struct {
	mu      sync.Mutex
	cores   float64
	updated time.Time
}

// add records processor time that was used evenly during the period that ends now.
func (l *loadAverage) add(now time.Time, used, period time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	period = max(period, time.Microsecond)
	l.cores *= decay(now.Sub(l.updated))
	l.cores += used.Seconds() / period.Seconds() * (1 - decay(period))
	l.updated = now
}

func (l *loadAverage) at(now time.Time) float64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.cores * decay(now.Sub(l.updated))
}

// decay returns the weight that a load keeps after the time d.
func decay(d time.Duration) float64 { return math.Exp(-max(d, 0).Seconds() / loadMemory.Seconds()) }
