package pack

// Location is where a provider stores a block of 4 KiB that it offers to lend, in the provider's own words: gateways hand it
// back as it was given. The zero Location is none.
type Location struct {
	Volume uint32 // never 0 for a location
	Number uint64 // of the point
	Block  uint64
}

// IsZero reports whether p is no location.
func (p Location) IsZero() bool { return p.Volume == 0 }

// Next reports whether q is right after p.
func (p Location) Next(q Location) bool {
	return q.Volume == p.Volume && q.Number == p.Number && q.Block == p.Block+1
}

// Lent is content of a pack that the provider stores already: Blocks blocks of 4 KiB from byte At of the pack on, the
// first of them at From, the others after it.
type Lent struct {
	At     int
	Blocks int
	From   Location
}

// LentBlock is the unit in which content is lent, bytes.
const LentBlock = 4096

// AppendLent appends the blocks that lie at locations, the first at byte at of a pack, to list, which ends before it.
func AppendLent(list []Lent, at int, locations []Location) []Lent {
	for _, p := range locations {
		if n := len(list); n > 0 {
			l := &list[n-1]
			last := l.From
			last.Block += uint64(l.Blocks - 1)
			if l.At+l.Blocks*LentBlock == at && last.Next(p) {
				l.Blocks++
				at += LentBlock
				continue
			}
		}
		list = append(list, Lent{At: at, Blocks: 1, From: p})
		at += LentBlock
	}
	return list
}
