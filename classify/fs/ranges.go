package fs

import (
	"cmp"
	"slices"
	"sort"

	"github.com/weirstor/weir/target"
)

// Ranges is a set of bytes, stored as sorted, non-empty ranges that neither overlap nor adjoin.
type Ranges []target.Range

// Union returns the bytes that are in any of the lists.
func Union(lists ...[]target.Range) Ranges {
	all := slices.Concat(lists...)
	slices.SortFunc(all, func(a, b target.Range) int { return cmp.Compare(a.Off, b.Off) })
	out := all[:0]
	for _, r := range all {
		if last := len(out) - 1; last >= 0 && r.Off <= out[last].End() {
			out[last].Len = max(out[last].Len, r.End()-out[last].Off)
		} else if r.Len > 0 {
			out = append(out, r)
		}
	}
	return out
}

// Places returns the ranges that the runs occupy on disk.
func Places(runs []Run) (out []target.Range) {
	for _, r := range runs {
		out = append(out, target.Range{Off: r.Off, Len: r.Len})
	}
	return out
}

// Touches reports whether the set overlaps any of the ranges.
func (s Ranges) Touches(ranges ...target.Range) bool {
	return slices.ContainsFunc(ranges, func(r target.Range) bool { return len(s.Within(r.Off, r.Len)) > 0 })
}

// Within returns the intersection of the set with the n bytes at off.
func (s Ranges) Within(off, n int64) (out Ranges) {
	i := sort.Search(len(s), func(i int) bool { return s[i].End() > off })
	for ; n > 0 && i < len(s) && s[i].Off < off+n; i++ {
		from := max(off, s[i].Off)
		out = append(out, target.Range{Off: from, Len: min(off+n, s[i].End()) - from})
	}
	return out
}

// Without returns the bytes of s that are not in other.
func (s Ranges) Without(other Ranges) (out Ranges) {
	for _, r := range s {
		from := r.Off
		for _, gap := range append(other.Within(r.Off, r.Len), target.Range{Off: r.End()}) {
			if gap.Off > from {
				out = append(out, target.Range{Off: from, Len: gap.Off - from})
			}
			from = gap.End()
		}
	}
	return out
}

// Units returns the indexes of the elements that the set overlaps in an array that starts at off and has count elements
// of size bytes.
func (s Ranges) Units(off, size, count int64) Ranges {
	out := s.Within(off, size*count)
	for i, r := range out {
		first := (r.Off - off) / size
		out[i] = target.Range{Off: first, Len: (r.End()-1-off)/size - first + 1}
	}
	return Union(out)
}

// ClearBits returns the byte ranges whose bits are 0 in an allocation bitmap. Bit i stands for the size bytes at
// off+i*size, and the lowest bit of a byte comes first.
func ClearBits(bitmap []byte, off, size int64) (out Ranges) {
	for i := range int64(8 * len(bitmap)) {
		if bitmap[i/8]>>(i%8)&1 != 0 {
			continue
		}
		if last := len(out) - 1; last >= 0 && out[last].End() == off+i*size {
			out[last].Len += size
		} else {
			out = append(out, target.Range{Off: off + i*size, Len: size})
		}
	}
	return out
}
