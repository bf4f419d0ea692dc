package codec

import (
	"cmp"
	"context"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
)

// Bounds of a Scan.
const (
	scanPiece     = 256 << 10 // bytes that are read at a time
	scanSubBlocks = 1 << 17   // of the index: 8 bytes each, and what Learn adds at a time
)

// Sparse is implemented by a View that knows where there is nothing.
type Sparse interface {
	View
	// DataFrom returns the first offset of [off, end) from which on there may be anything but zeroes; end if there is none.
	DataFrom(off, end int64) int64
}

// dataFrom is the first offset of [off, end) from which on v may have anything but zeroes; end if there is none.
func dataFrom(v View, off, end int64) int64 {
	if v == nil {
		return end
	}
	if s, ok := v.(Sparse); ok {
		return s.DataFrom(off, end)
	}
	return off
}

// Scan reads a stretch of a volume's old content for the index, apart from the Encoder that it comes from: that may be in use
// meanwhile. What it finds counts once Encoder.Learn has it. It knows what was there when it was read; where that has changed since,
// the index has an entry that leads nowhere. Not safe for concurrent use.
type Scan struct {
	index    *index
	volume   ident.VolumeID
	old      View
	from, to int64 // bytes of the volume, multiples of scanPiece
	at       int64
	peaks    []uint64 // what each sub-block is known by; 0: there is nothing to look for
	piece    []byte
	failed   error // the first that a piece was left out for
}

// Scan returns a Scan of old content that the index has not seen, at most limit bytes; nil: there is none. volumes must name all
// volumes of the group; of each Volume, Size and Old count.
func (e *Encoder) Scan(volumes []VolumeChange, limit int64) *Scan {
	e.makeIndex(volumes)
	if e.index == nil || limit <= 0 || e.index.table.full() {
		return nil
	}
	for _, v := range volumesOf(volumes) {
		from := e.index.scanned[v.Volume]
		if from < v.Size {
			from = dataFrom(v.Old, from, v.Size)
			e.index.scanned[v.Volume] = from
		}
		if from >= v.Size {
			continue
		}
		from = from / scanPiece * scanPiece
		n := min(v.Size-from, limit, int64(scanSubBlocks*e.index.sub))
		n = (n + scanPiece - 1) / scanPiece * scanPiece
		return &Scan{index: e.index, volume: v.Volume, old: v.Old, from: from, at: from, to: from + n,
			peaks: make([]uint64, n/int64(e.index.sub))}
	}
	return nil
}

// Read reads the next piece, at most 256 KiB, and reports whether there is more. What can not be read is left out.
func (s *Scan) Read() (more bool) {
	s.at = dataFrom(s.old, s.at, s.to) / scanPiece * scanPiece
	if s.at >= s.to || s.old == nil {
		return false
	}
	if s.piece == nil {
		s.piece = make([]byte, scanPiece)
	}
	if err := readView(s.old, s.piece, s.volume, s.at); err != nil {
		s.failed = cmp.Or(s.failed, err)
	} else if !leaf.IsZero(s.piece) {
		sub := s.index.sub
		for i, first := 0, int(s.at-s.from)/sub; i < scanPiece/sub; i++ {
			s.peaks[first+i], _ = peak(s.piece[i*sub : (i+1)*sub])
		}
	}
	s.at += scanPiece
	return s.at < s.to
}

// Learn adds what a Scan that has been read to its end found to the index, and returns how much content that was, bytes. It takes some
// milliseconds at most.
func (e *Encoder) Learn(s *Scan) int64 {
	if s.index != e.index {
		return 0 // there is a larger one, which begins anew
	}
	s.index.learn(peaks{s.volume, s.from, int64(s.index.sub), s.peaks})
	if s.failed != nil {
		e.log.Warn("not all earlier content is known: copies of the rest travel as new", "reason", s.failed)
	}
	s.index.scanned[s.volume] = s.to
	return s.to - s.from
}

// Warm makes up to limit bytes of old content known that the index has not seen. Encode calls it with Options.WarmBytes. The error is
// that of ctx.
func (e *Encoder) Warm(ctx context.Context, changes []VolumeChange, limit int64) error {
	for s := e.Scan(changes, limit); s != nil; s = e.Scan(changes, limit) {
		for s.Read() {
			if err := ctx.Err(); err != nil {
				return err
			}
		}
		limit -= e.Learn(s)
	}
	return ctx.Err()
}
