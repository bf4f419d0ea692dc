package leaf

// Run is a range of Count consecutive blocks that starts at block number First.
type Run struct{ First, Count uint64 }

// End returns the number of the first block after the run.
func (r Run) End() uint64 { return r.First + r.Count }
