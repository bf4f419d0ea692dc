package codec

import (
	"math"
	"math/bits"

	"github.com/weirstor/weir/replicate/codec/lanes"
)

// Content is looked up at positions that the content itself picks, so that they move with it: where the pick, a hash
// of the beginning, the middle and the end of the next anchorBytes bytes, is largest. A hash of fewer bytes would pick what is
// common in text, and the index has room for few locations of the same content. The fingerprint of the anchorBytes bytes is what it knows.
// Neither is a part of the format.
const anchorBytes = lanes.PickBytes

// pickGroup is how many positions have their largest pick found at once.
const pickGroup = lanes.PickGroup

// fingerprint is a hash of the first anchorBytes bytes of b; that of zeroes is 0.
func fingerprint(b []byte) uint64 {
	h := load64(b, 0) * 0x9e3779b97f4a7c15
	h ^= bits.RotateLeft64(load64(b, 8)*0xbf58476d1ce4e5b9, 17)
	h ^= bits.RotateLeft64(load64(b, 16)*0x94d049bb133111eb, 31)
	return h ^ bits.RotateLeft64(load64(b, 24)*0xd6e8feb86659fd93, 47)
}

// peak returns the position in b, which has at least anchorBytes bytes, that content like it is looked up at, the first
// of equals, and the fingerprint there.
func peak(b []byte) (h uint64, at int) {
	n := len(b) - anchorBytes + 1
	best, group, i := uint32(0), 0, 0
	for i+pickGroup <= n {
		var room [minSubBlock / pickGroup]uint32
		groups := room[:min(len(room), (n-i)/pickGroup)]
		lanes.PickMaxes(groups, b[i:])
		for g, m := range groups {
			if m > best {
				best, group = m, i+g*pickGroup
			}
		}
		i += len(groups) * pickGroup
	}
	at = -1
	for ; i < n; i++ {
		if m := lanes.Pick(b, i); m > best {
			best, at = m, i
		}
	}
	if at < 0 {
		at = pickedAt(b, group, best)
	}
	return fingerprint(b[at:]), at
}

// pickedAt is the first position from i on whose pick is v.
func pickedAt(b []byte, i int, v uint32) int {
	for lanes.Pick(b, i) != v {
		i++
	}
	return i
}

// anchor is a position at which content is looked up: the anchorBytes bytes at at have fingerprint h.
type anchor struct {
	at int
	h  uint64
}

// anchors are the positions in a chunk that are the peak of some stretch of a sub-block's length. So wherever the new
// content contains a whole sub-block of earlier content, at any alignment, the peak of that sub-block is among them. They
// are found a piece of the chunk at a time, since most of a chunk is often found otherwise.
type anchors struct {
	list   []anchor
	head   int                            // first of list that was not looked at
	picks  [anchorStep]uint32             // of all positions of what is searched
	groups [anchorStep / pickGroup]uint32 // the largest of each pickGroup of them
	upto   int                            // the next search begins here
	done   int                            // anchors before it were looked at, or need not be
	work   int                            // bytes that were searched, ever
	vain   int                            // bytes that were searched since something was found
	all    bool                           // search everything, however long nothing is found
	raw    bool                           // nothing compressed what is before: leap further
	met    uint32
}

// anchorStep is how much content is searched at a time, bytes. Where so much was searched in vain, only samples are,
// further and further apart: a copy longer than leapMax, leapRaw among what nothing compresses, and three sub-blocks is still found, and
// its beginning too.
const (
	anchorStep = 16 << 10
	leapMax    = 4 << 10
	leapRaw    = 16 << 10
	leapShare  = 8 // of what was searched in vain
)

// start begins a chunk at at; so much before it was searched in vain.
func (x *anchors) start(at, vain int) {
	x.list, x.head, x.upto, x.done, x.vain = x.list[:0], 0, at, at, vain
}

// skip drops the anchors before at, up to where something was found.
func (x *anchors) skip(at int) {
	x.done = max(x.done, at)
	x.upto = max(x.upto, at)
	x.vain = 0
}

