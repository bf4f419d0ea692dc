package replicate

import (
	"cmp"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/fair"
	"github.com/weirstor/weir/replicate/pack"
)

// PoolOptions size a Pool.
type PoolOptions struct {
	MemoryBytes int64 // for indexes and buffers, raised to at least 192 MiB; 0: an eighth of the process's memory limit
}

const (
	poolBytesMin = 4 * codec.PieceMemory
	putsMin      = 4

	checksPerSecond = 10              // rate of idle-session checks over all groups, unless checkEveryMax requires more
	checkEveryMax   = 9 * time.Second // a node pings a connection after 10 s of silence, which costs about as much as a check
)

// Pool holds the resources that the shippers of one gateway share by weighted fair queuing. It is
// safe for concurrent use.
type Pool struct {
	buffers *fair.Queue // one slot is the memory for one piece
	workers *fair.Queue // one slot is one CPU
	link    *fair.Queue // one slot is pack.MaxBytes in flight; the Line decides their order
	width   int         // maximum number of concurrent pieces of one group
	puts    int         // the bytes in flight as a number of the largest packs, for one group as for all
	indexes *indexBudget
	load    loadAverage  // of the packaging of all groups
	running atomic.Int64 // number of running shippers
	full    fullNodeGuard
	turns   turnQueue

	converting chan struct{} // holds a value while a group has a piece of its conversion

	round struct {
		sync.Mutex
		at time.Time // time of the next round of idle-session checks
	}
}

// NewPool returns a Pool. It needs no closing.
func NewPool(opt PoolOptions) *Pool {
	memory := max(cmp.Or(opt.MemoryBytes, codec.DefaultMemory()), poolBytesMin)

	// One group can keep all workers busy while one of its pieces waits for the link, and still
	// leave the memory for one piece to the other groups. While bulk data holds all buffers,
	// important work gets one piece beyond the budget.
	pieces := min(Workers()+2, int(memory/4*3/codec.PieceMemory))
	puts := putsInFlight(Workers(), memory)
	return &Pool{
		buffers: fair.NewQueue(pieces, 4*Workers(), 1),
		workers: fair.NewQueue(Workers(), 1, 1),
		link:    fair.NewQueue(puts, putsMin, putsMin).Divide(pack.MaxBytes),
		puts:    puts,
		width:   pieces - 1,
		indexes: newIndexBudget(memory-int64(pieces)*codec.PieceMemory, time.Now),

		converting: make(chan struct{}, 1),
	}
}

// putsInFlight returns how many of the largest packs may wait for their acknowledgement. It grows
// with the rate at which the workers can produce them, as far as a quarter of the memory holds them.
func putsInFlight(workers int, memory int64) int {
	return max(putsMin, min(2*workers, int(memory/4/pack.MaxBytes)))
}

// nextCheck returns the time until the next check of an idle session. All groups check at the same
// time, because waking the two processes costs several times as much as the check itself.
func (p *Pool) nextCheck() time.Duration {
	p.round.Lock()
	defer p.round.Unlock()
	now := time.Now()
	if !p.round.at.After(now) {
		every := time.Duration(p.running.Load()) * time.Second / checksPerSecond
		p.round.at = now.Add(min(max(every, checkEveryDefault), checkEveryMax))
		p.indexes.dropIdle()
	}
	return p.round.at.Sub(now)
}
