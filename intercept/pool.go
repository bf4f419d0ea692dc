package intercept

import (
	"cmp"

	"github.com/weirstor/weir/intercept/fair"
)

// PoolOptions sets the resources that the groups of a gateway share.
type PoolOptions struct {
	LogBudget   int64 // disk space for all logs; 0: 4 GiB
	MemoryBytes int64 // memory for the indexes of the logs; 0: 256 MiB
}

const (
	defaultLogBudget   = 4 << 30
	defaultMemoryBytes = 256 << 20

	// recordMemory is the most index memory that one log record needs, in bytes: its own entry and one for an entry that it splits,
	// both doubled while layers are merged.
	recordMemory = 128
)

// Pool holds the resources that the groups of a gateway share: log space, memory and disk time. It is safe for concurrent use.
type Pool struct {
	budget int64 // bytes
	// recordCost is the minimum number of budget bytes that a record is charged. A log whose indexes have used up their memory
	// therefore counts as full, and one mechanism shares out both disk space and memory.
	recordCost int64
	space      *fair.Space
	disk       *fair.Disk
}

// NewPool returns an empty pool. Groups join it through Options.Pool.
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
