package intercept

import (
	"cmp"

	"github.com/weirstor/weir/intercept/fair"
)

// PoolOptions say how much the groups of a gateway have together.
type PoolOptions struct {
	LogBudget   int64 // bytes of disk for their logs; 0: 4 GiB
	MemoryBytes int64 // for the maps of what is in the logs; 0: 256 MiB
}

const (
	defaultLogBudget   = 4 << 30
	defaultMemoryBytes = 256 << 20

	// recordMemory is what a record in the log may take of maps, in bytes: an entry of its own and one for what it splits, each twice
	// while layers are merged.
	recordMemory = 128
)

// Pool is what the groups of a gateway share: the budget of their logs, memory, and the time of the disk. Safe for concurrent use.
type Pool struct {
	budget int64 // bytes
	// recordCost is how many bytes of the budget a record counts as at least. So a log whose maps have used up their memory is a full
	// log, and one rule divides both.
	recordCost int64
	space      *fair.Space
	disk       *fair.Disk
}

// NewPool returns a pool without groups; they join it by Options.Pool.
func NewPool(opt PoolOptions) *Pool {
	budget := cmp.Or(opt.LogBudget, defaultLogBudget)
	records := max(1, cmp.Or(opt.MemoryBytes, defaultMemoryBytes)/recordMemory)
	return &Pool{budget: budget, recordCost: budget / records, space: fair.NewSpace(budget), disk: fair.NewDisk()}
}

// Used returns the bytes that the logs use, as of their last epoch or segment, and their budget.
func (p *Pool) Used() (used, budget int64) { return p.space.Used() }

// SetWeight changes Options.Weight.
func (g *Group) SetWeight(weight int) {
	g.log.SetWeight(max(weight, 1))
	g.disk.SetWeight(max(weight, 1))
}
