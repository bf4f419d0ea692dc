package intercept

import (
	"cmp"
	"sync"

	"github.com/weirstor/weir/intercept/wal"
)

// PoolOptions say how much the groups of a gateway have together.
type PoolOptions struct {
	LogBudget   int64 // bytes of disk for their logs; 0: 4 GiB
	MemoryBytes int64 // for the maps of what is in the logs; 0: 256 MiB
}

// Pool is what the groups of a gateway share. Safe for concurrent use.
type Pool struct {
	opt     PoolOptions
	weights sync.Map // by *wal.Log
}

// NewPool returns a pool without groups; they join it by Options.Pool.
func NewPool(opt PoolOptions) *Pool {
	opt.LogBudget = cmp.Or(opt.LogBudget, defaultLogBudget)
	return &Pool{opt: opt}
}

// Used returns the bytes that the logs use, and their budget.
func (p *Pool) Used() (used, budget int64) {
	for log := range p.weights.Range {
		n, _ := log.(*wal.Log).Used()
		used += n
	}
	return used, p.opt.LogBudget
}

// SetWeight changes Options.Weight.
func (g *Group) SetWeight(weight int) { g.opt.Pool.weights.Store(g.log, weight) }
