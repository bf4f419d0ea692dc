package pack

// Location identifies a 4 KiB block that the provider stores and offers for deduplication. It is
// opaque to gateways, which pass it back unchanged. The zero Location means that the block is not
// stored.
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

// DedupRange is a range of a pack that the provider already stores. It consists of Blocks 4 KiB
// blocks starting at byte At of the pack, which are stored consecutively starting at From.
type DedupRange struct {
	At     int
	Blocks int
	From   Location
}

// DedupBlockBytes is the block size of deduplication, in bytes.
const DedupBlockBytes = 4096

// AppendDedupRange appends consecutive blocks of a pack to list, merging adjacent ranges. The
// blocks start at byte at and are stored at locations. list must end at or before at.
func AppendDedupRange(list []DedupRange, at int, locations []Location) []DedupRange {
	for _, p := range locations {
		if n := len(list); n > 0 {
			l := &list[n-1]
			last := l.From
			last.Block += uint64(l.Blocks - 1)
			if l.At+l.Blocks*DedupBlockBytes == at && last.Next(p) {
				l.Blocks++
				at += DedupBlockBytes
				continue
			}
		}

		list = append(list, DedupRange{At: at, Blocks: 1, From: p})
		at += DedupBlockBytes
	}

	return list
}
