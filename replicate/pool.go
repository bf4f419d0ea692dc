package replicate

import (
	"cmp"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/fair"
)

// PoolOptions size a Pool.
type PoolOptions struct {
	MemoryBytes int64 // for indexes and buffers, of which 192 MiB count at least; 0: an eighth of what the process may use
}

const (
	poolBytesMin  = 4 * codec.PieceMemory
	weightDefault = 100

	checksPerSecond = 10              // of idle sessions, by all groups together, while checkEveryMax allows it
	checkEveryMax   = 9 * time.Second // a node pings a connection that is silent for 10 s, which costs about as much as a check
)

// Pool is what the shippers of one gateway share, by turns and weight. Safe for concurrent use.
type Pool struct {
	buffers *fair.Queue // a turn is the memory of a piece
	workers *fair.Queue // a processor
	link    *fair.Queue // a pack in flight
	width   int         // pieces of one group at a time
	indexes *indexBudget
	running atomic.Int64 // shippers

	round struct {
		sync.Mutex
		at time.Time // of the next checks of idle sessions
	}
}

// NewPool returns a Pool. It needs no closing.
func NewPool(opt PoolOptions) *Pool {
	memory := max(cmp.Or(opt.MemoryBytes, codec.DefaultMemory()), poolBytesMin)
	// One group can keep all workers busy while a piece of it waits for the link, and still leaves the memory of one to the others.
	pieces := min(Workers()+2, int(memory/4*3/codec.PieceMemory))
	return &Pool{
		buffers: fair.NewQueue(pieces, 4*Workers()),
		workers: fair.NewQueue(Workers(), 1),
		link:    fair.NewQueue(putsInFlight, putsInFlight),
		width:   pieces - 1,
		indexes: newIndexBudget(memory-int64(pieces)*codec.PieceMemory, time.Now),
	}
}

// nextCheck returns how long an idle session waits for its next check. Those of all groups are checked at one time, because waking
// two processes for a check costs several times what the check does.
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
