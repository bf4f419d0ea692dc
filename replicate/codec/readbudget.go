package codec

// In new executables, most index matches are only a few hundred bytes long, yet each candidate costs a read on the
// gateway and on every node. At the rushed pace that is not worth the time. These constants are in bytes of content
// skipped without lookups.
const (
	readCost      = 8 << 10 // cost of trying one candidate location
	matchCredit   = 16      // credit for each matched byte
	readBudgetMax = 16 * readCost
)

// readBudget limits reads of old content during index lookups. Matches earn credit for reads, and a deficit is paid off by
// skipping new content. A long copy is still found in full, because matches are extended backwards. The budget depends
// only on content, which keeps the packs deterministic.
type readBudget struct {
	on   bool
	left int
}

// charge accounts for a lookup that read the given number of locations and matched n bytes. It returns the number of
// bytes to skip.
func (a *readBudget) charge(reads, n int) (skip int) {
	if !a.on {
		return 0
	}
	a.left = min(a.left+n*matchCredit-reads*readCost, readBudgetMax)
	skip, a.left = max(0, -a.left), max(0, a.left)
	return skip
}
