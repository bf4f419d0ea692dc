package disk

import (
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/target"
)

// answerMax is how long an I/O call may take before the disk is reported as failed. The call is not
// abandoned: its data may still be written, so nothing else may be sent in the meantime.
const answerMax = 30 * time.Second

// timedBacking wraps a Backing and records the start time of the pending call, so that a hung disk
// can be detected.
type timedBacking struct {
	b     Backing
	since *atomic.Int64 // Unix nanoseconds; 0 if no call is pending
}

var _ Backing = (*timedBacking)(nil)

// asking marks a call as pending until done is called.
func asking(since *atomic.Int64) (done func()) {
	since.Store(time.Now().UnixNano())
	return func() { since.Store(0) }
}

func (p *timedBacking) ReadAt(b []byte, off int64) error {
	defer asking(p.since)()
	return p.b.ReadAt(b, off)
}

func (p *timedBacking) WriteAt(b []byte, off int64) error {
	defer asking(p.since)()
	return p.b.WriteAt(b, off)
}

func (p *timedBacking) Zero(off, n int64) error {
	defer asking(p.since)()
	return p.b.Zero(off, n)
}

func (p *timedBacking) Sync() error {
	defer asking(p.since)()
	return p.b.Sync()
}

func (p *timedBacking) Grow(size int64) error {
	defer asking(p.since)()
	return p.b.Grow(size)
}

func (p *timedBacking) Size() (int64, error) {
	defer asking(p.since)()
	return p.b.Size()
}

// Data restarts the timer for each range that the backing reports.
func (p *timedBacking) Data(r target.Range, f func(target.Range) error) error {
	defer asking(p.since)()
	return p.b.Data(r, func(part target.Range) error {
		p.since.Store(0)
		err := f(part)
		asking(p.since)
		return err
	})
}

// blank implements blanker.
func (p *timedBacking) blank(off, n int64) bool {
	defer asking(p.since)()
	b, ok := p.b.(blanker)
	return ok && b.blank(off, n)
}

// prefetch announces an upcoming ReadAt if the Backing supports prefetching.
func (p *timedBacking) prefetch(off, n int64) {
	if b, ok := p.b.(vfs.Prefetcher); ok {
		defer asking(p.since)()
		b.Prefetch(off, n)
	}
}

func (p *timedBacking) Close() error { return p.b.Close() }

// moved implements movable.
func (p *timedBacking) moved() bool {
	m, ok := p.b.(movable)
	return ok && m.moved()
}
