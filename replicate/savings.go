package replicate

import (
	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/replicate/chain"
)

// committedData returns the bytes that a plain mirror would at least have sent for the epoch e,
// which was committed as c. Savings are measured against them. Discards and zeroing do not count,
// because a mirror sends no content for them either.
//
// The data of a first sync or of an overflow is not in the log, and is known only by the bytes that
// the encoder found changed.
func committedData(e *intercept.Epoch, c *chain.Commit) uint64 {
	var logged, changed uint64
	for _, v := range e.Volumes() {
		logged += uint64(v.PayloadBytes)
	}

	for _, v := range c.Volumes {
		for class, n := range v.Counts {
			if classify.Class(class) != classify.ZeroBlock {
				changed += n.ShareBytes
			}
		}
	}

	return max(logged, changed)
}
