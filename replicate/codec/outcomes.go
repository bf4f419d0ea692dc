package codec

import (
	"cmp"
	"iter"
	"slices"

	"github.com/weirstor/weir/classify"
)

// Outcomes lists, in address order, how the last call of Encode packaged the extents of c. Call it
// before Accept or Advance.
func (e *Encoder) Outcomes(c *VolumeChange) iter.Seq[classify.Outcome] {
	var chunks []classify.Outcome
	for _, s := range e.pending.spending {
		if k := s.key; k.volume == c.Volume {
			off, end := blockFloor(k.off), blockCeil(k.off+k.len)
			chunks = append(chunks, classify.Outcome{
				Off:   off,
				Len:   end - off,
				Class: k.class,
				Sent:  float32(s.sum.wire),
			})
		}
	}

	slices.SortFunc(chunks, func(a, b classify.Outcome) int { return cmp.Compare(a.Off, b.Off) })

	return func(yield func(classify.Outcome) bool) {
		rest, written := chunks, int64(0) // written: the bytes of rest[0] that the extents cover; 0 until it is needed
		for _, x := range c.Extents {
			for at, end := x.Off, x.Off+x.Len; at < end; {
				for len(rest) > 0 && rest[0].Off+rest[0].Len <= at {
					rest, written = rest[1:], 0
				}

				o := classify.Outcome{Off: at, Len: end - at, Tag: x.Tag, Zero: x.Zero, Class: classify.ZeroBlock}
				switch {
				case len(rest) == 0:
				case at < rest[0].Off:
					o.Len = min(end, rest[0].Off) - at
				default:
					k := rest[0]
					if written == 0 {
						written = c.writtenWithin(k.Off, k.Off+k.Len)
					}
					o.Len, o.Class = min(end, k.Off+k.Len)-at, k.Class
					o.Sent = k.Sent * float32(o.Len) / float32(written)
				}

				if !yield(o) {
					return
				}

				at += o.Len
			}
		}
	}
}

// writtenWithin returns the bytes of [off, end) that the extents cover.
func (c *VolumeChange) writtenWithin(off, end int64) (n int64) {
	for _, x := range c.Within(off, end) {
		n += min(x.Off+x.Len, end) - max(x.Off, off)
	}
	return n
}
