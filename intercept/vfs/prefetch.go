package vfs

import (
	"io"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// Reading scattered blocks one at a time uses only a fraction of a disk's throughput. Prefetching
// the next blocks keeps the disk's queue full.
const (
	// PrefetchCount is the number of reads to prefetch at a time. Many more would delay the I/O of
	// hosts.
	PrefetchCount = 32
	// PrefetchMax is the longest read, in bytes, that benefits from prefetching. For longer reads
	// the kernel reads ahead by itself, into larger pages.
	PrefetchMax = 128 << 10
)

// Prefetcher is a File that can read into the page cache asynchronously.
type Prefetcher interface{ Prefetch(off, n int64) }

// Prefetch hints that n bytes at off will be read soon. The file may ignore the hint.
func Prefetch(f io.ReaderAt, off, n int64) {
	if p, ok := f.(Prefetcher); ok && 0 < n && n <= PrefetchMax {
		p.Prefetch(off, n)
	}
}

func (f *osFile) Prefetch(off, n int64) {
	_ = unix.Fadvise(f.fd(), off, n, unix.FADV_WILLNEED) // only a hint
}

// Waited reports whether a read of n bytes took longer than a page cache hit would. A wrong answer
// affects only performance.
func Waited(n int, took time.Duration) bool { return took > 25*time.Microsecond+time.Duration(n) }

// MissDetector decides from the duration of reads when to prefetch. On a busy processor, a cached
// read is often interrupted for as long as an SSD takes, but seldom two in a row. The zero value is
// ready for use, and is safe for concurrent use.
type MissDetector struct{ lastWaited atomic.Bool }

// slowDiskRead is the duration from which one read is enough, because waiting for a second would
// cost more than needless prefetches.
const slowDiskRead = 500 * time.Microsecond

// Missed records a read of n bytes, and reports whether the reads seem to miss the page cache.
func (d *MissDetector) Missed(n int, took time.Duration) bool {
	waited := Waited(n, took)
	repeated := d.lastWaited.Swap(waited)
	return waited && (repeated || took >= slowDiskRead)
}
