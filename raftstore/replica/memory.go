package replica

import (
	"cmp"

	"github.com/weirstor/weir/raftstore/replica/internal/store"
)

// The default and minimum of Options.MemoryBytes, and the memory that its consumers need, in bytes.
const (
	memoryDefault = 256 << 20
	memoryMin     = 96 << 20
	cacheMax      = 64 << 20 // limit for each cache; beyond it, the page cache does just as well

	smallPointMemory = 8 << 20  // the point's wire pack, columns and blocks
	largePointMemory = 32 << 20 // a wire pack, the decoder's copy sources and the assembly
	helperMemory     = 6 << 20  // for each goroutine on a large point: a frame's columns, blocks and a builder
)

// shares is the division of Options.MemoryBytes. Decoded frames, the index cache and small points get an eighth each, the index's
// memtables up to an eighth, and large points three eighths. The rest is for standby disks, compaction and the bucket. Work waits
// for its share instead of exceeding it.
type shares struct {
	frameCacheBytes int64
	indexCacheBytes int64
	memTableBytes   int64
	assemblyBytes   int64 // changed blocks of one point
	smallPoints     int   // points that are ingested at the same time
	largePoints     int
	poolSize        int // goroutines that work on one large point
}

// divide computes the shares, except those that a test has set.
func (s *shares) divide(memory int64, cores int) {
	memory = max(cmp.Or(memory, memoryDefault), memoryMin)
	fit := func(budget, each int64) int { return int(max(1, min(budget/each, int64(cores)))) }
	s.frameCacheBytes = cmp.Or(s.frameCacheBytes, min(memory/8, cacheMax))
	s.indexCacheBytes, s.memTableBytes = min(memory/8, cacheMax), min(memory/16, 16<<20)
	s.smallPoints = fit(memory/8, smallPointMemory)
	s.poolSize = fit(memory*3/16-largePointMemory, helperMemory)
	s.largePoints = fit(memory*3/8, largePointMemory+int64(s.poolSize)*helperMemory)
	s.assemblyBytes = cmp.Or(s.assemblyBytes, int64(max(4, 2*s.poolSize))*store.BatchBytes)
}
