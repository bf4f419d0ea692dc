package codec

// table contains the entries of an index, 4 bytes each, in buckets of bucketWays, the latest first. An entry is a location and a tag:
// what the location of the bucket does not say of the first nameBits bits of the hash.
//
// The table grows with what is in it. It consists of parts, one for each value of the first bits of the hash, and each doubles by
// itself: so growing never takes long, nor much memory beside what stays. When a part doubles, the first bit of a tag becomes a bit of
// the bucket's number, and leaves room for locations twice as high: nothing is lost, and nothing is read again.
//
// Invariant: an entry is never 0 when it is in use; location 0 is not given out.
type table struct {
	parts [1 << leadBits]part
	most  uint // bits of a part at most
}

// part is the entries of the hashes that begin alike.
type part struct {
	entries []uint32 // bucketWays<<bits
	bits    uint     // of the number of a bucket
	used    int
}

const (
	bucketWays = 4
	entryBytes = 4
	leadBits   = 8
	nameBits   = 28
	leastReach = 32 - (nameBits - leadBits) // bits of a location in a part of one bucket; each doubling adds one
	mostBits   = nameBits - leadBits - 1    // a tag has one bit at least: a table of 2 GiB
	fillShare  = 16                         // a part doubles when one entry in so many is used: a bucket seldom overflows
)

// newTable returns an empty table that does not grow yet.
func newTable() *table {
	t := &table{}
	for i := range t.parts {
		t.parts[i].entries = make([]uint32, bucketWays)
	}
	return t
}

// allow lets the table grow to limit bytes, or to 64 KiB where that is less.
func (t *table) allow(limit int64) {
	for t.most < mostBits && bytesOf(t.most+1) <= max(limit, minIndexBytes) {
		t.most++
	}
}

// bytesOf is what a table takes whose parts all have so many bits.
func bytesOf(bits uint) int64 { return entryBytes * bucketWays << leadBits << bits }

// size returns how many entries there is room for, and how many are used.
func (t *table) size() (room, used int) {
	for i := range t.parts {
		room, used = room+len(t.parts[i].entries), used+t.parts[i].used
	}
	return room, used
}

// full reports whether next to all that comes in replaces something else.
func (t *table) full() bool {
	p := &t.parts[0] // hashes are even: one is like the others
	return p.bits == t.most && p.used > len(p.entries)*15/16
}

// reach makes every part take locations below 1<<(leastReach+bits).
func (t *table) reach(bits uint) {
	for i := range t.parts {
		for t.parts[i].bits < bits {
			t.parts[i].double()
		}
	}
}

// double gives each bucket a second one, and divides its entries by the first bit of their tags.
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

// bucket returns where the entries of fingerprint h are, their tag, and which bits of an entry are the location.
func (t *table) bucket(h uint64) (p *part, bucket []uint32, tag, low uint32) {
	h = mix(h)
	p = &t.parts[h>>(64-leadBits)]
	h <<= leadBits
	at := h >> 1 >> (63 - p.bits) * bucketWays
	low = uint32(1)<<(leastReach+p.bits) - 1
	return p, p.entries[at : at+bucketWays : at+bucketWays], uint32(h<<p.bits>>32) &^ low, low
}

// insert makes loc the latest entry for fingerprint h.
func (t *table) insert(h uint64, loc uint32) {
	p, b, tag, low := t.bucket(h)
	if p.used*fillShare > len(p.entries) && p.bits < t.most {
		p.double()
		p, b, tag, low = t.bucket(h)
	}
	at := len(b) - 1 // of the entry that e replaces: an unused one, or the oldest of the same content, or the oldest of all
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

// first loads what a lookup of h will need, and returns something of it that has no meaning.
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
