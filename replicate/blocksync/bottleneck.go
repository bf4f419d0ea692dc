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

	// slowBatch is the time on the link from which more than batchesInFlight would only bring
	// callTimeout closer.
	slowBatch = 10 * time.Second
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

// window is the sum of the weights of the batches that are being fetched or written.
const window = 2 * batchesInFlight

// batchWeight returns the share of a batch in the window. A link with a long delay stays full only
// if some batches cross it while others are compressed or written.
func (b *bottleneck) batchWeight() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.blocks < measuredBlocks || b.link*readBlocks > slowBatch.Seconds() {
		return window / batchesInFlight
	}
	return 1
}
