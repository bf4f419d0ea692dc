package replicate

import (
	"cmp"

	"github.com/weirstor/weir/replicate/fair"
)

// PoolOptions size a Pool.
type PoolOptions struct {
	MemoryBytes int64 // for indexes and buffers; 0: an eighth of what the process may use
}

// Pool is what the shippers of one gateway share.
type Pool struct{ link *fair.Queue }

// NewPool returns a Pool. It needs no closing.
func NewPool(PoolOptions) *Pool { return &Pool{link: fair.NewQueue(putsInFlight, putsInFlight)} }

// share is one group's part of a Pool.
type share struct{ link *fair.Share }

func newShare(opt Options) *share {
	s := &share{link: cmp.Or(opt.Pool, NewPool(PoolOptions{})).link.Share()}
	s.link.SetWeight(cmp.Or(opt.Weight, 100))
	return s
}

// SetWeight changes Options.Weight. Safe for concurrent use.
func (s *Shipper) SetWeight(weight int) { s.share.link.SetWeight(cmp.Or(weight, 100)) }
