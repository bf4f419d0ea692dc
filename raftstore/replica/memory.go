package replica

import (
	"cmp"

	"github.com/weirstor/weir/raftstore/replica/internal/store"
)

// What Options.MemoryBytes may be, and what the users of it take, bytes.
const (
	memoryDefault = 256 << 20
	memoryMin     = 96 << 20
	cacheMax      = 64 << 20 // of each cache: beyond that the page cache does as well

	smallPointMemory = 8 << 20  // its pack, columns and blocks
	largePointMemory = 32 << 20 // a wire pack, what the decoder may copy from, the assembly
	helperMemory     = 6 << 20  // for each of the crew at a large point: the columns of a frame, blocks, a builder
)

// shares divide Options.MemoryBytes: an eighth each for decoded frames, the index's cache and small points, up to an eighth for the
// index's memtables, three eighths for large points. The rest is for standby disks, compaction and the bucket. Work waits for its
// share rather than taking more.
type shares struct {
	frameCacheBytes int64
	indexCacheBytes int64
	memTableBytes   int64
	assemblyBytes   int64 // changed blocks of one point
	smallPoints     int   // taken in at a time
	largePoints     int
	poolSize        int // goroutines at one large point
}

// divide fills in the shares that a test has not set.
func (s *shares) divide(memory int64, cores int) {
	memory = max(cmp.Or(memory, memoryDefault), memoryMin)
	fit := func(room, each int64) int { return int(max(1, min(room/each, int64(cores)))) }
	s.frameCacheBytes = cmp.Or(s.frameCacheBytes, min(memory/8, cacheMax))
	s.indexCacheBytes, s.memTableBytes = min(memory/8, cacheMax), min(memory/16, 16<<20)
	s.smallPoints = fit(memory/8, smallPointMemory)
	s.poolSize = fit(memory*3/16-largePointMemory, helperMemory)
	s.largePoints = fit(memory*3/8, largePointMemory+int64(s.poolSize)*helperMemory)
	s.assemblyBytes = cmp.Or(s.assemblyBytes, int64(max(4, 2*s.poolSize))*store.BatchBytes)
}
