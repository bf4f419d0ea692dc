package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/weirstor/weir/target/crc32c"
)

// Errors for an invalid PDU. After any of them the Reader has lost the PDU boundaries and cannot
// continue.
var (
	ErrHeaderDigest = errors.New("header digest does not match")
	ErrDataDigest   = errors.New("data digest does not match")
	ErrTooLong      = errors.New("data segment longer than declared")
)

// directMin is the size at which a read bypasses the buffer and goes directly to its destination.
const directMin = 32 << 10

// Reader reads PDUs from a stream. For each PDU, call Next and then call Data exactly once, even
// for an empty data segment. A Reader is not safe for concurrent use.
type Reader struct {
	src  io.Reader
	buf  []byte
	r, w int // Invariant: 0 <= r <= w <= len(buf); buf[r:w] is buffered and not yet consumed

	// MaxData is the longest data segment that Next accepts, in bytes.
	MaxData int
	// HeaderDigest and DataDigest say whether digests follow, as negotiated.
	HeaderDigest, DataDigest bool

	ahs  [255 * 4]byte
	sum  [4]byte   // digest as received
	drop [512]byte // scratch space for discarded bytes
}

// NewReader returns a Reader with a buffer of size bytes, at least HeaderLen.
func NewReader(src io.Reader, size int) *Reader {
	return &Reader{src: src, buf: make([]byte, max(size, HeaderLen)), MaxData: 8192}
}

// Grow enlarges the buffer to size bytes and keeps its content. It does nothing if the buffer is
// already large enough.
func (r *Reader) Grow(size int) {
	if size <= len(r.buf) {
		return
	}
	b := make([]byte, size)
	r.w = copy(b, r.buf[r.r:r.w])
	r.r = 0
	r.buf = b
}

// Buffered reports whether a whole PDU waits in the buffer, so that Next and Data will not block.
func (r *Reader) Buffered() bool {
	have := r.w - r.r
	if have < HeaderLen {
		return false
	}

	h := (*Header)(r.buf[r.r:])
	need := HeaderLen + h.AHSLen()
	if r.HeaderDigest {
		need += 4
	}

	if n := h.DataLen(); n > 0 {
		need += n + Pad(n)
		if r.DataDigest {
			need += 4
		}
	}

	return have >= need
}

// Next reads the next header into h and returns its additional header segments, valid until the
// following call. io.EOF means that the stream ended between PDUs.
func (r *Reader) Next(h *Header) ([]byte, error) {
	if err := r.full(h[:]); err != nil {
		return nil, err
	}

	ahs := r.ahs[:h.AHSLen()]
	if err := r.within(ahs); err != nil {
		return nil, fmt.Errorf("additional header: %w", err)
	}

	if r.HeaderDigest {
		sum := crc32c.Update(crc32c.Sum(h[:]), ahs)
		if err := r.digest(sum, ErrHeaderDigest); err != nil {
			return nil, err
		}
	}

	if n := h.DataLen(); n > r.MaxData {
		return nil, fmt.Errorf("%w: %d bytes, limit %d", ErrTooLong, n, r.MaxData)
	}
	return ahs, nil
}

// Data reads a data segment of n bytes, including its padding and digest. It stores as much as fits
// in p and discards the rest.
func (r *Reader) Data(p []byte, n int) error {
	if n == 0 {
		return nil
	}

	p = p[:min(n, len(p))]
	if err := r.within(p); err != nil {
		return fmt.Errorf("data segment: %w", err)
	}

	var sum uint32
	if r.DataDigest {
		sum = crc32c.Sum(p)
	}

	for left := n + Pad(n) - len(p); left > 0; {
		q := r.drop[:min(left, len(r.drop))]
		if err := r.within(q); err != nil {
			return fmt.Errorf("data segment: %w", err)
		}
		if r.DataDigest {
			sum = crc32c.Update(sum, q)
		}
		left -= len(q)
	}

	if !r.DataDigest {
		return nil
	}
	return r.digest(sum, ErrDataDigest)
}

func (r *Reader) digest(sum uint32, mismatch error) error {
	if err := r.within(r.sum[:]); err != nil {
		return fmt.Errorf("digest: %w", err)
	}
	if got := binary.LittleEndian.Uint32(r.sum[:]); got != sum {
		return fmt.Errorf("%w: got %08x, want %08x", mismatch, got, sum)
	}
	return nil
}

// within is like full, but for use inside a PDU: it turns io.EOF into io.ErrUnexpectedEOF.
func (r *Reader) within(p []byte) error {
	err := r.full(p)
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}

// full fills p, starting with the buffered bytes. A long remainder is read directly from the
// stream, without a copy.
func (r *Reader) full(p []byte) error {
	n := copy(p, r.buf[r.r:r.w])
	r.r += n

	started := n > 0
	for n < len(p) {
		if len(p)-n >= min(directMin, len(r.buf)) {
			m, err := r.src.Read(p[n:])
			n += m
			if err != nil && n < len(p) {
				return endOf(err, started || m > 0)
			}
			started = true
			continue
		}

		m, err := r.src.Read(r.buf)
		r.r, r.w = 0, m
		c := copy(p[n:], r.buf[:m])
		r.r, n = c, n+c
		if err != nil && n < len(p) {
			return endOf(err, started || m > 0)
		}

		started = started || m > 0
	}

	return nil
}

func endOf(err error, started bool) error {
	if err == io.EOF && started {
		return io.ErrUnexpectedEOF
	}
	return err
}
