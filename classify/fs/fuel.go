package fs

// ReadBudget is a budget of block reads for one walk over a file system. It ensures that the walk
// ends even if the structures form a cycle.
type ReadBudget struct{ left int64 }

// NewReadBudget returns a budget of n reads.
func NewReadBudget(n int64) *ReadBudget { return &ReadBudget{n} }

// Use deducts n reads and reports whether they were within the budget.
func (f *ReadBudget) Use(n int64) bool {
	f.left -= n
	return f.left >= 0
}
