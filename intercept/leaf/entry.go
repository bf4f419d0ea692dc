package leaf

// Values of an entry on disk. The value 0 stands for the table's Default, and every other value for
// the leaf itself.
const (
	storedZero = ^uint64(0)     // the block is all zero
	storedBad  = ^uint64(0) - 1 // see Bad
	storedMax  = ^uint64(0) - 2 // leaves at or above this value are stored as this value
)

// Bad can be passed to Store to mark a block that still contains damaged bytes. No leaf matches the
// block until it is completely rewritten.
const Bad = Leaf(storedBad)

// store returns the on-disk representation of the hash l, which is never 0.
func store(l Leaf) uint64 {
	if l == 0 {
		return storedZero
	}
	return min(uint64(l), storedMax)
}

// storeOrBad is like store, but also accepts Bad.
func storeOrBad(l Leaf) uint64 {
	if l == Bad {
		return storedBad
	}
	return store(l)
}

// Entry is the information that a table has about one block.
type Entry struct {
	Known  bool // the entry is set, or blocks without an entry are known to be zero
	set    bool
	stored uint64
}

// entry decodes a stored value in a table whose Default is d.
func (d Default) entry(stored uint64) Entry {
	switch {
	case stored != 0:
		return Entry{Known: true, set: true, stored: stored}
	case d == DefaultBad:
		return Entry{Known: true, set: true, stored: storedBad}
	}
	return Entry{Known: d == DefaultZero, stored: storedZero}
}

// Matches reports whether l is consistent with e. An unknown entry matches every leaf.
func (e Entry) Matches(l Leaf) bool { return !e.Known || e.stored == store(l) }

// Bad reports whether the block was marked with Bad.
func (e Entry) Bad() bool { return e.stored == storedBad }

// Leaf returns the leaf in e. It returns false if the entry is unknown, is marked Bad, or has the
// stored value that several leaves share.
func (e Entry) Leaf() (Leaf, bool) {
	if e.stored == storedZero {
		return 0, e.Known
	}
	return Leaf(e.stored), e.Known && e.stored < storedMax
}

// Set reports whether the entry was stored. In a table with DefaultBad, every entry is set.
func (e Entry) Set() bool { return e.set }
