package codec

// What the index finds in new programs is mostly a few hundred bytes, and each location costs a read, here and at every node. In a rush that is
// not worth the time. Figures are bytes of content that are not looked up.
const (
	readCost      = 8 << 10 // of trying a location
	foundWorth    = 16      // of a byte that was found
	allowanceMost = 16 * readCost
)

// allowance has reads of old content paid for by what they find, or else by leaping over new content. A long copy is still found
// whole, since a match is extended backwards. It depends on content alone, as packs must.
type allowance struct {
	on   bool
	left int
}

// settle notes that a lookup has tried so many locations and found n bytes, and returns how many are to be leapt over.
func (a *allowance) settle(reads, n int) (leap int) {
	if !a.on {
		return 0
	}
	a.left = min(a.left+n*foundWorth-reads*readCost, allowanceMost)
	leap, a.left = max(0, -a.left), max(0, a.left)
	return leap
}
