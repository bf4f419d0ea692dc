package wal

import (
	"fmt"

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
	done chan struct{}
	err  error
}

// part returns the bytes in [off, end), clipped to the end of the file.
func (g *segmentRead) part(off, end int64) []byte {
	n := int64(len(g.buf))
	return g.buf[min(off-g.from, n):min(end-g.from, n)]
}

// load returns the content of s, which is valid until the next call, and starts prefetching the segments that most
// likely follow.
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
		g.err = r.readDirect(s, g.buf, g.from)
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

// readDirect fills p from offset from of s, bypassing the page cache. Bytes beyond the end of the file read as zeroes.
func (r *recovery) readDirect(s *segment, p []byte, from int64) error {
	f, err := r.log.opt.FS.OpenDirect(s.name)
	if err != nil {
		return fmt.Errorf("write log: %w", err)
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return fmt.Errorf("write log: %w", err)
	}
	var reads errgroup.Group
	reads.SetLimit(readStripes)
	for off := 0; off < len(p); off += readStripe {
		part := p[off:min(off+readStripe, len(p))]
		reads.Go(func() error {
			n := readSome(f, part, from+int64(off))
			clear(part[n:])
			if want := min(size-from-int64(off), int64(len(part))); int64(n) < want {
				return fmt.Errorf("read %s: %d bytes of %d at %d", s.name, n, want, from+int64(off))
			}
			return nil
		})
	}
	return reads.Wait()
}

// readSome reads into p at off until p is full or a read fails, and returns the number of bytes read.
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
