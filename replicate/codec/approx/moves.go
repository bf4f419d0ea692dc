package approx

// An address is looked up exactly, then by its range of 256 bytes, then by its range of 16 KiB.
const (
	exactBits = 14 // log2 of the size of each table
	nearBits  = 15
	farBits   = 12
	nearShift = 8
	farShift  = 14
)

// How well a move is known.
const (
	unknown = iota
	knownFar
	knownNear
	knownExactly
	numKnown
)

// move records that the content at an address, or in a range of addresses, has moved by a distance.
type move struct {
	key      uint32 // the address or the number of the range, inverted so that the zero value is not a likely key
	distance uint32
}

// moves remembers how far content has moved, by its old address. The tables are direct-mapped.
type moves struct {
	exact [1 << exactBits]move
	near  [1 << nearBits]move
	far   [1 << farBits]move
}

func (t *moves) exactAt(address uint32) *move { return &t.exact[address*0x9e3779b1>>(32-exactBits)] }

// find returns the most precise move that is known for address.
func (t *moves) find(address uint32) (distance, known uint32) {
	far := &t.far[address>>farShift%(1<<farBits)]
	if far.key != ^(address >> farShift) {
		return 0, unknown
	}

	near := &t.near[address>>nearShift%(1<<nearBits)]
	if near.key != ^(address >> nearShift) {
		return far.distance, knownFar
	}
	if m := t.exactAt(address); m.key == ^address {
		return m.distance, knownExactly
	}
	return near.distance, knownNear
}

// add records the move of one address.
func (t *moves) add(address, distance uint32) {
	*t.exactAt(address) = move{^address, distance}
	t.addRange(address, 1, distance)
}

// addRange records the move of n bytes.
func (t *moves) addRange(address uint32, n int, distance uint32) {
	for ; n > 0; address, n = address+1<<nearShift, n-1<<nearShift {
		t.near[address>>nearShift%(1<<nearBits)] = move{^(address >> nearShift), distance}
		t.far[address>>farShift%(1<<farBits)] = move{^(address >> farShift), distance}
	}
}