// leap leaves out the anchors before at.
func (x *anchors) leap(at int) { x.done, x.upto = max(x.done, at), max(x.upto, at) }

// next returns the first anchor that was not looked at; if none is known it searches content before b as far as p.
// Otherwise it returns one that lies at no position at all.
func (x *anchors) next(content []byte, p, b int, known *index) anchor {
	sub := known.sub
	for {
		for ; x.head < len(x.list); x.head++ {
			if a := x.list[x.head]; a.at >= x.done {
				return a
			}
		}
		lo := x.upto
		hi := min(b, lo+anchorStep)
		if x.vain >= anchorStep && !x.all {
			hi = min(b, lo+2*sub)
		}
		if lo > p || hi-lo < anchorBytes {
			return anchor{at: math.MaxInt}
		}
		x.search(content[lo:hi], lo, sub)
		x.met = known.meet(x.list)
		x.upto = hi - sub + 1
		if x.vain >= anchorStep && !x.all {
			leap := leapMax
			if x.raw {
				leap = leapRaw
			}
			x.upto = hi + min(leap, (x.vain-anchorStep)/leapShare)
		}
		x.vain += hi - lo
		if hi == b {
			x.upto = hi
		}
	}
}

// take marks the anchor that next returned as looked at.
func (x *anchors) take() {
	x.done = x.list[x.head].at + 1
	x.head++
}

// search fills list with the anchors of content, which begins at lo: the first largest pick of each span of positions.
//
// A span moves over the positions. Its top changes when a larger pick comes in, or when the top falls out: then the
// largest of what is left is found by groups.
func (x *anchors) search(content []byte, lo, sub int) {
	x.list, x.head = x.list[:0], 0
	x.work += len(content)
	n := len(content) - anchorBytes + 1
	span := min(n, sub-anchorBytes+1)
	lanes.Picks(x.picks[:n], x.groups[:n/pickGroup], content)
	top, v := x.largest(0, span, math.MaxUint32)
	seen := span // positions before it were in a span
	for {
		if v == 0 { // zeroes, up to where no pick is 0: nothing is looked up in them
			if top = x.above(top, n, 0); top == n {
				return
			}
			v, seen = x.picks[top], top+1
		}
		x.add(content, lo, top)
		end := min(top+span, n)
		if i := x.above(seen, end, v); i < end {
			top, v, seen = i, x.picks[i], i+1
			continue
		}
		if end == n {
			return
		}
		seen = end + 1
		if last := x.picks[end]; last > v {
			top, v = end, last
		} else {
			top, v = x.largest(top+1, seen, v)
		}
	}
}

// above returns the first position of [from, to) whose pick is larger than v; to if there is none.
func (x *anchors) above(from, to int, v uint32) int {
	for i := from; i < to; {
		if i%pickGroup == 0 && i+pickGroup <= to && x.groups[i/pickGroup] <= v {
			i += pickGroup
			continue
		}
		if x.picks[i] > v {
			return i
		}
		i++
	}
	return to
}

// largest returns the first position of [from, to) with the largest pick, which is at most most, and that pick.
func (x *anchors) largest(from, to int, most uint32) (at int, v uint32) {
	at, v = from, x.picks[from]
	group := -1 // the largest is within it, if it is not at at
	for i := from + 1; i < to && v != most; {
		if i%pickGroup == 0 && i+pickGroup <= to {
			if m := x.groups[i/pickGroup]; m > v {
				group, v = i, m
			}
			i += pickGroup
			continue
		}
		if m := x.picks[i]; m > v {
			at, v, group = i, m, -1
		}
		i++
	}
	if group >= 0 {
		for at = group; x.picks[at] != v; at++ {
		}
	}
	return at, v
}

// add notes the anchor at i, unless it is zeroes or goes on with a run of what the one noted last contains.
func (x *anchors) add(content []byte, lo, i int) {
	h := fingerprint(content[i:])
	if n := len(x.list); h != 0 && (n == 0 || x.list[n-1].h != h || lo+i-x.list[n-1].at >= anchorBytes) {
		x.list = append(x.list, anchor{lo + i, h})
	}
}
