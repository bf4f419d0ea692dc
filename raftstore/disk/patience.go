package disk

import (
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/target"
)

// answerMax is how long a disk may take to answer before it is said to have failed. Nothing is given up by that: what was sent to
// it may still be written, so that nothing else may be sent meanwhile.
const answerMax = 30 * time.Second

// patient is the Backing of a disk, and knows since when it has not answered.
type patient struct {
	b     Backing
	since *atomic.Int64 // nanoseconds since 1970; 0: nothing is asked
}

var _ Backing = (*patient)(nil)

// asking notes that an answer is waited for until done is called.
func asking(since *atomic.Int64) (done func()) {
	since.Store(time.Now().UnixNano())
	return func() { since.Store(0) }
}

func (p *patient) ReadAt(b []byte, off int64) error {
	defer asking(p.since)()
	return p.b.ReadAt(b, off)
}

func (p *patient) WriteAt(b []byte, off int64) error {
	defer asking(p.since)()
	return p.b.WriteAt(b, off)
}

func (p *patient) Zero(off, n int64) error {
	defer asking(p.since)()
	return p.b.Zero(off, n)
}

func (p *patient) Sync() error {
	defer asking(p.since)()
	return p.b.Sync()
}

func (p *patient) Grow(size int64) error {
	defer asking(p.since)()
	return p.b.Grow(size)
}

func (p *patient) Size() (int64, error) {
	defer asking(p.since)()
	return p.b.Size()
}

// Data counts each part as an answer.
func (p *patient) Data(r target.Range, f func(target.Range) error) error {
	defer asking(p.since)()
	return p.b.Data(r, func(part target.Range) error {
		p.since.Store(0)
		err := f(part)
		asking(p.since)
		return err
	})
}

// blank implements blanker.
func (p *patient) blank(off, n int64) bool {
	defer asking(p.since)()
	b, ok := p.b.(blanker)
	return ok && b.blank(off, n)
}

// prefetch announces a ReadAt to a Backing that can make use of it.
func (p *patient) prefetch(off, n int64) {
	if b, ok := p.b.(vfs.Prefetcher); ok {
		defer asking(p.since)()
		b.Prefetch(off, n)
	}
}

func (p *patient) Close() error { return p.b.Close() }

// moved implements movable.
func (p *patient) moved() bool {
	m, ok := p.b.(movable)
	return ok && m.moved()
}
