package codec

// In new executables, most index matches are only a few hundred bytes long, yet each candidate
// costs a read on the gateway and on every node. Under pressure that is not worth the time. These
// constants are in bytes of content skipped without lookups.
const (
	readCostMax   = 8 << 10 // cost of trying one candidate location at MaxPressure
	matchCredit   = 16      // credit for each matched byte
	readBudgetMax = 16 * readCostMax
)

// readBudget limits reads of old content during index lookups. Matches earn credit for reads, and a
// deficit is paid off by skipping new content. A long copy is still found in full, because matches
// are extended backwards. The budget depends only on content, which keeps the packs deterministic.
type readBudget struct {
	cost int // of one read; 0: reads are not limited
	left int
}

// charge accounts for a lookup that read the given number of locations and matched n bytes. It
// returns the number of bytes to skip.
func (a *readBudget) charge(reads, n int) (skip int) {
	if a.cost == 0 {
		return 0
	}
	a.left = min(a.left+n*matchCredit-reads*a.cost, readBudgetMax)
	skip, a.left = max(0, -a.left), max(0, a.left)
	return skip
}
