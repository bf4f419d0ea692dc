package importer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/intercept/diskimage"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs/reserve"
	"github.com/weirstor/weir/target"
)

const (
	spoolChunk = 64 << 10  // unit in which space is freed, in bytes
	spoolLag   = 512       // chunks kept after being read, because reads of compressed clusters overlap
	spoolSpare = 256 << 20 // least number of bytes to leave free for the writes of hosts
)

// spool holds an image that was unpacked from an archive, because reading an image needs random
// access. It is an unlinked file that shrinks while the volume grows, so that there need not be
// space for both in full. It is only a cache: a read of a freed chunk unpacks the whole image
// again, and after that nothing more is freed. It is safe for concurrent use.
type spool struct {
	f      *os.File
	size   int64
	unpack func() (int64, error)

	mu      sync.Mutex
	shrinks bool
	tables  roaring64.Bitmap // chunks read before the copy began; they hold metadata and are never freed
	read    roaring64.Bitmap // sectors read since the copy began
	done    []uint64         // completely read chunks that are not yet freed, oldest first
	gone    roaring64.Bitmap // freed chunks
}

func newSpool(ctx context.Context, dir string, open func() (io.ReadCloser, error)) (*spool, error) {
	f, err := os.CreateTemp(dir, "import-")
	if err != nil {
		return nil, err
	}

	s := &spool{f: f, unpack: func() (int64, error) { return unpackInto(ctx, f, open) }}
	if err = os.Remove(f.Name()); err == nil {
		s.size, err = s.unpack()
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return s, nil
}

// unpackInto writes a stream to a file, with holes for zeroes, and returns its size.
func unpackInto(ctx context.Context, f *os.File, open func() (io.ReadCloser, error)) (size int64, err error) {
	r, err := open()
	if err != nil {
		return 0, err
	}
	defer r.Close()

	buf := make([]byte, spoolChunk)
	for ctx.Err() == nil {
		n, end := fill(r, buf)
		if !leaf.IsZero(buf[:n]) {
			space := reserve.Measure(f.Name())
			if spare := max(spoolSpare, space.Reserve()); space.Size > 0 && space.Free-int64(n) < spare {
				return 0, fmt.Errorf("%w: %d bytes are unpacked, and %d must stay free", target.ErrNoSpace, size, spare)
			}
			if _, err := f.WriteAt(buf[:n], size); err != nil {
				return 0, err
			}
		}

		if size += int64(n); end == io.EOF {
			return size, f.Truncate(size)
		} else if end != nil {
			return 0, end
		}
	}

	return 0, context.Cause(ctx)
}

// shrink starts freeing chunks after they are read. Call it when the copy begins, which reads each
// chunk of data once.
func (s *spool) shrink() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.shrinks = true
}

// ReadAt implements io.ReaderAt.
func (s *spool) ReadAt(p []byte, off int64) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	from, to := uint64(off), uint64(off)+uint64(len(p))
	for c := from / spoolChunk; c*spoolChunk < to; c++ {
		if s.gone.Contains(c) {
			if size, err := s.unpack(); err != nil || size != s.size {
				return 0, errors.Join(errors.New("the archive gives different content when it is unpacked again"), err)
			}
			s.gone.Clear()
			s.shrinks = false
		}
	}

	n, err := s.f.ReadAt(p, off)
	if s.shrinks {
		s.releaseLocked(from, to)
	} else {
		s.tables.AddRange(from/spoolChunk, (to+spoolChunk-1)/spoolChunk)
	}

	return n, err
}

// releaseLocked records that [from, to) was read, and frees all but the newest spoolLag completely
// read chunks.
func (s *spool) releaseLocked(from, to uint64) {
	const sectors = spoolChunk / diskimage.Sector
	s.read.AddRange(from/diskimage.Sector, to/diskimage.Sector)

	for c := from / spoolChunk; c*spoolChunk < to; c++ {
		whole := !s.tables.Contains(c)
		for i := c * sectors; whole && i < (c+1)*sectors; i++ {
			whole = s.read.Contains(i)
		}
		if whole {
			s.read.RemoveRange(c*sectors, (c+1)*sectors)
			s.done = append(s.done, c)
		}
	}

	for ; len(s.done) > spoolLag; s.done = s.done[1:] {
		s.gone.Add(s.done[0])
		// A file system that cannot punch holes keeps the chunk. Copy checks the free space itself.
		_ = unix.Fallocate(int(s.f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, int64(s.done[0])*spoolChunk, spoolChunk)
	}
}
