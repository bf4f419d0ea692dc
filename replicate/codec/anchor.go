package codec

import (
	"bytes"
	"math"
	"math/bits"

	"github.com/weirstor/weir/replicate/codec/lanes"
)

// anchorBytes is the length of the content that identifies an anchor, which is a position where the
// index is consulted. Anchors are content-defined, so they move with the data: they are the
// positions with the locally largest pick. The pick is a hash of the start, middle and end of the
// next anchorBytes bytes. A hash of fewer bytes would favour strings that are common in text, and
// the index holds only a few locations for equal content. The index key is the fingerprint of all
// anchorBytes bytes. Neither hash is part of the format.
const anchorBytes = lanes.PickBytes

// pickGroup is the number of positions whose maximum pick is computed in one step.
const pickGroup = lanes.PickGroup

// fingerprint hashes the first anchorBytes bytes of b. It returns 0 for zeroes.
func fingerprint(b []byte) uint64 {
	h := load64(b, 0) * 0x9e3779b97f4a7c15
	h ^= bits.RotateLeft64(load64(b, 8)*0xbf58476d1ce4e5b9, 17)
	h ^= bits.RotateLeft64(load64(b, 16)*0x94d049bb133111eb, 31)
	return h ^ bits.RotateLeft64(load64(b, 24)*0xd6e8feb86659fd93, 47)
}

// peak returns the first position in b with the largest pick, and the fingerprint at that position.
// b must have at least anchorBytes bytes.
func peak(b []byte) (h uint64, at int) {
	var backing [maxSubBlock / pickGroup]uint32
	return peakOfGroups(b, groupMaxima(backing[:], b))
}

// groupMaxima returns the largest pick of each whole group of positions in b, as far as buf has
// space.
func groupMaxima(buf []uint32, b []byte) []uint32 {
	buf = buf[:min(len(buf), (len(b)-anchorBytes+1)/pickGroup)]
	lanes.PickMaxes(buf, b)
	return buf
}

// peakOfGroups is peak, given the groupMaxima of content that starts with b.
func peakOfGroups(b []byte, groups []uint32) (h uint64, at int) {
	n := len(b) - anchorBytes + 1
	groups = groups[:min(len(groups), n/pickGroup)]
	var top uint64 // a pick and the complement of its group, so that the first of equal picks wins without a branch
	for g, m := range groups {
		top = max(top, uint64(m)<<32|uint64(^uint32(g)))
	}

	best, group := uint32(top>>32), 0
	if best > 0 {
		group = int(^uint32(top)) * pickGroup
	}

	at = -1
	for i := len(groups) * pickGroup; i < n; i++ {
		if m := lanes.Pick(b, i); m > best {
			best, at = m, i
		}
	}

	if at < 0 {
		at = pickedAt(b, group, best)
	}
	return fingerprint(b[at:]), at
}

// pickedAt returns the first position at or after i whose pick is v.
func pickedAt(b []byte, i int, v uint32) int {
	for lanes.Pick(b, i) != v {
		i++
	}
	return i
}

// anchor is a position at which the index is consulted. h is the fingerprint of the anchorBytes
// bytes there.
type anchor struct {
	at int
	h  uint64
}

// anchors iterates over the positions in a chunk that are the peak of some range as long as a
// sub-block. If the new content contains a whole sub-block of earlier content, at any alignment,
// that sub-block's peak is therefore among them. Anchors are computed lazily, a part of the chunk
// at a time, because other matches often cover most of a chunk.
type anchors struct {
	list      []anchor
	head      int                            // first unvisited entry of list
	picks     [anchorStep]uint32             // the pick of each position in the searched range
	groups    [anchorStep / pickGroup]uint32 // the maximum of each group of pickGroup picks
	upto      int                            // the next search begins here
	done      int                            // anchors before this offset were visited or skipped
	work      int                            // total bytes searched
	unmatched int                            // bytes searched since the last match
	all       bool                           // never skip content, however long there has been no match
	raw       bool                           // the preceding data was incompressible, so skip further
	sink      uint32
}

// anchorStep is the most bytes searched at a time. After that many bytes without a match, only
// samples are searched, with growing gaps of at most skipMax, or skipRaw in incompressible data. A
// copy that is longer than the gap plus three sub-blocks is still found, including its beginning.
const (
	anchorStep  = 16 << 10
	skipMax     = 4 << 10
	skipRaw     = 16 << 10
	skipDivisor = 8 // the gap is 1/skipDivisor of the bytes searched without a match
)

