package protectservice

import (
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/intercept/ident"
)

const (
	spansPerDisk = 32       // the resolution of a coverage
	sliceMin     = 64 << 20 // a smaller slice of a large disk waits for a later round
	catchUpBytes = 1 << 30  // a round may check this much more than twice its share, to catch up after an interruption
)

// coverage records when each part of a volume was last found equal to its source. Checks rotate
// through the volume.
type coverage struct {
	Volume ident.UUID `json:"volume"`
	Next   int64      `json:"next"`  // offset of the next slice
	Paced  time.Time  `json:"paced"` // the slices that were due up to this time have been checked
	Spans  []span     `json:"spans"` // the whole volume, from Next around to Next, and so oldest first

	Urgent bool `json:"urgent,omitempty"` // the rest of this pass is checked in the background, without pacing
	Keyed  bool `json:"keyed,omitempty"`  // the volume was converted before this pass, which has used only keyed hashes
}

// span is a part of a volume that was compared at a time or later.
type span struct {
	Bytes int64     `json:"bytes"`
	At    time.Time `json:"at"`
}

// covered returns the coverage of a volume that was compared in full.
func covered(volume ident.UUID, size int64, at time.Time) coverage {
	return coverage{Volume: volume, Paced: at, Spans: []span{{size, at}}}
}

func (c coverage) size() (n int64) {
	for _, s := range c.Spans {
		n += s.Bytes
	}
	return n
}

// pace is the speed of the rotation.
type pace struct {
	period   time.Duration // within which every block must be checked
	interval time.Duration // between rounds
}

// rotation returns the time for one pass. It is shorter than the period, because a slice waits for
// its minimum size and for a round.
func (p pace) rotation() time.Duration {
	return max(p.period-2*(p.period/spansPerDisk)-2*p.interval, time.Millisecond)
}

// due returns the slice for a round that begins now. It may be empty.
func (c coverage) due(now time.Time, p pace) api.Range {
	size := c.size()
	share := func(d time.Duration) int64 { return int64(float64(size) * min(d.Seconds()/p.rotation().Seconds(), 1)) }
	n := min(share(now.Sub(c.Paced).Abs()), 2*share(p.interval)+catchUpBytes) // Abs: a clock that was set back must not stop the checks
	switch {
	case n >= size:
		return api.Range{Len: size}
	case n < min(size/spansPerDisk, sliceMin):
		return api.Range{}
	}
	return api.Range{Off: c.Next, Len: min(alignChunk(n), size-c.Next)}
}

// afterSlice is like advance. The first keyed slice begins an urgent pass over the whole volume,
// because the unkeyed hashes of earlier rounds may have missed a write.
func (c coverage) afterSlice(n int64, keyed bool, at time.Time, p pace) coverage {
	if keyed && !c.Keyed {
		if c.Next > 0 {
			again := covered(c.Volume, c.size(), c.Spans[0].At)
			again.Paced = at
			again.Urgent = true
			again.Keyed = true
			return again
		}
		c.Urgent = true
	}

	next := c.advance(n, at, p)
	next.Keyed = keyed
	return next
}

// advance returns the coverage after n bytes at Next were found equal.
func (c coverage) advance(n int64, at time.Time, p pace) coverage {
	size, spans := c.size(), slices.Clone(c.Spans)
	for left := n; left > 0; {
		part := min(left, spans[0].Bytes)
		left, spans[0].Bytes = left-part, spans[0].Bytes-part
		if spans[0].Bytes == 0 {
			spans = spans[1:]
		}
	}

	if last := len(spans) - 1; last > 0 && spans[last].Bytes+n <= size/spansPerDisk {
		spans[last].Bytes += n
	} else {
		spans = append(spans, span{n, at})
	}

	backlog := min(at.Sub(c.Paced), p.rotation()) - time.Duration(float64(p.rotation())*float64(n)/float64(size))
	return coverage{
		Volume: c.Volume,
		Next:   (c.Next + n) % size,
		Paced:  at.Add(-max(backlog, 0)),
		Spans:  spans,
		Urgent: c.Urgent && c.Next+n < size,
	}
}

// alignChunk rounds n up to whole chunks.
func alignChunk(n int64) int64 {
	return (n + protect.ChunkBytes - 1) / protect.ChunkBytes * protect.ChunkBytes
}
