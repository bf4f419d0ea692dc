package ranges

import (
	"cmp"
	"slices"
	"sort"

	"github.com/weirstor/weir/target"
)

// Set is a set of bytes, stored as sorted, non-empty ranges that neither overlap nor adjoin. A
// caller may count in another unit, such as blocks. The zero value is empty.
type Set []target.Range

// Union returns the bytes that are in any of the lists.
func Union(lists ...[]target.Range) Set {
	all := slices.Concat(lists...)
	slices.SortFunc(all, func(a, b target.Range) int { return cmp.Compare(a.Off, b.Off) })
	out := Set(all[:0])
	for _, r := range all {
		out.Add(r.Off, r.Len)
	}
	return out
}

// Add adds [off, off+n). It takes constant time unless off lies before the last range of the set.
func (s *Set) Add(off, n int64) {
	switch last := len(*s) - 1; {
	case n <= 0:
	case last < 0 || off > (*s)[last].End():
		*s = append(*s, target.Range{Off: off, Len: n})
	case off >= (*s)[last].Off:
		(*s)[last].Len = max((*s)[last].Len, off+n-(*s)[last].Off)
	default:
		*s = Union(*s, Set{{Off: off, Len: n}})
	}
}

// Len returns the total length of the ranges.
func (s Set) Len() (n int64) {
	for _, r := range s {
		n += r.Len
	}
	return n
}

// Coarsen returns a superset of s that has at most limit ranges, which must be positive. It closes
// small gaps first.
func (s Set) Coarsen(limit int) Set {
	for gap := int64(1); len(s) > limit; gap *= 4 {
		joined := Set{s[0]}
		for _, r := range s[1:] {
			if last := &joined[len(joined)-1]; r.Off-last.End() <= gap {
				last.Len = r.End() - last.Off
			} else {
				joined = append(joined, r)
			}
		}
		s = joined
	}

	return s
}

// Touches reports whether the set overlaps any of the ranges.
func (s Set) Touches(ranges ...target.Range) bool {
	return slices.ContainsFunc(ranges, func(r target.Range) bool { return len(s.Within(r.Off, r.Len)) > 0 })
}

// Within returns the intersection of the set with the n bytes at off.
func (s Set) Within(off, n int64) (out Set) {
	i := sort.Search(len(s), func(i int) bool { return s[i].End() > off })
	for ; n > 0 && i < len(s) && s[i].Off < off+n; i++ {
		from := max(off, s[i].Off)
		out = append(out, target.Range{Off: from, Len: min(off+n, s[i].End()) - from})
	}
	return out
}

// Without returns the bytes of s that are not in other.
func (s Set) Without(other Set) (out Set) {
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

// Units returns the indexes of the elements that the set overlaps in an array that starts at off
// and has count elements of size bytes.
func (s Set) Units(off, size, count int64) Set {
	out := s.Within(off, size*count)
	for i, r := range out {
		first := (r.Off - off) / size
		out[i] = target.Range{Off: first, Len: (r.End()-1-off)/size - first + 1}
	}
	return Union(out)
}
