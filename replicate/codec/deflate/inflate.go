package deflate

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/flate"
)

// Inflater decompresses one stream at a time. It is not safe for concurrent use.
type Inflater struct {
	in bytes.Reader
	r  io.ReadCloser
}

// NewInflater returns an Inflater.
func NewInflater() *Inflater { return &Inflater{r: flate.NewReader(bytes.NewReader(nil))} }

// Append decompresses the raw deflate stream at the start of src and appends the result to dst.
// used is the compressed length of the stream. Append fails if the result exceeds limit bytes.
func (f *Inflater) Append(dst, src []byte, limit int) (out []byte, used int, err error) {
	f.in.Reset(src)
	if err := f.r.(flate.Resetter).Reset(&f.in, nil); err != nil {
		return dst, 0, fmt.Errorf("deflate stream: %w", err)
	}

	from := len(dst)
	for {
		if len(dst) == cap(dst) {
			dst = append(dst, 0)[:len(dst)]
		}

		n, err := f.r.Read(dst[len(dst):cap(dst)])
		dst = dst[:len(dst)+n]
		if len(dst)-from > limit {
			return dst[:from], 0, errors.New("deflate stream is too long")
		}
		if errors.Is(err, io.EOF) {
			return dst, len(src) - f.in.Len(), nil
		}
		if err != nil {
			return dst[:from], 0, fmt.Errorf("deflate stream: %w", err)
		}
	}
}
