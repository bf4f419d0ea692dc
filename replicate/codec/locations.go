package codec

import "github.com/weirstor/weir/intercept/ident"

// locations assigns compact numbers, called locations, to the sub-blocks of volumes. It assigns
// them a slot of adjacent sub-blocks at a time, and only where there is content. When all slots are
// in use, the oldest is reused, and the index entries for its previous range then point to other
// content.
type locations struct {
	sub     int // bytes of a sub-block
	per     uint32
	volumes []ident.VolumeID
	numbers map[ident.VolumeID]uint64 // index into volumes
	slots   []slot                    // by number; 0 stays unused
	first   map[slot]uint32
	limit   int // maximum number of slots
	next    int // the next slot to reuse

	cached struct { // caches the last lookup; empty if slot is 0
		volume ident.VolumeID
		n      int64
		slot   uint32
	}
}

// slot identifies slotBytes of a volume. The upper 32 bits are the volume's number, the lower are
// offset / slotBytes.
type slot uint64

const (
	slotBytes  = 1 << 20
	slotMemory = 32 // approximate bytes of bookkeeping per slot
)

// newLocations returns locations for sub-blocks of sub bytes.
func newLocations(sub int) *locations {
	return &locations{
		sub:     sub,
		per:     uint32(slotBytes / sub),
		numbers: make(map[ident.VolumeID]uint64),
		slots:   make([]slot, 1),
		first:   make(map[slot]uint32),
		next:    1,
	}
}

// allow permits locations below end to be assigned.
func (p *locations) allow(end uint64) { p.limit = int(end / uint64(p.per)) }

// locate returns the location of the sub-block at off of volume v.
func (p *locations) locate(v ident.VolumeID, off int64) uint32 {
	l := &p.cached
	if n := off / slotBytes; l.slot == 0 || n != l.n || v != l.volume {
		l.volume, l.n, l.slot = v, n, p.number(v, n)
	}
	return l.slot*p.per + uint32(off%slotBytes/int64(p.sub))
}

// number returns the number of the nth slot of volume v.
func (p *locations) number(v ident.VolumeID, n int64) uint32 {
	volume, ok := p.numbers[v]
	if !ok {
		volume = uint64(len(p.volumes))
		p.numbers[v], p.volumes = volume, append(p.volumes, v)
	}

	k := slot(volume<<32 | uint64(n))
	number, ok := p.first[k]
	switch {
	case ok:
		return number
	case len(p.slots) < p.limit:
		number = uint32(len(p.slots))
		p.slots = append(p.slots, k)
	default:
		number = uint32(p.next)
		if p.next++; p.next == len(p.slots) {
			p.next = 1
		}
		delete(p.first, p.slots[number])
		p.slots[number] = k
	}

	p.first[k] = number
	return number
}

// end returns an exclusive upper bound of the assigned locations.
func (p *locations) end() uint64 { return uint64(len(p.slots)) * uint64(p.per) }

// address is the inverse of locate.
func (p *locations) address(loc uint32) (ident.VolumeID, int64) {
	s := p.slots[loc/p.per]
	return p.volumes[s>>32], int64(s&(1<<32-1))*slotBytes + int64(loc%p.per)*int64(p.sub)
}
