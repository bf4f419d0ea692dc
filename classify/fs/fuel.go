package fs

// Fuel is a budget of block reads for one walk over a file system. It ensures that the walk ends even if the structures
// form a cycle.
type Fuel struct{ left int64 }

// NewFuel returns a budget of n reads.
func NewFuel(n int64) *Fuel { return &Fuel{n} }

// Use deducts n reads and reports whether they were within the budget.
func (f *Fuel) Use(n int64) bool {
	f.left -= n
	return f.left >= 0
}
