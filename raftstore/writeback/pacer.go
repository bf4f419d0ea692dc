package writeback

import (
	"io"
	"io/fs"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

const (
	stepBytes     = 64 << 10
	writeBytesMin = 16 << 10               // a shorter write counts as this much, because each request has a fixed cost
	stepPause     = 200 * time.Microsecond // about the time that an SSD needs for one step

	// A node that needs more steps would spend about half its time in pauses, and fall behind.
	// Pacing is then suspended.
	stepsPerSecondMax = 2000
	suspension        = 10 * time.Second
)

// Pacer decides when writes are paced. It is safe for concurrent use. A nil Pacer paces nothing.
type Pacer struct {
	device   uint64
	flushing func() bool
	submit   func(fd uintptr) // submitAndPause, except in tests

	mu          sync.Mutex
	secondBegan time.Time
	steps       int       // since secondBegan
	resume      time.Time // the end of the latest suspension
}

// NewPacer returns a Pacer for the files on the same file system as dir. flushing reports whether
// hosts are flushing there.
func NewPacer(dir string, flushing func() bool) (*Pacer, error) {
	var stat unix.Stat_t
	if err := unix.Stat(dir, &stat); err != nil {
		return nil, &fs.PathError{Op: "stat", Path: dir, Err: err}
	}
	return &Pacer{device: stat.Dev, flushing: flushing, submit: submitAndPause}, nil
}

func submitAndPause(fd uintptr) {
	_ = unix.SyncFileRange(int(fd), 0, 0, unix.SYNC_FILE_RANGE_WRITE) // only a hint
	pause := unix.NsecToTimespec(int64(stepPause))
	_ = unix.Nanosleep(&pause, nil) // time.Sleep can round up to a millisecond
}

func (p *Pacer) active() bool {
	if !p.flushing() {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return !time.Now().Before(p.resume)
}

func (p *Pacer) countStep() {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	if now.Sub(p.secondBegan) >= time.Second {
		p.secondBegan, p.steps = now, 0
	}
	if p.steps++; p.steps >= stepsPerSecondMax {
		p.resume = now.Add(suspension)
	}
}

// File is an open file of the operating system.
type File interface {
	io.WriterAt
	Fd() uintptr
}

// Writer returns a paced writer for f, or f itself if it is on another file system.
func (p *Pacer) Writer(f File) io.WriterAt {
	var stat unix.Stat_t
	if p == nil || unix.Fstat(int(f.Fd()), &stat) != nil || stat.Dev != p.device {
		return f
	}
	return &writer{pacer: p, file: f}
}

type writer struct {
	pacer   *Pacer
	file    File
	pending atomic.Int64 // bytes written since the last step
}

func (w *writer) WriteAt(b []byte, off int64) (done int, err error) {
	for done < len(b) && err == nil {
		rest, paced := b[done:], w.pacer.active()
		if paced {
			rest = rest[:min(len(rest), stepBytes)]
		}
		var n int
		n, err = w.file.WriteAt(rest, off+int64(done))
		if done += n; paced && w.pending.Add(int64(max(n, writeBytesMin))) >= stepBytes {
			w.pending.Store(0)
			w.pacer.countStep()
			w.pacer.submit(w.file.Fd())
		}
	}

	return done, err
}
