package pack

// Location identifies a 4 KiB block that the provider stores and offers for deduplication. It is opaque to gateways,
// which pass it back unchanged. The zero Location means that the block is not stored.
type Location struct {
	Volume uint32 // never 0 in a valid Location
	Number uint64 // number of the point
	Block  uint64
}

// IsZero reports whether p is the zero Location.
func (p Location) IsZero() bool { return p.Volume == 0 }

// Next reports whether q is the block immediately after p.
func (p Location) Next(q Location) bool {
	return q.Volume == p.Volume && q.Number == p.Number && q.Block == p.Block+1
}

// Lent is a range of a pack that the provider already stores. It consists of Blocks 4 KiB blocks starting at byte At of
// the pack, which are stored consecutively starting at From.
type Lent struct {
	At     int
	Blocks int
	From   Location
}

// LentBlock is the block size of deduplication, in bytes.
const LentBlock = 4096

// AppendLent appends consecutive blocks of a pack to list, merging adjacent ranges. The blocks start at byte at and are
// stored at locations. list must end at or before at.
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