// anchorSpan limits the range of which an anchor must be the peak. The peak of a larger sub-block
// is also the peak of the ranges within it, so a part of a sub-block is found too, such as a page
// that a journal has split.
const anchorSpan = 1024

// start begins a chunk at offset at. unmatched is the number of preceding bytes that were searched
// without a match.
func (x *anchors) start(at, unmatched int) {
	x.list, x.head, x.upto, x.done, x.unmatched = x.list[:0], 0, at, at, unmatched
}

// skip drops the anchors before at, which is the end of a match.
func (x *anchors) skip(at int) {
	x.done = max(x.done, at)
	x.upto = max(x.upto, at)
	x.unmatched = 0
}

// dropBefore drops the anchors before at, without counting that as a match.
func (x *anchors) dropBefore(at int) { x.done, x.upto = max(x.done, at), max(x.upto, at) }

// next returns the first unvisited anchor. If none is buffered, it searches content[:b] until the
// search has passed p. If there is still none, it returns only the position after p at which the
// search continues, or math.MaxInt.
func (x *anchors) next(content []byte, p, b int, known *index) anchor {
	sub := known.sub
	for {
		for ; x.head < len(x.list); x.head++ {
			if a := x.list[x.head]; a.at >= x.done {
				return a
			}
		}

		lo := x.upto
		span := min(sub, anchorSpan)
		hi := min(b, lo+min(anchorStep, 2*span+x.unmatched)) // a match often makes the rest unnecessary
		sampling := x.unmatched >= anchorStep && !x.all
		if sampling {
			span, hi = sub, min(b, lo+2*sub)
		}
		if hi-lo < anchorBytes {
			return anchor{at: math.MaxInt}
		}
		if lo > p {
			return anchor{at: lo}
		}

		x.search(content[lo:hi], lo, span)
		x.sink = known.preload(x.list)
		x.upto = hi - span + 1

		if sampling {
			skip := skipMax
			if x.raw {
				skip = skipRaw
			}
			x.upto = hi + min(skip, (x.unmatched-anchorStep)/skipDivisor)
		}

		x.unmatched += hi - lo
		if hi == b {
			x.upto = hi
		}
	}
}

// take marks the anchor that next returned as visited.
func (x *anchors) take() {
	x.done = x.list[x.head].at + 1
	x.head++
}

// search fills list with the anchors of content, which begins at offset lo. An anchor is the first
// position with the largest pick in a sliding window of span positions.
//
// The window's maximum changes when a larger pick enters or when the maximum leaves. In the second
// case, groups speeds up the search for the new maximum.
func (x *anchors) search(content []byte, lo, sub int) {
	x.list, x.head = x.list[:0], 0
	x.work += len(content)
	n := len(content) - anchorBytes + 1
	span := min(n, sub-anchorBytes+1)
	lanes.Picks(x.picks[:n], x.groups[:n/pickGroup], content)

	top, v := x.largest(0, span, math.MaxUint32)
	seen := span // positions before seen have been in the window
	for {
		if v == 0 { // zeroes are not looked up, so skip to the next non-zero pick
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

// above returns the first position in [from, to) whose pick is larger than v, or to if there is
// none.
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

// largest returns the first position in [from, to) with the largest pick, and that pick. most is a
// known upper bound, at which the search stops early.
func (x *anchors) largest(from, to int, most uint32) (at int, v uint32) {
	at, v = from, x.picks[from]
	group := -1 // start of the group that holds the maximum; -1 if the maximum is at position at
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

// anchorNonZero is the least number of non-zero bytes in an anchor that is looked up. An anchor
// with fewer occurs by chance at the edge of unrelated runs of zeroes. Each such candidate costs a
// read, and a match would only copy zeroes.
const anchorNonZero = 4

// add appends the anchor at i, unless it has too few non-zero bytes or it overlaps a previous
// anchor with the same fingerprint.
func (x *anchors) add(content []byte, lo, i int) {
	if anchorBytes-bytes.Count(content[i:i+anchorBytes], []byte{0}) < anchorNonZero {
		return
	}
	h := fingerprint(content[i:])
	if n := len(x.list); n == 0 || x.list[n-1].h != h || lo+i-x.list[n-1].at >= anchorBytes {
		x.list = append(x.list, anchor{lo + i, h})
	}
}
