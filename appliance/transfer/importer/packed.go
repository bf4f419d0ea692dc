package importer

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/weirstor/weir/intercept/diskimage"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/shell"
)

// packedSource is a raw disk in an archive that can only be read sequentially. A first pass finds
// its size and its zero ranges. The copy then unpacks it again as a stream, so no scratch space is
// needed.
type packedSource struct {
	open func() (io.ReadCloser, error)
	size int64
	runs []target.Range // ranges that are not all zero
	head []byte         // the first sector

	r  io.ReadCloser // nil: the next read opens the stream
	at int64
}

// openPacked opens the content of an archive. A raw disk is streamed, and an image is spooled.
func (o Options) openPacked(ctx context.Context, path string, found *diskimage.Format, open func() (io.ReadCloser, error)) (Source, error) {
	s := &packedSource{open: open}
	format, err := s.detectFormat(ctx)
	switch {
	case err != nil:
		return nil, unpackError(ctx, path, err)
	case format != nil && format.Kind == diskimage.Image:
		return o.openSpooled(ctx, path, format, open)
	case format != nil:
		return nil, fmt.Errorf("%w: %s is %s around %s, which cannot be read while it is unpacked; %s", ErrSource, path, found.Name, format.Name,
			shell.Step("unpack it first, and import the result", found.Command(path)))
	case s.size == 0:
		return nil, fmt.Errorf("%w: the content of %s is empty", ErrSource, path)
	case diskimage.IsText(s.head, s.size):
		return nil, textError("the content of " + path)
	}

	return s, nil
}

// unpackError wraps err in ErrSource, unless ctx has ended or err already identifies the cause.
func unpackError(ctx context.Context, path string, err error) error {
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case errors.Is(err, ErrTool), errors.Is(err, ErrSource), errors.Is(err, target.ErrNoSpace):
		return err
	}
	return fmt.Errorf("%w: %s: %w", ErrSource, path, err)
}

// detectFormat returns the format of the content, or nil for a raw disk. It reads a raw disk to its
// end to find its size and its zeroes.
func (s *packedSource) detectFormat(ctx context.Context) (*diskimage.Format, error) {
	r, err := s.open()
	if err != nil {
		return nil, err
	}
	defer r.Close()

	head, tail := make([]byte, diskimage.Sector), make([]byte, diskimage.Sector)
	s.head = head

	buf := make([]byte, gapMin)
	for {
		n, err := fill(r, buf)
		b := buf[:n]
		if s.size == 0 {
			copy(head, b)
			if f := diskimage.Of(head, tail); f != nil {
				return f, nil
			}
		}

		if n >= len(tail) {
			copy(tail, b[n-len(tail):])
		} else {
			copy(tail, tail[n:])
			copy(tail[len(tail)-n:], b)
		}

		if !leaf.IsZero(b) {
			s.runs = appendRun(s.runs, s.size, s.size+int64(n))
			if len(s.runs) > runsMax {
				s.runs = joined(s.runs, syncBytes)
			}
		}

		s.size += int64(n)

		switch {
		case err == io.EOF:
			return diskimage.Of(head, tail), nil
		case err != nil:
			return nil, err
		case ctx.Err() != nil:
			return nil, context.Cause(ctx)
		}
	}
}

// fill reads until b is full or r returns an error, including io.EOF. Unlike io.ReadFull, it
// distinguishes a truncated archive (io.ErrUnexpectedEOF) from one that ends normally within b.
func fill(r io.Reader, b []byte) (n int, err error) {
	for n < len(b) && err == nil {
		var m int
		m, err = r.Read(b[n:])
		n += m
	}
	return n, err
}

func (s *packedSource) Size() int64 { return s.size }

// inOrder makes Copy read sequentially.
func (s *packedSource) inOrder() {}

// ReadAt skips forward to off and reads. To read backwards, it unpacks the archive again from the
// start.
func (s *packedSource) ReadAt(p []byte, off int64) error {
	if s.r != nil && off < s.at {
		if err := s.Close(); err != nil {
			return err
		}
	}

	if s.r == nil {
		r, err := s.open()
		if err != nil {
			return err
		}
		s.r, s.at = r, 0
	}

	n, err := io.CopyN(io.Discard, s.r, off-s.at)
	s.at += n

	if err == nil {
		var n int
		n, err = io.ReadFull(s.r, p)
		s.at += int64(n)
		if err == nil {
			return nil
		}
	}

	return fmt.Errorf("%w: the archive ends or changes while it is read, at %d: %w", ErrSource, s.at, err)
}

// Extents implements Source.
func (s *packedSource) Extents(off, n int64) ([]Extent, error) {
	var out []Extent
	end := off + n
	for _, r := range s.runs {
		if r.End() <= off || r.Off >= end {
			continue
		}
		if r.Off > off {
			out = append(out, Extent{Len: r.Off - off, Zero: true})
			off = r.Off
		}
		to := min(r.End(), end)
		out = append(out, Extent{Len: to - off})
		off = to
	}

	if off < end {
		out = append(out, Extent{Len: end - off, Zero: true})
	}
	return out, nil
}

func (s *packedSource) Close() error {
	if s.r == nil {
		return nil
	}
	err := s.r.Close()
	s.r = nil
	return err
}
