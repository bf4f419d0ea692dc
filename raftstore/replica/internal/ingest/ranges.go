package ingest

import (
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/ranges"
)

// rangesMax limits the ranges that an error lists. Beyond it, neighbouring ranges are merged.
const rangesMax = 1024

// touchedRanges collects byte ranges, in any order, for an error message. The zero value is empty.
type touchedRanges struct{ list []target.Range }

func (r *touchedRanges) add(off, n int64) {
	r.list = append(r.list, target.Range{Off: off, Len: n})
	if len(r.list) >= 4*rangesMax {
		r.list = ranges.Union(r.list).Coarsen(rangesMax)
	}
}

// extents returns at most rangesMax ranges in address order, closing small gaps if necessary.
func (r *touchedRanges) extents() (out []target.Extent) {
	for _, x := range ranges.Union(r.list).Coarsen(rangesMax) {
		out = append(out, target.Extent{Off: x.Off, Len: x.Len})
	}
	return out
}
