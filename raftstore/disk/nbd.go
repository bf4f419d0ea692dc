package disk

import (
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/nbd/client"
)

// Limits of one NBD request, and NBD_FLAG_SEND_WRITE_ZEROES from proto.md, section "Transmission
// flags".
const (
	nbdRequestMax      = 1 << 20  // payload bytes
	nbdZeroMax         = 32 << 20 // bytes per WRITE_ZEROES
	nbdFlagWriteZeroes = 1 << 6
)

// export is a Backing on an NBD server. NBD offers no exclusive access, so other writers are
// detected only by comparing leaves. After the connection ends every call fails, and the Disk
// reopens the export.
type export struct{ c *client.Client }

// openNBD connects to an export by its URI. All NBD URI schemes are accepted.
func openNBD(ctx context.Context, uri string) (Backing, bool, error) {
	place, err := client.ParseURI(uri)
	if err != nil {
		return nil, false, fmt.Errorf("%w: %w", ErrSpec, err)
	}

	ctx, cancel := context.WithTimeout(ctx, answerMax) // no I/O has been sent yet, so a retry is safe
	defer cancel()

	c, err := client.Open(ctx, place)
	if err != nil {
		return nil, false, fmt.Errorf("open disk: %w", err)
	}

	switch {
	case c.Flags&client.FlagReadOnly != 0:
		err = fmt.Errorf("%w: %s is read-only", ErrSpec, uri)
	case c.Flags&client.FlagFlush == 0:
		err = fmt.Errorf("%w: %s cannot flush, so nothing on it is known to be durable", ErrSpec, uri)
	}

	if err != nil {
		return nil, false, errors.Join(err, c.Close())
	}
	return &export{c: c}, false, nil
}

func (e *export) size() int64 { return int64(e.c.Size) }

func (e *export) ReadAt(p []byte, off int64) error {
	if room := max(0, e.size()-off); int64(len(p)) > room {
		clear(p[room:])
		p = p[:room]
	}

	for len(p) > 0 {
		n := min(len(p), nbdRequestMax)
		if err := e.c.ReadAt(p[:n], off); err != nil {
			return fmt.Errorf("read disk at %d+%d: %w", off, n, err)
		}
		p, off = p[n:], off+int64(n)
	}

	return nil
}

func (e *export) WriteAt(p []byte, off int64) error {
	for len(p) > 0 {
		n := min(len(p), nbdRequestMax)
		if err := e.c.WriteAt(p[:n], off, false); err != nil {
			return fmt.Errorf("write disk at %d+%d: %w", off, n, err)
		}
		p, off = p[n:], off+int64(n)
	}
	return nil
}

func (e *export) Zero(off, n int64) error {
	fast := e.c.Flags&nbdFlagWriteZeroes != 0
	var zeroes []byte
	if !fast {
		zeroes = make([]byte, min(n, 256*leaf.BlockSize))
	}

	for n > 0 {
		k := min(n, nbdZeroMax)
		var err error
		if fast {
			err = e.c.WriteZeroes(off, k, false, false)
		} else {
			k = min(n, int64(len(zeroes)))
			err = e.WriteAt(zeroes[:k], off)
		}

		if err != nil {
			return fmt.Errorf("zero disk at %d+%d: %w", off, k, err)
		}

		off, n = off+k, n-k
	}

	return nil
}

func (e *export) Sync() error {
	if err := e.c.Flush(); err != nil {
		return fmt.Errorf("sync disk: %w", err)
	}
	return nil
}

// Close disconnects from the server. It is not an error if the server has already closed the
// connection.
func (e *export) Close() error {
	if err := e.c.Close(); err != nil && !errors.Is(err, net.ErrClosed) {
		return fmt.Errorf("close disk: %w", err)
	}
	return nil
}

func (e *export) Size() (int64, error) { return e.size(), nil }

func (e *export) Grow(size int64) error {
	if have := e.size(); have < size {
		return fmt.Errorf("%w: export has %d bytes, volume %d", ErrSpec, have, size)
	}
	return nil
}

// Data uses the server's block status. Only NBD_STATE_ZERO guarantees zeroes: a hole without that
// flag may expose a backing file (proto.md, "base:allocation metadata context"). If the query
// fails, the range is reported as data. A failed server is then detected by the read that follows.
func (e *export) Data(r target.Range, f func(target.Range) error) error {
	for off, end := r.Off, min(r.Off+r.Len, e.size()); off < end; {
		list, err := e.c.BlockStatus(off, end-off)
		if err != nil {
			return f(target.Range{Off: off, Len: end - off})
		}

		for _, x := range list {
			if x.Flags&client.ExtentZero == 0 {
				if err := f(target.Range{Off: off, Len: x.Len}); err != nil {
					return err
				}
			}
			off += x.Len
		}
	}

	return nil
}
