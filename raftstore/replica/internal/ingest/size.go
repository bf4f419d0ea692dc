package ingest

import (
	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/replicate/chain"
)

// pointWork is the estimated work of a point, in bytes. It only chooses a lane and a compression.
type pointWork struct {
	changed   int64 // bytes that differ from the base point
	blocks    int64 // whole blocks with such bytes
	scattered int64 // blocks, if their runs are shorter than a slot on average; otherwise 0
}

// workOf estimates the work of a point from the statistics in its commit, because small wire packs
// can change many blocks.
func workOf(c *chain.Commit) (w pointWork) {
	var runs int64
	for i := range c.Volumes {
		for class, n := range c.Volumes[i].Counts {
			if classify.Class(class) != classify.ZeroBlock {
				w.changed += int64(n.ShareBytes)
				w.blocks += int64(n.HostBytes)
				runs += int64(n.Chunks)
			}
		}
	}

	if w.blocks/index.SlotBytes < runs {
		w.scattered = w.blocks
	}
	return w
}
