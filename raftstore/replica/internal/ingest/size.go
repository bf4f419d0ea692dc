package ingest

import (
	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/replicate/chain"
)

// workOf estimates the work of a point from the statistics in its commit, because small wire packs can change many blocks. The
// results are in bytes, and only choose a lane and a compression. changed counts the bytes that differ from the base point.
// scattered counts the whole blocks with such bytes, and is 0 unless their runs are shorter than a slot on average.
func workOf(c *chain.Commit) (changed, scattered int64) {
	var runs int64
	for i := range c.Volumes {
		for class, n := range c.Volumes[i].Counts {
			if classify.Class(class) != classify.ZeroBlock {
				changed, scattered, runs = changed+int64(n.ShareBytes), scattered+int64(n.HostBytes), runs+int64(n.Chunks)
			}
		}
	}
	if scattered/index.SlotBytes >= runs {
		scattered = 0
	}
	return changed, scattered
}
