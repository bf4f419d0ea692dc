package mirror

import (
	"context"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/target/ratelimit"
)

const (
	scanFiles  = 4 // files that are compared at the same time
	scanChunks = 8 // chunks that are compared at the same time, in all files together
)

// ScanOptions configure a comparison of the two copies.
type ScanOptions struct {
	// Rate limits the bytes per second that are read from each disk, and therefore also the bytes
	// that are copied. 0 means no limit.
	Rate int64
	// Check, unless nil, is called for n bytes at off that seem to differ, before they are
	// overwritten, cut off or reported. The file's owner can verify its own content, and repair it
	// from the secondary. An error ends the comparison. Calls are concurrent, and hold no locks.
	Check func(rel string, off, n int64) error
}

// Progress describes a resync or a verification.
type Progress struct {
	TotalBytes  int64 // to compare, including holes
	DoneBytes   int64 // compared, or skipped as a hole
	ReadBytes   int64 // read from the primary's disk for the comparison
	CopiedBytes int64 // sent to the secondary because they differed
}

type progress struct{ total, done, read, copied atomic.Int64 }

func (p *progress) load() Progress {
	done := p.done.Load()
	return Progress{
		TotalBytes:  max(done, p.total.Load()),
		DoneBytes:   done,
		ReadBytes:   p.read.Load(),
		CopiedBytes: p.copied.Load(),
	}
}

// scan compares ranges of files with the secondary while they are being written.
//
// The two sides need not hash a block at the same moment. All changes are being sent, so the bytes
// that have changed since the scan began are equal on both sides, and the other bytes are constant.
// Equal hashes therefore prove that the block is equal. Different hashes prove nothing unless the
// file was locked.
type scan struct {
	link     *Link
	limiter  ratelimit.Limiter
	progress *progress
	slots    chan struct{}
	check    func(rel string, off, n int64) error // may be nil
}

func newScan(l *Link, opt ScanOptions, p *progress) *scan {
	for _, counter := range []*atomic.Int64{&p.total, &p.done, &p.read, &p.copied} {
		counter.Store(0)
	}
	return &scan{
		link:     l,
		limiter:  ratelimit.New(opt.Rate),
		progress: p,
		slots:    make(chan struct{}, scanChunks),
		check:    opt.Check,
	}
}

// target is a file to compare. It holds a reference to its node.
type target struct {
	node    *node
	size    int64 // when the scan began
	changes *changes
	// preallocated is true if the file has no holes, so that the secondary must reserve its space
	// too.
	preallocated bool
}

// bytes returns the length of the ranges to compare in a file of the given size.
func (t target) bytes(size int64) (n int64) {
	for s := range t.changes.spans(size) {
		n += s.end - s.off
	}
	return n
}

// files calls fn for each target that still exists, and drops the references.
func (s *scan) files(ctx context.Context, targets []target, fn func(context.Context, target, vfs.File) error) error {
	f := s.link.fs
	for _, t := range targets {
		s.progress.total.Add(t.bytes(t.size))
	}

	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(scanFiles)

	for _, t := range targets {
		group.Go(func() error {
			defer f.tree.unref(t.node)
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}

			s.progress.total.Add(-t.bytes(t.size)) // compare adds the current amount
			local, err := f.openLocal(t.node)
			if local == nil {
				return err
			}
			defer local.Close()

			if err := fn(ctx, t, local); err != nil {
				rel, _ := f.tree.path(t.node)
				return fmt.Errorf("%s: %w", rel, err)
			}

			return nil
		})
	}

	return group.Wait()
}

// compare calls differs, concurrently, with the ranges of each chunk that seem to differ. It skips
// ranges that are holes on both sides.
func (s *scan) compare(ctx context.Context, t target, local vfs.File, size int64, differs func([]span) error) error {
	s.progress.total.Add(t.bytes(size))

	// After a failed sync, the secondary's page cache may hold data that its disk lacks.
	if _, err := s.link.ask(t.node, message{op: opRefresh}, nil).await(s.link.slowTimeout()); err != nil {
		return err
	}

	chunks, ctx := errgroup.WithContext(ctx)
	chunks.Go(func() error {
		for r := range t.changes.spans(size) {
			for r.off < r.end {
				off, err := s.skipHoles(t.node, local, r)
				if err != nil {
					return err
				}

				s.progress.done.Add(off - r.off)
				chunk := span{off, min(r.end, off+chunkBytes)}
				if r.off = chunk.end; chunk.off == chunk.end {
					break
				}
				if err := s.admit(ctx, chunk.end-chunk.off); err != nil {
					return err
				}

				chunks.Go(func() error {
					defer func() { <-s.slots }()
					return s.compareChunk(t.node, local, chunk, differs)
				})
			}
		}

		return nil
	})

	return chunks.Wait()
}

// skipHoles returns the first block in r that has data on either side, or the end of r.
func (s *scan) skipHoles(n *node, local vfs.File, r span) (int64, error) {
	here, err := nextData(local, r.off, math.MaxInt64)
	if err != nil {
		return 0, err
	}
	if min(here, r.end)-r.off < chunkBytes { // not worth a round trip
		return r.off, nil
	}

	reply, err := s.link.ask(n, message{op: opSeek, off: r.off}, nil).await(s.link.slowTimeout())
	if reply == nil {
		return r.end, err
	}
	return max(r.off, alignDown(min(here, reply.off, r.end))), nil
}

// admit waits until the rate allows reading n bytes, and takes a slot.
func (s *scan) admit(ctx context.Context, n int64) error {
	if delay := s.limiter.Reserve(n); delay > 0 {
		select {
		case <-time.After(delay):
		case <-ctx.Done():
		case <-s.link.done:
			return s.link.Err()
		}
	}

	if ctx.Err() != nil {
		return context.Cause(ctx)
	}

	s.slots <- struct{}{}
	return nil
}

func (s *scan) compareChunk(n *node, local vfs.File, chunk span, differs func([]span) error) error {
	defer s.progress.done.Add(chunk.end - chunk.off)
	s.progress.read.Add(chunk.end - chunk.off)
	spans, err := s.diff(s.link.ask(n, hashRequest(chunk), nil), local, chunk, s.link.slowTimeout())
	if len(spans) == 0 {
		return err
	}
	return differs(spans)
}

func hashRequest(r span) message { return message{op: opHash, off: r.off, n: r.end - r.off} }

// diff hashes r in the local file, and compares the result with the reply to a hash request.
func (s *scan) diff(request fileRequest, local vfs.File, r span, timeout time.Duration) ([]span, error) {
	hashes, localErr := s.link.hash.blocks(local, r.off, r.end-r.off)
	reply, err := request.await(timeout)
	switch {
	case localErr != nil:
		return nil, fmt.Errorf("read at offset %d: %w", r.off, localErr)
	case reply == nil:
		return nil, err
	case len(reply.payload) == 0: // unreadable on the secondary
		return []span{r}, nil
	case len(reply.payload) != len(hashes):
		return nil, s.link.fail(fmt.Errorf("%w: %d bytes of hashes instead of %d", ErrProtocol, len(reply.payload), len(hashes)))
	}

	return differing(hashes, reply.payload, r.off), nil
}
