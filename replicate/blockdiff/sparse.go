package blockdiff

import (
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target"
)

// smallHole is the length, in blocks, of the longest hole that DataRuns includes in a run. Comparing it costs less than
// another request.
const smallHole = 64

// DataRuns calls f with the parts of r in which at least one of the devices may hold data. Each part has at most most
// blocks. A hole in all devices is skipped, whatever its size.
func DataRuns(r leaf.Run, most int64, f func(leaf.Run) error, devices ...target.Sparse) error {
	var run leaf.Run
	flush := func() error {
		was := run
		run = leaf.Run{}
		if was.Count == 0 {
			return nil
		}
		return f(was)
	}
	err := target.Content(int64(r.First)*leaf.BlockSize, int64(r.Count)*leaf.BlockSize, (most-1)*leaf.BlockSize, func(off, n int64) error {
		first, end := off/leaf.BlockSize, (off+n+leaf.BlockSize-1)/leaf.BlockSize
		runEnd := int64(run.End())
		if run.Count > 0 && first <= runEnd+smallHole && end-int64(run.First) <= most {
			run.Count = uint64(max(end, runEnd)) - run.First
			return nil
		}
		if err := flush(); err != nil {
			return err
		}
		if first = max(first, runEnd); first < end { // two ranges may share a block
			run = leaf.Run{First: uint64(first), Count: uint64(end - first)}
		}
		return nil
	}, devices...)
	if err != nil {
		return err
	}
	return flush()
}
