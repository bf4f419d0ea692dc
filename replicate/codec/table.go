package codec

// table is the hash table of an index. It stores 4-byte entries in buckets of bucketWays, newest
// first. An entry holds a location and a tag. The tag consists of those of the hash's first
// nameBits bits that the bucket's position does not already imply.
//
// The table grows with its content. It is divided into parts by the first leadBits bits of the
// hash, and each part doubles on its own, so growing never takes long or needs much temporary
// memory. When a part doubles, the first bit of each tag becomes a bit of the bucket number, which
// frees a bit for the location. No entry is lost, and no volume content is read again.
//
// Invariant: an entry in use is never 0, because location 0 is never assigned.
type table struct {
	parts   [1 << leadBits]part
	bitsMax uint // upper limit of part.bits
}

// part holds the entries whose hashes share their first leadBits bits.
type part struct {
	entries []uint32 // bucketWays<<bits
	bits    uint     // bits in a bucket number
	used    int
}

const (
	bucketWays   = 4
	entryBytes   = 4
	leadBits     = 8
	nameBits     = 28
	leastReach   = 32 - (nameBits - leadBits) // bits of a location in a part of one bucket; each doubling adds one
	tableBitsMax = nameBits - leadBits - 1    // leaves a tag at least one bit; gives a table of 2 GiB
	fillShare    = 16                         // a part doubles when one entry in this many is used, so buckets seldom overflow
)

// newTable returns an empty table that does not grow yet.
func newTable() *table {
	t := &table{}
	for i := range t.parts {
		t.parts[i].entries = make([]uint32, bucketWays)
	}
	return t
}

// allow lets the table grow to limit bytes, but to at least 64 KiB.
func (t *table) allow(limit int64) {
	for t.bitsMax < tableBitsMax && bytesOf(t.bitsMax+1) <= max(limit, minIndexBytes) {
		t.bitsMax++
	}
}

// bytesOf returns the size of a table in which every part has the given number of bits.
func bytesOf(bits uint) int64 { return entryBytes * bucketWays << leadBits << bits }

// size returns the table's capacity in entries, and the number in use.
func (t *table) size() (capacity, used int) {
	for i := range t.parts {
		capacity, used = capacity+len(t.parts[i].entries), used+t.parts[i].used
	}
	return capacity, used
}

// full reports whether the table has reached its limit and nearly every insert evicts an entry.
func (t *table) full() bool {
	p := &t.parts[0] // hashes are uniform, so one part is representative
	return p.bits == t.bitsMax && p.used > len(p.entries)*15/16
}

// reach grows every part until it can store locations below 1<<(leastReach+bits).
func (t *table) reach(bits uint) {
	for i := range t.parts {
		for t.parts[i].bits < bits {
			t.parts[i].double()
		}
	}
}

// double splits each bucket in two, by the first bit of the entries' tags.
func (p *part) double() {
	low := uint32(1)<<(leastReach+p.bits) - 1
	next := make([]uint32, 2*len(p.entries))
	for at := 0; at < len(p.entries); at += bucketWays {
		var n [2]int
		for _, e := range p.entries[at : at+bucketWays] {
			if e == 0 {
				break
			}
			half := int(e >> 31)
			next[2*at+half*bucketWays+n[half]] = e&^low<<1 | e&low
			n[half]++
		}
	}

	p.entries, p.bits = next, p.bits+1
}

// mix spreads a fingerprint over all bits.
func mix(h uint64) uint64 {
	h *= 0x9e3779b97f4a7c15
	h ^= h >> 29
	return h * 0xbf58476d1ce4e5b9
}

// bucket returns the part, bucket and tag for fingerprint h, and the mask of the location bits in
// an entry.
func (t *table) bucket(h uint64) (p *part, bucket []uint32, tag, low uint32) {
	h = mix(h)
	p = &t.parts[h>>(64-leadBits)]
	h <<= leadBits
	at := h >> 1 >> (63 - p.bits) * bucketWays
	low = uint32(1)<<(leastReach+p.bits) - 1
	return p, p.entries[at : at+bucketWays : at+bucketWays], uint32(h<<p.bits>>32) &^ low, low
}

// insert adds loc as the newest entry for fingerprint h.
func (t *table) insert(h uint64, loc uint32) {
	p, b, tag, low := t.bucket(h)
	if p.used*fillShare > len(p.entries) && p.bits < t.bitsMax {
		p.double()
		p, b, tag, low = t.bucket(h)
	}

	at := len(b) - 1 // entry to replace: a free one, else the oldest of several with this tag, else the oldest
	for i, same := 0, 0; i < len(b); i++ {
		if b[i] == 0 || b[i] == tag|loc {
			at = i
			break
		}
		if b[i]&^low == tag {
			if same++; same > 1 {
				at = i
			}
		}
	}

	if b[at] == 0 {
		p.used++
	}

	copy(b[1:at+1], b[:at])
	b[0] = tag | loc
}

// first prefetches the bucket of h. The result is meaningless.
func (t *table) first(h uint64) uint32 {
	_, b, _, _ := t.bucket(h)
	return b[0]
}

// lookup appends to dst the locations that may contain content of fingerprint h, the latest first.
func (t *table) lookup(h uint64, dst []uint32) []uint32 {
	_, b, tag, low := t.bucket(h)
	for _, e := range b {
		if e != 0 && e&^low == tag {
			dst = append(dst, e&low)
		}
	}
	return dst
}
