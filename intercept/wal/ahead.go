package wal

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"syscall"

	"golang.org/x/sync/errgroup"

	"github.com/weirstor/weir/intercept/vfs"
)

// Read-ahead limits for recovery. A single request at a time cannot keep a disk busy.
const (
	readAheadMax = 3       // segments read ahead while an earlier one is replayed
	readStripe   = 4 << 20 // bytes per read request
	readStripes  = 4       // concurrent read requests per segment
)

// prefetcher prefetches segments during recovery. It is not safe for concurrent use.
type prefetcher struct {
	reads []*segmentRead // running or finished reads, ordered by segment number
	last  *segmentRead   // the read that load returned last; its buffer is in use until the next load
	spare [][]byte
}

// segmentRead is an asynchronous read of one segment into memory.
type segmentRead struct {
	seg  *segment
	from int64 // offset of buf in the segment; buf extends to the end of the file
	buf  []byte
	bad  []int64 // offsets of the pages that could not be read; they are zero in buf
	done chan struct{}
	err  error
}

// part returns the bytes in [off, end), clipped to the end of the file.
func (g *segmentRead) part(off, end int64) []byte {
	n := int64(len(g.buf))
	return g.buf[min(off-g.from, n):min(end-g.from, n)]
}

// unreadable reports whether a page that overlaps [off, end) could not be read.
func (g *segmentRead) unreadable(off, end int64) bool {
	return slices.ContainsFunc(g.bad, func(page int64) bool { return page < end && off < page+PageBytes })
}

// load returns the content of s, which is valid until the next call, and starts prefetching the
// segments that most likely follow.
func (r *recovery) load(s *segment) (*segmentRead, error) {
	a := &r.ahead
	if a.last != nil {
		a.spare = append(a.spare, a.last.buf)
	}

	for a.last = nil; len(a.reads) > 0 && a.last == nil; a.reads = a.reads[1:] {
		if first := a.reads[0]; first.seg == s {
			a.last = first
		} else {
			<-first.done
			a.spare = append(a.spare, first.buf)
		}
	}

	if a.last == nil {
		a.last = r.read(s)
	}

	end := s.Number
	if n := len(a.reads); n > 0 {
		end = a.reads[n-1].seg.Number
	}

	for next := r.segmentAfter(end); next != nil && len(a.reads) < readAheadMax; next = r.segmentAfter(next.Number) {
		a.reads = append(a.reads, r.read(next))
	}

	<-a.last.done
	return a.last, a.last.err
}

// read starts reading s in the background, skipping the pages before the start of the log.
func (r *recovery) read(s *segment) *segmentRead {
	g := &segmentRead{seg: s, from: s.before(r.start.Pos) / PageBytes * PageBytes, done: make(chan struct{})}
	if n := len(r.ahead.spare); n > 0 {
		g.buf, r.ahead.spare = r.ahead.spare[n-1], r.ahead.spare[:n-1]
	}

	n := int(s.room - g.from)
	if cap(g.buf) < n {
		g.buf = vfs.AlignedBuffer(n)
	}

	g.buf = g.buf[:n]
	go func() {
		defer close(g.done)
		if s.file != nil {
			g.bad, g.err = r.readDirect(s, g.buf, g.from)
		}
	}()

	return g
}

// stop waits for all outstanding reads.
func (a *prefetcher) stop() {
	for _, g := range a.reads {
		<-g.done
	}
	a.reads = nil
}

// segmentAfter returns the segment with the lowest number above n; nil if there is none.
func (r *recovery) segmentAfter(n uint64) (next *segment) {
	for _, s := range r.files {
		if s.Number > n && (next == nil || s.Number < next.Number) {
			next = s
		}
	}
	return next
}

// readDirect fills p from offset from of s, bypassing the page cache. Bytes beyond the end of the
// file read as zeroes, and so do pages with a bad sector, whose offsets it returns.
func (r *recovery) readDirect(s *segment, p []byte, from int64) (bad []int64, err error) {
	f, err := r.log.opt.FS.OpenDirect(s.name)
	if err != nil {
		return nil, fmt.Errorf("write log: %w", err)
	}
	defer f.Close()

	size, err := f.Size()
	if err != nil {
		return nil, fmt.Errorf("write log: %w", err)
	}

	var mu sync.Mutex
	var reads errgroup.Group
	reads.SetLimit(readStripes)

	for off := 0; off < len(p); off += readStripe {
		part, at := p[off:min(off+readStripe, len(p))], from+int64(off)
		reads.Go(func() error {
			n := readSome(f, part, at)
			clear(part[n:])
			if int64(n) >= min(size-at, int64(len(part))) {
				return nil
			}

			for n = n / PageBytes * PageBytes; n < len(part) && at+int64(n) < size; n += PageBytes {
				page := part[n:][:PageBytes]
				got, err := f.ReadAt(page, at+int64(n))
				if errors.Is(err, syscall.EIO) {
					mu.Lock()
					got, bad = 0, append(bad, at+int64(n))
					mu.Unlock()
				} else if int64(got) < min(size-at-int64(n), PageBytes) {
					return fmt.Errorf("read %s at %d: %d bytes: %w", s.name, at+int64(n), got, err)
				}
				clear(page[got:])
			}

			return nil
		})
	}

	err = reads.Wait()
	return bad, err
}

// readSome reads into p at off until p is full or a read fails, and returns the number of bytes
// read.
func readSome(f vfs.Reader, p []byte, off int64) (n int) {
	for n < len(p) {
		m, err := f.ReadAt(p[n:], off+int64(n))
		n += m
		if m == 0 || err != nil {
			break
		}
	}
	return n
}
