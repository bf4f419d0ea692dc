package checkpoint

import (
	"maps"
	"slices"

	"github.com/weirstor/weir/intercept/leaf"
)

// formerKeysMax limits Hashing.Former. A volume gains a former key only when its group overwrites
// the head at a cluster with another key.
const formerKeysMax = 16

// Hashing describes the leaves in the tables of one volume.
type Hashing struct {
	// Scheme is that of the volume's state hash at the last commit, and of new entries.
	Scheme leaf.Scheme

	// Stale has the blocks whose entries may have been computed with another function: XXH3, or one
	// of the Former keys. Such an entry still detects damage.
	Stale  leaf.Span
	Former leaf.Keys
}

// With returns h after a change of its scheme.
func (h Hashing) With(s leaf.Scheme) Hashing {
	if was := h.Scheme.Key; was != s.Key && !was.IsZero() && !slices.Contains(h.Former, was) {
		h.Former = append(leaf.Keys{was}, h.Former[:min(len(h.Former), formerKeysMax-1)]...)
	}
	h.Stale, h.Scheme = h.Stale.Hull(h.Scheme.Differs(s)), s
	return h
}

// RehashedTo returns h after the stale entries below block have been replaced.
func (h Hashing) RehashedTo(block int64) Hashing {
	h.Stale.From = max(h.Stale.From, block)
	if h.Stale.Empty() {
		return Hashing{Scheme: h.Scheme}
	}
	return h
}

// Equal reports whether h and o are the same.
func (h Hashing) Equal(o Hashing) bool {
	return h.Scheme == o.Scheme && h.Stale == o.Stale && slices.Equal(h.Former, o.Former)
}

// Hashings has the Hashing of every volume of a group. It is immutable.
type Hashings struct {
	key        leaf.Key
	exceptions map[uint32]Hashing // by volume number; the other volumes use key for all blocks
}

// NewHashings returns the Hashings of a group without volumes.
func NewHashings(key leaf.Key) Hashings { return Hashings{key: key} }

// Key returns the key of new volumes.
func (hs Hashings) Key() leaf.Key { return hs.key }

// Of returns the Hashing of a volume.
func (hs Hashings) Of(volume uint32) Hashing {
	if h, ok := hs.exceptions[volume]; ok {
		return h
	}
	return Hashing{Scheme: hs.key.Scheme()}
}

// With returns hs with another Hashing for one volume.
func (hs Hashings) With(volume uint32, h Hashing) Hashings {
	if h.Equal(hs.Of(volume)) {
		return hs
	}

	next := hs.Without(func(number uint32) bool { return number == volume })
	if !h.Equal(next.Of(volume)) {
		next.exceptions[volume] = h
	}
	return next
}

// Without returns hs without the volumes for which gone is true.
func (hs Hashings) Without(gone func(volume uint32) bool) Hashings {
	kept := make(map[uint32]Hashing, len(hs.exceptions))
	for number, h := range hs.exceptions {
		if !gone(number) {
			kept[number] = h
		}
	}
	return Hashings{key: hs.key, exceptions: kept}
}

// Equal reports whether hs and o are the same.
func (hs Hashings) Equal(o Hashings) bool {
	return hs.key == o.key && maps.EqualFunc(hs.exceptions, o.exceptions, Hashing.Equal)
}

// keyed reports whether a release without leaf keys could misread the tables.
func (hs Hashings) keyed() bool { return !hs.Equal(Hashings{}) }

func (e *encoder) key(k leaf.Key) { e.name(string(k.Bytes())) }

func (d *decoder) key() leaf.Key {
	k, err := leaf.KeyOf([]byte(d.name()))
	if err != nil {
		d.fail()
	}
	return k
}

func (e *encoder) hashings(hs Hashings) {
	e.key(hs.key)
	e.u32(uint32(len(hs.exceptions)))
	for _, number := range slices.Sorted(maps.Keys(hs.exceptions)) {
		h := hs.exceptions[number]
		e.u32(number)
		e.key(h.Scheme.Key)
		e.u64(uint64(h.Scheme.Boundary))
		e.u64(uint64(h.Stale.From))
		e.u64(uint64(h.Stale.To))

		e.u32(uint32(len(h.Former)))
		for _, k := range h.Former {
			e.key(k)
		}
	}
}

func (d *decoder) hashings() Hashings {
	hs := Hashings{key: d.key(), exceptions: map[uint32]Hashing{}}
	for range d.count(filesMax) {
		number := d.u32()
		h := Hashing{Scheme: d.key().Below(d.block()), Stale: leaf.Span{From: d.block(), To: d.block()}}
		for range d.count(formerKeysMax) {
			h.Former = append(h.Former, d.key())
		}

		if hs.exceptions[number] = h; d.err != nil {
			break
		}
	}
	return hs
}

func (d *decoder) block() int64 {
	n := d.u64()
	if n > leaf.AllBlocks {
		d.fail()
		return 0
	}
	return int64(n)
}
