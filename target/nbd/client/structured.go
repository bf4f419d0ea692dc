package client

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"syscall"
)

// Constants from proto.md, sections "Structured reply message", "Structured reply types" and
// "base:allocation metadata context".
const (
	magicStructured = 0x668e33ef

	chunkDone = 1 << 0 // flag on the last chunk of a reply

	chunkNone        = 0
	chunkData        = 1
	chunkHole        = 2
	chunkBlockStatus = 5
	chunkError       = 1 << 15

	cmdBlockStatus = 7

	ExtentHole = 1 << 0
	ExtentZero = 1 << 1

	extentsMax     = 1 << 20 // maximum extents in one reply
	partsMax       = 1 << 13 // maximum chunks in the reply to one read
	blockStatusMax = 1 << 30 // maximum bytes in one block status request
)

// ErrNoAllocation means that the server cannot report which ranges hold data.
var ErrNoAllocation = errors.New("the server has no context base:allocation")

// Extent is a range of an export with a single allocation state.
type Extent struct {
	Len   int64  // bytes, above 0
	Flags uint32 // ExtentHole, ExtentZero
}

// chunkOf accumulates the chunks of a structured reply.
type chunkOf struct {
	off     int64    // offset of the request
	status  bool     // the request is BLOCK_STATUS
	extents []Extent // the extents received so far
	covered [][2]int // parts of read that are filled, in order of arrival
	filled  int      // total bytes in covered
	err     error    // the error from an error chunk
}

// BlockStatus returns the allocation state of the n bytes at off. The result may cover only a
// prefix of the range. It returns ErrNoAllocation if the server does not support the query.
func (c *Client) BlockStatus(off, n int64) ([]Extent, error) {
	if !c.hasAllocation {
		return nil, ErrNoAllocation
	}
	return c.blockStatus(off, min(n, blockStatusMax))
}

// blockStatus sends one block status request for the selected metadata context.
func (c *Client) blockStatus(off, n int64) ([]Extent, error) {
	p := &call{done: make(chan error, 1), chunks: chunkOf{off: off, status: true}}
	if err := c.request(p, cmdBlockStatus, 0, off, int(n), nil); err != nil {
		return nil, err
	}

	out := p.chunks.extents
	for i, e := range out {
		if e.Len > n {
			out[i].Len = n // a server may report beyond the requested range
		}
		if n -= out[i].Len; n == 0 {
			return out[:i+1], nil
		}
	}

	if len(out) == 0 {
		return nil, fmt.Errorf("block status at %d: the answer is empty", off)
	}
	return out, nil
}

// receiveChunk reads the rest of a chunk whose first 16 bytes are b.
func (c *Client) receiveChunk(b []byte) error {
	var l [4]byte
	if _, err := io.ReadFull(c.conn, l[:]); err != nil {
		return err
	}

	last := binary.BigEndian.Uint16(b[4:])&chunkDone != 0
	cookie := binary.BigEndian.Uint64(b[8:])
	c.mu.Lock()
	p := c.mu.pending[cookie]
	if last {
		delete(c.mu.pending, cookie)
	}
	c.mu.Unlock()

	if p == nil {
		return fmt.Errorf("reply to request %d, which is not in flight", cookie)
	}

	err := p.take(c.conn, binary.BigEndian.Uint16(b[6:]), binary.BigEndian.Uint32(l[:]), c.allocation)
	switch {
	case err != nil && last:
		p.done <- fmt.Errorf("%w: %w", ErrDisconnected, err)
	case last:
		p.done <- p.outcome()
	}

	return err
}

// outcome returns the result of a call after its last chunk has arrived.
func (p *call) outcome() error {
	if p.chunks.err == nil && p.chunks.filled != len(p.read) {
		return fmt.Errorf("%w: the answer has %d of %d bytes", io.ErrUnexpectedEOF, p.chunks.filled, len(p.read))
	}
	return p.chunks.err
}

