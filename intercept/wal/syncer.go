package wal

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/weirstor/weir/intercept/fair"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs"
)

// syncer implements group commit. The first caller that needs a sync runs a round, which also
// serves all other waiters. syncer guards the list of segments that may need a sync, and calls the
// latch and the disk's time accounting.
type syncer struct {
	latch  *latch
	disk   *fair.User
	stride fair.SyncSizer

	watermark                 atomic.Uint64 // every record up to here is completely written
	synced                    atomic.Uint64 // every record up to here is on stable storage; ≤ watermark
	writtenBytes, syncedBytes atomic.Int64  // bytes logged up to watermark and up to synced

	mu      sync.Mutex
	over    sync.Cond // signaled when a round ends or the log fails
	running bool
	dirty   []dirtySegment // in log order
}

// dirtySegment is a segment that may hold unsynced records.
type dirtySegment struct {
	file   vfs.File
	end    ident.Seq // sequence number of the end record; 0 for the current segment
	logged int64     // bytes logged up to end
}

// begin records that the log continues in f. end is the sequence number of the previous segment's
// end record, and logged is the number of bytes logged up to it.
func (s *syncer) begin(f vfs.File, end ident.Seq, logged int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if n := len(s.dirty); n > 0 {
		s.dirty[n-1].end, s.dirty[n-1].logged = end, logged
	}
	s.dirty = append(s.dirty, dirtySegment{file: f})
}

// written advances the watermark to seq, which covers n more bytes.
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

// roundLocked syncs the oldest dirty segment, releasing the lock during the I/O. It syncs only one
// segment so that no caller waits for segments written after its own records. A failure is latched
// before the next round can begin, because a repeated fdatasync would falsely succeed.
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

// Sync blocks until every record up to seq is on stable storage. seq must not be above the
// watermark. Concurrent callers share one fdatasync. An error is latched and fails the log.
func (l *Log) Sync(seq ident.Seq) error { return l.syncer.sync(seq) }

// Watermark is the sequence up to which every record is completely written.
func (l *Log) Watermark() ident.Seq { return ident.Seq(l.syncer.watermark.Load()) }

// Synced is the sequence up to which every record is on stable storage.
func (l *Log) Synced() ident.Seq { return ident.Seq(l.syncer.synced.Load()) }

// SyncedBytes returns how many of the bytes that were logged since the log was opened are on stable
// storage.
func (l *Log) SyncedBytes() int64 { return l.syncer.syncedBytes.Load() }

// NeedsSync reports whether too much data is unsynced. While hosts are flushing, the threshold is
// the amount that a flush should have to wait for. Otherwise it is a quarter of the log's limit,
// because data must reach the disk before its space can be freed.
func (l *Log) NeedsSync() bool {
	s := &l.syncer
	n := s.writtenBytes.Load() - s.syncedBytes.Load()
	return n > s.stride.Bytes() && (n > l.Limit()/4 || s.disk.Flushing())
}

// SyncOldest syncs the oldest segment that has unsynced records.
func (l *Log) SyncOldest() error { return l.Sync(min(l.Synced()+1, l.Watermark())) }
