package origin

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sort"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/classify/fs/layout"
)

// ReadRanges is Read for those who ask about some ranges of the volume only: the Tree has the files that lie there. With first above 0
// it answers for the first so many parts of the ranges. It must not be compared.
//
// Where no file can lie, no inode is looked for. The owners of a short range are searched near it. Otherwise all inodes are read, but
// only directories and what was asked for take memory.
func ReadRanges(ctx context.Context, r fs.View, size int64, ranges []fs.Span, first int) (*Tree, error) {
	return read(ctx, r, size, func(t *Tree, found layout.Found, s *system) error {
		f := &focus{on: found, first: first, horizon: math.MaxInt64}
		if f.aim(t.regions, union(slices.Clone(ranges))); len(f.spans) == 0 {
			return nil
		}
		if done, err := t.readNear(ctx, f, s); done || err != nil {
			return err
		}
		return t.readInodes(ctx, found, s, func(ino *fs.Inode) bool { return f.takes(ino) || ino.Type == fs.Dir })
	})
}

// focus is what is asked about one file system.
type focus struct {
	on    layout.Found
	spans []fs.Span // by the file system's offsets, sorted, apart

	first   int
	starts  []int64 // on the volume, of parts that were found
	horizon int64   // what begins behind it on the volume is not among the first parts
}

// aim finds the parts of sorted ranges of the volume where the file system may have a file or its inode.
func (f *focus) aim(regions *classify.Map, ranges []fs.Span) {
	f.on.Place(0, f.on.Size(), func(in, out, n int64) {
		overlaps(ranges, out, n, func(r fs.Span) {
			for off, stop := r.Off, r.Off+r.Len; off < stop; {
				kind, end := regions.RegionAt(off)
				end = max(min(end, stop), off+1)
				switch kind {
				case fs.Unknown, fs.Data, fs.Directory, fs.ExtentTree, fs.InodeTable:
					f.spans = append(f.spans, fs.Span{Off: in + off - out, Len: end - off})
				}
				off = end
			}
		})
	})
	f.spans = union(f.spans)
}

// parts calls visit for what an inode has of the spans.
func (f *focus) parts(ino *fs.Inode, visit func(fs.Span)) {
	overlaps(f.spans, ino.Record.Off, ino.Record.Len, visit)
	for _, r := range ino.Runs {
		overlaps(f.spans, r.Off, r.Len, visit)
	}
	for _, n := range ino.Nodes {
		overlaps(f.spans, n.Off, n.Len, visit)
	}
}

// takes reports whether an inode is needed for the answer.
func (f *focus) takes(ino *fs.Inode) bool {
	start := int64(math.MaxInt64)
	f.parts(ino, func(p fs.Span) { f.on.Place(p.Off, p.Len, func(_, out, _ int64) { start = min(start, out) }) })
	if start >= f.horizon {
		return false
	}
	if f.first == 0 {
		return true
	}
	if f.starts = append(f.starts, start); len(f.starts) > 2*f.first {
		slices.Sort(f.starts)
		if f.starts = slices.Compact(f.starts); len(f.starts) > f.first {
			f.starts, f.horizon = f.starts[:f.first], f.starts[f.first]+1 // the next one ends the last of them
		}
	}
	return true
}

// overlaps calls visit for what spans, sorted and apart, have of n bytes at off.
func overlaps(spans []fs.Span, off, n int64, visit func(fs.Span)) {
	i := sort.Search(len(spans), func(i int) bool { return spans[i].Off+spans[i].Len > off })
	for ; n > 0 && i < len(spans) && spans[i].Off < off+n; i++ {
		from := max(off, spans[i].Off)
		visit(fs.Span{Off: from, Len: min(off+n, spans[i].Off+spans[i].Len) - from})
	}
}

// union sorts spans and joins those that touch, in place.
func union(spans []fs.Span) []fs.Span {
	slices.SortFunc(spans, func(a, b fs.Span) int { return cmp.Compare(a.Off, b.Off) })
	out := spans[:0]
	for _, s := range spans {
		if last := len(out) - 1; last >= 0 && s.Off <= out[last].Off+out[last].Len {
			out[last].Len = max(out[last].Len, s.Off+s.Len-out[last].Off)
		} else {
			out = append(out, s)
		}
	}
	return out
}