// take reads the payload of one chunk, n bytes.
func (p *call) take(r io.Reader, typ uint16, n uint32, context uint32) error {
	switch {
	case typ == chunkData && n >= 8:
		return p.takeData(r, int(n-8))
	case typ == chunkHole && n == 12:
		return p.takeHole(r)
	case typ == chunkBlockStatus && n >= 12 && n%8 == 4 && p.chunks.status:
		return p.takeExtents(r, int(n-4)/8, context)
	case typ&chunkError != 0 && n >= 6 && n <= optionReplyMax:
		return p.takeError(r, int(n))
	case typ == chunkNone && n == 0:
		return nil
	}

	return fmt.Errorf("chunk of type %#x with %d bytes", typ, n)
}

// part returns the n bytes of the read buffer that correspond to export offset off, and marks them
// as filled. It fails if they lie outside the request or overlap an earlier chunk.
func (p *call) part(off uint64, n int) ([]byte, error) {
	at := int64(off) - p.chunks.off
	if at < 0 || n <= 0 || at > int64(len(p.read))-int64(n) {
		return nil, fmt.Errorf("chunk of %d bytes at %d, %d bytes at %d were asked for", n, off, len(p.read), p.chunks.off)
	}
	if len(p.chunks.covered) == partsMax {
		return nil, fmt.Errorf("a read of %d bytes is answered in more than %d parts", len(p.read), partsMax)
	}

	from, to := int(at), int(at)+n
	for _, c := range p.chunks.covered {
		if from < c[1] && c[0] < to {
			return nil, fmt.Errorf("chunk of %d bytes at %d: part of it came before", n, off)
		}
	}

	p.chunks.covered = append(p.chunks.covered, [2]int{from, to})
	p.chunks.filled += n
	return p.read[from:to], nil
}

func (p *call) takeData(r io.Reader, n int) error {
	var b [8]byte
	if _, err := io.ReadFull(r, b[:]); err != nil {
		return err
	}
	to, err := p.part(binary.BigEndian.Uint64(b[:]), n)
	if err == nil {
		_, err = io.ReadFull(r, to)
	}
	return err
}

func (p *call) takeHole(r io.Reader) error {
	var b [12]byte
	if _, err := io.ReadFull(r, b[:]); err != nil {
		return err
	}
	to, err := p.part(binary.BigEndian.Uint64(b[:]), int(binary.BigEndian.Uint32(b[8:])))
	clear(to)
	return err
}

func (p *call) takeExtents(r io.Reader, n int, context uint32) error {
	if have := len(p.chunks.extents); n > extentsMax-have {
		return fmt.Errorf("block status of %d extents", have+n)
	}

	b := make([]byte, 4+8*n)
	if _, err := io.ReadFull(r, b); err != nil {
		return err
	}
	if id := binary.BigEndian.Uint32(b); id != context {
		return fmt.Errorf("block status of context %d, %d was asked for", id, context)
	}

	for b = b[4:]; len(b) > 0; b = b[8:] {
		e := Extent{Len: int64(binary.BigEndian.Uint32(b)), Flags: binary.BigEndian.Uint32(b[4:])}
		if e.Len == 0 {
			return errors.New("block status with an extent of no length")
		}
		p.chunks.extents = append(p.chunks.extents, e)
	}

	return nil
}

func (p *call) takeError(r io.Reader, n int) error {
	b := make([]byte, n)
	if _, err := io.ReadFull(r, b); err != nil {
		return err
	}

	errno := syscall.Errno(binary.BigEndian.Uint32(b))
	if errno == 0 {
		return errors.New("error chunk without an error")
	}

	text := b[6:]
	if want := int(binary.BigEndian.Uint16(b[4:])); want <= len(text) {
		text = text[:want]
	}

	p.chunks.err = errno
	if len(text) > 0 {
		p.chunks.err = fmt.Errorf("%w: %q", errno, text)
	}
	return nil
}
