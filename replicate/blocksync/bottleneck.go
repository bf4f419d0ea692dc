package blocksync

import (
	"sync"
	"time"

	"github.com/weirstor/weir/replicate/rpc"
)

const (
	// measuredBlocks are fetched with full compression before any conclusion is drawn.
	measuredBlocks = 4 * readBlocks

	// The time of compression fades over this many blocks of fast replies, so that it is measured
	// again now and then.
	fadingBlocks = 256 * readBlocks
)

// bottleneck finds out whether the link or the node's processor limits a transfer. Concurrent
// requests queue in front of the slower one, so they spend more time there. The zero value assumes
// a slow link. It is safe for concurrent use.
type bottleneck struct {
	mu             sync.Mutex
	blocks         int     // that were observed
	link, compress float64 // recent seconds for each block; compress is that of full compression
}

// observe records a reply with the given number of blocks.
func (b *bottleneck) observe(reply *rpc.ReadBlocksReply, blocks int, took time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()

	b.blocks += blocks
	update := func(mean *float64, us int64) {
		*mean += (float64(max(0, us))/1e6 - *mean*float64(blocks)) / float64(min(b.blocks, measuredBlocks))
	}

	update(&b.link, took.Microseconds()-reply.GetReadUs()-reply.GetCompressUs())
	if reply.GetFast() {
		b.compress *= 1 - float64(blocks)/fadingBlocks
	} else {
		update(&b.compress, reply.GetCompressUs())
	}
}

// isProcessor reports whether full compression would slow the transfer down.
func (b *bottleneck) isProcessor() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.blocks >= measuredBlocks && b.link < b.compress
}
