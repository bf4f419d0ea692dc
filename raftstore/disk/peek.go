package disk

import (
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/intercept/leaf"
)

// PeekBytesMax is the most that one call of Peek reads.
const PeekBytesMax = 16 * leaf.BlockSize

// peekWaitMax is how long Peek waits for the disk. While any call to the disk has been pending for
// longer, Peek does not use it.
const peekWaitMax = time.Second

// peeker is a Backing that other goroutines can read while its Disk uses it.
type peeker interface {
	peek(p []byte, off int64) bool
	peekSoon(off, n int64)
}

// Peek fills p with whatever the disk has at off, and reports whether it did. The disk may be in
// the middle of a change, or damaged, so the caller must verify the bytes and have another source
// for them.
//
// Peek may be called at any time, and does not wait for other operations. It fails for an NBD
// export, for a disk that does not respond, and as soon as Close is called. No read is in progress
// when Close returns.
func (d *Disk) Peek(p []byte, off int64) bool {
	b := d.peekable()
	return b != nil && len(p) <= PeekBytesMax && b.peek(p, off)
}

// Prefetch hints that Peek will be called for the range.
func (d *Disk) Prefetch(off, n int64) {
	if b := d.peekable(); b != nil {
		b.peekSoon(off, n)
	}
}

// PeekNumber returns the number of the point whose content Peek is likely to return, or 0 if Peek
// would fail.
func (d *Disk) PeekNumber() uint64 {
	if d.peekable() == nil {
		return 0
	}
	return d.status.number()
}

func (d *Disk) peekable() peeker {
	b := d.local.Load()
	if b == nil || d.ctx.Err() != nil {
		return nil
	}
	if since := d.status.pendingSince.Load(); since != 0 && time.Since(time.Unix(0, since)) > peekWaitMax {
		return nil
	}
	return *b
}

// peekGate admits the reads of Peek to a file. They use the file's own descriptor, because a second
// one would make file.openElsewhere true. They must therefore be kept apart from direct writes and
// from Close.
type peekGate struct {
	mu      sync.RWMutex // read-locked by each read
	closed  bool
	overdue atomic.Int32 // reads that are still in progress after peekWaitMax
}

// enter reports whether a read may begin. If so, leave must follow. It never blocks.
func (g *peekGate) enter() bool {
	if g.overdue.Load() > 0 || !g.mu.TryRLock() {
		return false
	}
	if g.closed {
		g.mu.RUnlock()
		return false
	}
	return true
}

func (g *peekGate) leave() { g.mu.RUnlock() }

// close waits for the reads in progress, and refuses further ones.
func (g *peekGate) close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.closed = true
}

var peekBuffers = sync.Pool{New: func() any { return new([PeekBytesMax]byte) }}

// readAndLeave reads from f on another goroutine, so that the caller can give up on a disk that
// hangs. The caller has entered the gate, which is left when the read ends.
func (g *peekGate) readAndLeave(f io.ReaderAt, p []byte, off int64) bool {
	buf, size := peekBuffers.Get().(*[PeekBytesMax]byte), len(p)
	result, abandoned := make(chan bool), make(chan struct{})
	go func() {
		n, err := f.ReadAt(buf[:size], off)
		clear(buf[n:size])
		g.leave()
		select {
		case result <- err == nil || errors.Is(err, io.EOF):
		case <-abandoned:
			g.overdue.Add(-1)
		}
	}()

	limit := time.NewTimer(peekWaitMax)
	defer limit.Stop()

	select {
	case ok := <-result:
		copy(p, buf[:size])
		peekBuffers.Put(buf)
		return ok
	case <-limit.C:
		g.overdue.Add(1)
		close(abandoned)
		return false
	}
}

// peek implements peeker. Only content that is in the page cache is read on the caller's goroutine.
func (b *file) peek(p []byte, off int64) bool {
	g := &b.direct.peeks
	if !g.enter() {
		return false
	}
	if n, _ := unix.Preadv2(b.fd, [][]byte{p}, off, unix.RWF_NOWAIT); n == len(p) {
		g.leave()
		return true
	}
	return g.readAndLeave(b.f, p, off)
}

// peekSoon implements peeker.
func (b *file) peekSoon(off, n int64) {
	if g := &b.direct.peeks; g.enter() {
		defer g.leave()
		_ = unix.Fadvise(b.fd, off, n, unix.FADV_WILLNEED) // only a hint
	}
}
