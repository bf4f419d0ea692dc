package importer

import (
	"bufio"
	"compress/bzip2"
	"compress/gzip"
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"

	"github.com/weirstor/weir/intercept/leaf"
)

// skipPadding reads what follows a compressed stream, and returns io.EOF if it is all zeroes. Tools
// such as bsdtar and dd pad their output to whole blocks. Anything else may be a damaged part of
// the disk.
func skipPadding(r io.Reader) error {
	buf := make([]byte, 32<<10)
	for {
		n, err := r.Read(buf)
		if !leaf.IsZero(buf[:n]) {
			return errors.New("the compressed stream is followed by other data, so the file is probably damaged")
		}
		if err != nil {
			return err
		}
	}
}

// paddedGzip reads concatenated gzip members up to the zero padding.
type paddedGzip struct {
	z     *gzip.Reader
	in    *bufio.Reader
	ended error
}

func (g *paddedGzip) Read(p []byte) (n int, err error) {
	for n == 0 && len(p) > 0 && g.ended == nil {
		g.z.Multistream(false)
		if n, g.ended = g.z.Read(p); g.ended != io.EOF {
			break
		}
		if next, err := g.in.Peek(1); err != nil {
			g.ended = err
		} else if next[0] == 0 {
			g.ended = skipPadding(g.in)
		} else {
			g.ended = g.z.Reset(g.in)
		}
	}

	return n, g.ended
}

// padded reads from a bzip2 or zstd decoder up to the zero padding. These decoders cannot stop
// between two streams, but they have a distinct error for a complete stream that is not followed by
// the magic number of another.
type padded struct {
	decoder io.Reader
	in      io.Reader
	ended   error
}

const errNoMoreBzip2 = bzip2.StructuralError("bad magic value in continuation file")

func (d *padded) Read(p []byte) (n int, err error) {
	if d.ended != nil {
		return 0, d.ended
	}
	switch n, err = d.decoder.Read(p); {
	case errors.Is(err, errNoMoreBzip2), errors.Is(err, zstd.ErrMagicMismatch):
		err = skipPadding(d.in)
	case errors.Is(err, zstd.ErrWindowSizeExceeded), errors.Is(err, zstd.ErrDecoderSizeExceeded):
		err = fmt.Errorf("%w; unpack it first with zstd -d --long=31", errWindow)
	}
	d.ended = err
	return n, err
}
