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

	watermark                 atomic.Uint64 // every record up to here is completely written
	synced                    atomic.Uint64 // every record up to here is on stable storage; ≤ watermark
	writtenBytes, syncedBytes atomic.Int64  // that were logged up to each of the two

	mu      sync.Mutex
	over    sync.Cond // a round is, or the log has failed
	running bool
	dirty   []dirtySegment // in order
}

// dirtySegment may have records that are not synced.
type dirtySegment struct {
	file   vfs.File
	end    ident.Seq // of its end record; 0: it is appended to
	logged int64     // bytes up to there
}

// begin notes that the log goes on in f, after the record end and so many bytes.
func (s *syncer) begin(f vfs.File, end ident.Seq, logged int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if n := len(s.dirty); n > 0 {
		s.dirty[n-1].end, s.dirty[n-1].logged = end, logged
	}
	s.dirty = append(s.dirty, dirtySegment{file: f})
}

// written moves the watermark to seq, over n bytes.
func (s *syncer) written(seq ident.Seq, n int64) {
	s.watermark.Store(uint64(seq))
	s.writtenBytes.Add(n)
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

// roundLocked syncs the oldest segment that needs it, without the lock: nobody waits for what has piled up after its own records. A
// failure is latched before the next round can begin, whose sync would succeed.
func (s *syncer) roundLocked() {
	logged, reached, d := s.writtenBytes.Load(), ident.Seq(s.watermark.Load()), s.dirty[0]
	whole := d.end != 0 && d.end <= reached
	if whole {
		logged, reached = d.logged, d.end
	}
	s.mu.Unlock()
	err := s.disk.Sync(logged-s.syncedBytes.Load(), &s.stride, d.file.Datasync)
	if err != nil {
		_ = s.latch.fail(err)
	}
	s.mu.Lock()
	if err != nil {
		return
	}
	if whole {
		s.dirty = slices.Delete(s.dirty, 0, 1)
	}
	s.syncedBytes.Store(logged)
	s.synced.Store(uint64(reached))
}

// Sync returns when every record up to seq, which the watermark has passed, is on stable storage. One fdatasync
// serves all who wait. A failure latches the log.
func (l *Log) Sync(seq ident.Seq) error { return l.syncer.sync(seq) }

// Watermark is the sequence up to which every record is completely written.
func (l *Log) Watermark() ident.Seq { return ident.Seq(l.syncer.watermark.Load()) }

// Synced is the sequence up to which every record is on stable storage.
func (l *Log) Synced() ident.Seq { return ident.Seq(l.syncer.synced.Load()) }

// Piled reports whether too much is not synced: more than a flush should wait for while somebody flushes, else a quarter of the
// log, all of which has to reach the disk before it can be freed.
func (l *Log) Piled() bool {
	s := &l.syncer
	n := s.writtenBytes.Load() - s.syncedBytes.Load()
	return n > s.stride.Bytes() && (n > l.Limit()/4 || s.disk.Flushing())
}

// SyncOldest syncs the oldest segment that needs it.
func (l *Log) SyncOldest() error { return l.Sync(min(l.Synced()+1, l.Watermark())) }
