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
	scanSubBlocks = 1 << 17   // maximum sub-blocks per Scan, at 8 bytes each; also bounds one call of AddScan
)

// Sparse is implemented by a View that can locate its holes.
type Sparse interface {
	View
	// DataFrom returns the first offset in [off, end) that may hold non-zero data, or end if there
	// is none.
	DataFrom(off, end int64) int64
}

// dataFrom returns the first offset in [off, end) at which v may hold non-zero data, or end if
// there is none.
func dataFrom(v View, off, end int64) int64 {
	if v == nil {
		return end
	}
	if s, ok := v.(Sparse); ok {
		return s.DataFrom(off, end)
	}
	return off
}

// Scan fingerprints a range of a volume's old content for the index. It runs independently of its
// Encoder, which may be in use meanwhile. Pass the finished Scan to Encoder.AddScan. If the content
// changes after it was read, the resulting index entries merely fail to match. A Scan is not safe
// for concurrent use.
type Scan struct {
	index    *index
	volume   ident.VolumeID
	old      View
	from, to int64 // bytes of the volume, multiples of scanPiece
	at       int64
	peaks    []uint64 // fingerprint of each sub-block; 0 is not indexed
	piece    []byte
	failed   error // the first read error; unreadable parts are skipped
}

// Scan returns a Scan of up to limit bytes of old content that is not indexed yet, or nil if there
// is none. volumes must list all volumes of the group. Only their Volume, Size and Old fields are
// used.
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
		return &Scan{
			index:  e.index,
			volume: v.Volume,
			old:    v.Old,
			from:   from,
			at:     from,
			to:     from + n,
			peaks:  make([]uint64, n/int64(e.index.sub)),
		}
	}

	return nil
}

// Read reads the next part, at most 256 KiB, and reports whether more remains. It skips unreadable
// parts.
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

// AddScan adds the results of a finished Scan to the index, and returns the number of bytes that
// the Scan covered. It takes at most a few milliseconds.
func (e *Encoder) AddScan(s *Scan) int64 {
	if s.index != e.index {
		return 0 // the index was replaced, and the new one is scanned from the beginning
	}
	s.index.learn(peaks{s.volume, s.from, int64(s.index.sub), s.peaks})
	if s.failed != nil {
		e.log.Warn("not all earlier content is indexed yet: copies of the rest are sent as new data", "err", s.failed)
	}
	s.index.scanned[s.volume] = s.to
	return s.to - s.from
}

// Warm indexes up to limit bytes of old content that is not indexed yet. Encode calls it with
// Options.WarmBytes. The only errors are those of ctx.
func (e *Encoder) Warm(ctx context.Context, changes []VolumeChange, limit int64) error {
	for s := e.Scan(changes, limit); s != nil; s = e.Scan(changes, limit) {
		for s.Read() {
			if err := ctx.Err(); err != nil {
				return err
			}
		}
		limit -= e.AddScan(s)
	}
	return ctx.Err()
}
