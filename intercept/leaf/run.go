package leaf

// Run is Count blocks in a row, from the block with the number First on.
type Run struct{ First, Count uint64 }

// End returns the number of the first block after the run.
func (r Run) End() uint64 { return r.First + r.Count }
