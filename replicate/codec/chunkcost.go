package codec

import (
	"slices"
	"sync"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/ident"
)

// ChunkCost is the total cost, over committed epochs, of the data chunks with one offset, length
// and class.
type ChunkCost struct {
	Off, Len int64
	Class    classify.Class
	Changed  int64 // bytes that differed from the old content
	Wire     int64 // pack bytes, including a proportional part of shared columns
}

// spentMax is the maximum number of individually tracked entries over all volumes, at about 100
// bytes each.
const spentMax = 1 << 16

type spentKey struct {
	volume   ident.VolumeID
	off, len int64
	class    classify.Class
}

type spentSum struct{ changed, wire int64 }

// account sums the cost of chunks by location, so that the most expensive can be reported. It is
// safe for concurrent use.
//
// Invariant: chunks and rest together sum to everything that was added.
type account struct {
	mu     sync.Mutex
	chunks map[spentKey]spentSum
	rest   map[ident.VolumeID]spentSum // totals of the cheapest entries, which were pruned from chunks
}

func newAccount() *account {
	return &account{chunks: make(map[spentKey]spentSum), rest: make(map[ident.VolumeID]spentSum)}
}

// spending is one entry that waits for its epoch to be committed.
type spending struct {
	key spentKey
	sum spentSum
}

func (a *account) add(list []spending) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, s := range list {
		sum := a.chunks[s.key]
		a.chunks[s.key] = spentSum{sum.changed + s.sum.changed, sum.wire + s.sum.wire}
	}
	if len(a.chunks) > spentMax {
		a.pruneLocked()
	}
}

// pruneLocked folds the cheaper half of the entries into rest.
func (a *account) pruneLocked() {
	costs := make([]int64, 0, len(a.chunks))
	for _, s := range a.chunks {
		costs = append(costs, s.wire)
	}

	slices.Sort(costs)

	limit, drop := costs[len(costs)/2], len(costs)/2
	for k, s := range a.chunks {
		if s.wire > limit || drop == 0 {
			continue
		}
		r := a.rest[k.volume]
		a.rest[k.volume] = spentSum{r.changed + s.changed, r.wire + s.wire}
		delete(a.chunks, k)
		drop--
	}
}

// of returns the entries of volume v sorted by address, and the total of its pruned entries.
func (a *account) of(v ident.VolumeID) (list []ChunkCost, rest ChunkCost) {
	a.mu.Lock()
	for k, s := range a.chunks {
		if k.volume == v {
			list = append(list, ChunkCost{Off: k.off, Len: k.len, Class: k.class, Changed: s.changed, Wire: s.wire})
		}
	}

	r := a.rest[v]
	a.mu.Unlock()

	slices.SortFunc(list, func(x, y ChunkCost) int {
		if x.Off != y.Off {
			return int(max(-1, min(1, x.Off-y.Off)))
		}
		return int(max(-1, min(1, x.Len-y.Len)))*8 + int(x.Class) - int(y.Class)
	})

	return list, ChunkCost{Changed: r.changed, Wire: r.wire}
}

// ChunkCosts returns the cost of the data chunks of volume v, by address, over all epochs that the
// Encoder has accepted. Only the most expensive locations are listed; rest is the total of the
// others. It is safe for concurrent use, including with Encode.
func (e *Encoder) ChunkCosts(v ident.VolumeID) (list []ChunkCost, rest ChunkCost) {
	return e.spent.of(v)
}
