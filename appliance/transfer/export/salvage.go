package export

import (
	"bytes"
	"context"
	"errors"
	"io"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/leaf"
)

// Salvage is like Run for a point that may have lost blocks. It writes zeroes in their place, and
// returns their ranges. src must report a lost block with api.ErrDiffers, when the content is
// requested.
//
// The state hash of an incomplete volume cannot be checked. The provider has checked each block
// that it returns.
func Salvage(ctx context.Context, src Source, v Volume, to Sink, done func(bytes int64)) (lost []Range, err error) {
	s := &salvager{Source: src}
	if err = Run(ctx, s, v, to, done); errors.Is(err, ErrMismatch) && len(s.lost) > 0 {
		err = to.Finish(v.Size)
	}
	return s.lost, err
}

// salvageStep is the largest request for which a daemon reports lost blocks before it starts to
// send.
const salvageStep = 1 << 20

// salvager is a Source whose lost blocks read as zeroes.
type salvager struct {
	Source
	lost []Range
}

func (s *salvager) Content(ctx context.Context, off, n int64) (io.ReadCloser, error) {
	return io.NopCloser(&salvageReader{ctx: ctx, s: s, off: off, end: off + n}), nil
}

// read fills p with the content at off. It bisects a range that has lost blocks.
func (s *salvager) read(ctx context.Context, p []byte, off int64) error {
	content, err := s.Source.Content(ctx, off, int64(len(p)))
	switch {
	case err == nil:
		_, err = io.ReadFull(content, p)
		return errors.Join(err, content.Close())
	case !errors.Is(err, api.ErrDiffers):
		return err
	case len(p) > leaf.BlockSize:
		half := (len(p)/leaf.BlockSize + 1) / 2 * leaf.BlockSize
		if err := s.read(ctx, p[:half], off); err != nil {
			return err
		}
		return s.read(ctx, p[half:], off+int64(half))
	}

	if last := len(s.lost) - 1; last >= 0 && s.lost[last].End() == off {
		s.lost[last].Len += int64(len(p))
	} else {
		s.lost = append(s.lost, Range{Off: off, Len: int64(len(p))})
	}

	return nil
}

type salvageReader struct {
	ctx      context.Context
	s        *salvager
	off, end int64
	left     bytes.Reader
}

func (r *salvageReader) Read(p []byte) (int, error) {
	if r.left.Len() == 0 && r.off < r.end {
		step := make([]byte, min(r.end-r.off, salvageStep))
		if err := r.s.read(r.ctx, step, r.off); err != nil {
			return 0, err
		}
		r.off += int64(len(step))
		r.left.Reset(step)
	}
	return r.left.Read(p)
}
