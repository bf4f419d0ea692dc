package vfs

import (
	"io"
	"time"

	"golang.org/x/sys/unix"
)

// Whoever reads scattered blocks one after the other gets a small part of what a disk can do. Telling the kernel of the next ones keeps
// its queue filled.
const (
	// PrefetchCount is how many reads are announced at a time. Many more would stand in the way of hosts.
	PrefetchCount = 32
	// PrefetchMost is the longest read that gains by it, in bytes. For longer ones the kernel reads ahead by itself, into larger pages.
	PrefetchMost = 128 << 10
)

// Prefetcher is a File that can begin to read into the page cache without waiting for it.
type Prefetcher interface{ Prefetch(off, n int64) }

// Prefetch announces that n bytes at off will be read soon. It is advice, which a file may ignore.
func Prefetch(f io.ReaderAt, off, n int64) {
	if p, ok := f.(Prefetcher); ok && 0 < n && n <= PrefetchMost {
		p.Prefetch(off, n)
	}
}

func (f *osFile) Prefetch(off, n int64) {
	_ = unix.Fadvise(f.fd(), off, n, unix.FADV_WILLNEED) // advice
}

// Waited reports whether a read of n bytes has taken longer than one from the page cache does. A wrong answer costs only time.
func Waited(n int, took time.Duration) bool { return took > 25*time.Microsecond+time.Duration(n) }
