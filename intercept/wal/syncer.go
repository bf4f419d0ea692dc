package wal

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/weirstor/weir/intercept/fair"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs"
)

// syncer makes what is written durable, in rounds: the first who asks runs one, which serves all who wait. It guards which segments
// may need a sync, and calls the latch and the disk's accounts.
type syncer struct {
	latch  *latch
	disk   *fair.User
	stride fair.Stride

	watermark atomic.Uint64 // every record up to here is completely written
	synced    atomic.Uint64 // every record up to here is on stable storage; ≤ watermark
	unsynced  atomic.Int64  // bytes between the two

	mu      sync.Mutex
	over    sync.Cond // a round is, or the log has failed
	running bool
	dirty   []dirtySegment // in order
}

// dirtySegment may have records that are not synced.
type dirtySegment struct {
	file vfs.File
	end  ident.Seq // of its end record; 0: it is appended to
}

// begin notes that the log goes on in f, after the record end.
func (s *syncer) begin(f vfs.File, end ident.Seq) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if n := len(s.dirty); n > 0 {
		s.dirty[n-1].end = end
	}
	s.dirty = append(s.dirty, dirtySegment{file: f})
}

// written moves the watermark to seq, over n bytes.
func (s *syncer) written(seq ident.Seq, n int64) {
	s.watermark.Store(uint64(seq))
	s.unsynced.Add(n)
}

func (s *syncer) wake() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.over.Broadcast()
}

func (s *syncer) sync(seq ident.Seq) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.synced.Load() < uint64(seq) && s.latch.err() == nil {
		if s.running {
			s.over.Wait()
			continue
		}
		s.running = true
		s.roundLocked()
		s.running = false
		s.over.Broadcast()
	}
	return s.latch.err()
}

// roundLocked syncs every segment that may need it, without the lock. A failure is latched before the next round can begin, whose
// syncs would succeed.
func (s *syncer) roundLocked() {
	n, reached, dirty := s.unsynced.Load(), ident.Seq(s.watermark.Load()), s.dirty
	s.mu.Unlock()
	err := s.disk.Sync(n, &s.stride, func() error {
		for i := range dirty {
			if err := dirty[i].file.Datasync(); err != nil {
				return s.latch.fail(err)
			}
		}
		return nil
	})
	s.mu.Lock()
	if err != nil {
		return
	}
	s.dirty = slices.DeleteFunc(s.dirty, func(d dirtySegment) bool { return d.end != 0 && d.end <= reached })
	s.unsynced.Add(-n)
	s.synced.Store(uint64(reached))
}

// Sync returns when every record up to seq, which the watermark has passed, is on stable storage. One fdatasync
// serves all who wait. A failure latches the log.
func (l *Log) Sync(seq ident.Seq) error { return l.syncer.sync(seq) }

// Watermark is the sequence up to which every record is completely written.
func (l *Log) Watermark() ident.Seq { return ident.Seq(l.syncer.watermark.Load()) }

// Synced is the sequence up to which every record is on stable storage.
func (l *Log) Synced() ident.Seq { return ident.Seq(l.syncer.synced.Load()) }

// Piled reports whether more is not synced than a flush should have to wait for.
func (l *Log) Piled() bool { return l.syncer.unsynced.Load() > l.syncer.stride.Bytes() }
