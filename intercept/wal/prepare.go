package wal

import (
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weirstor/weir/intercept/vfs"
)

const (
	readyLeast = 3                      // segments made ready ahead of need
	readyMost  = 32                     // while writers fill them quickly
	readyTime  = 500 * time.Millisecond // that those which are ready last then: what a busy disk may take for a header
	zeroStep   = 1 << 20                // bytes
	zeroRate   = 40e6                   // bytes that writers log in a second, from which on new files are not written ahead of them
)

// prepare makes segments ready ahead of need: it heads freed files anew, makes new ones while the budget lasts, and
// drops from the page cache what will not be used soon. It is the log's only goroutine.
func (l *Log) prepare() {
	defer l.preparer.Done()
	retry := time.NewTicker(l.opt.Retry)
	defer retry.Stop()
	for {
		select {
		case <-l.done:
			return
		case <-l.kick:
		case <-retry.C:
			if !l.clearNoSpace() {
				continue
			}
		}
		for l.Err() == nil && l.prepareSome() {
		}
		l.holdSpare()
		l.cool()
	}
}

// clearNoSpace makes the next need try for a new file again; false if nothing was wrong.
func (l *Log) clearNoSpace() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	was := l.mu.noSpace
	l.mu.noSpace = false
	return was
}

// prepareSome makes segments ready, all that are missing during a burst; false when enough are, or none can be. Each needs
// the disk to make its header durable, and a busy disk does that for several in the time of one.
func (l *Log) prepareSome() bool {
	l.mu.Lock()
	var files []freeFile
	for n := l.missingLocked(time.Now()); len(files) < n && !l.exhaustedLocked(); {
		files = append(files, l.takeFreeLocked())
	}
	first := l.mu.lastNumber + 1
	l.mu.lastNumber += uint64(len(files))
	l.mu.Unlock()
	if len(files) == 0 {
		return false
	}
	made := make([]*segment, len(files))
	var all errgroup.Group
	for i := range files {
		all.Go(func() (err error) {
			if files[i].file == nil {
				if err := l.leave(l.opt.SegmentBytes); err != nil {
					return err
				}
			}
			if made[i], err = l.makeReady(&files[i], first+uint64(i), l.opt.SegmentBytes); err != nil && !noRoom(err) {
				err = l.fail(err)
			}
			return err
		})
	}
	return l.prepared(made, all.Wait())
}

// noRoom reports whether err says that there is no room for a segment, on the disk or among the files that may be open:
// nothing of the log is harmed, and it may go later.
func noRoom(err error) bool { return vfs.IsNoSpace(err) || vfs.IsNoFiles(err) }

// missingLocked is how many segments to make ready now. After a quiet time it is one by one, up to readyLeast. While
// writers fill segments quickly it is as many as they fill in readyTime.
func (l *Log) missingLocked(now time.Time) int {
	wanted := readyLeast
	if l.mu.filled > 0 && now.Sub(l.mu.rolled) < readyTime {
		wanted = int(min(max(readyTime/l.mu.filled, readyLeast), readyMost))
	}
	missing := max(0, wanted-len(l.mu.ready))
	if wanted == readyLeast {
		return min(1, missing)
	}
	return missing
}

// prepared takes in what was made ready, nil standing for what was not; err says why there was no room for all. It
// reports whether there was.
func (l *Log) prepared(made []*segment, err error) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	defer l.changedLocked()
	for _, s := range made {
		if s != nil {
			l.mu.ready = append(l.mu.ready, s)
		} else {
			l.mu.files-- // removed by makeReady
		}
	}
	if err == nil {
		l.mu.reason = nil
		return true
	}
	l.mu.noSpace = true
	if l.mu.reason == nil {
		l.opt.Logger.Warn("no further log segment can be made; it is tried again until there is room", "dir", l.opt.Dir, "reason", err)
	}
	l.mu.reason = err
	return false
}

// takeFreeLocked returns the free file that was used last, or a new name when none is free.
func (l *Log) takeFreeLocked() (f freeFile) {
	if n := len(l.mu.free); n > 0 {
		f, l.mu.free = l.mu.free[n-1], l.mu.free[:n-1]
		return f
	}
	f.name = segmentName(l.opt.Dir, l.mu.nextName)
	l.mu.nextName++
	l.mu.files++
	return f
}

// makeReady turns f into segment number, at least room bytes long, with its header on stable storage. Without room on the disk for that there is no
// file afterwards: one that nothing counts any more would take from the log's budget for ever.
func (l *Log) makeReady(f *freeFile, number uint64, room int64) (_ *segment, err error) {
	defer func() {
		if f.file != nil && noRoom(err) {
			l.discard(f)
		}
	}()
	if f.file == nil {
		if err := l.makeFile(f, room); err != nil {
			return nil, err
		}
	}
	size, err := f.file.Size()
	if err == nil && size < room { // its making was cut off by a crash, or it was a short one
		size, err = room, f.file.Allocate(0, room)
	}
	if err != nil {
		return nil, fmt.Errorf("length of segment %d: %w", number, err)
	}
	var random [8]byte
	_, _ = rand.Read(random[:]) // never fails: crypto/rand ends the process instead
	s := &segment{
		Header: Header{
			Group: l.opt.Group, Number: number, Incarnation: binary.LittleEndian.Uint64(random[:]),
			Bytes: l.opt.SegmentBytes, Synced: l.Synced(),
		},
		file: f.file, name: f.name, room: min(size, l.opt.SegmentBytes),
	}
	s.seed = seedOf(s.Incarnation)
	if _, err := f.file.WriteAt(s.encode(), 0); err != nil {
		return nil, fmt.Errorf("header of segment %d: %w", number, err)
	}
	if err := f.file.Datasync(); err != nil {
		return nil, fmt.Errorf("header of segment %d: %w", number, err)
	}
	return s, nil
}

// leave fails when a new file of n bytes would take what the log leaves free. A log has four segments in any case.
func (l *Log) leave(n int64) error {
	l.mu.Lock()
	files := l.mu.files
	l.mu.Unlock()
	free, ok := l.opt.FS.Free(l.opt.Dir)
	if files <= 4 || !ok || free-n >= l.opt.LeaveBytes {
		return nil
	}
	return fmt.Errorf("new segment: %w: %d bytes are free in %s, and the log leaves %d", syscall.ENOSPC, free, l.opt.Dir, l.opt.LeaveBytes)
}

// makeFile creates a segment file of room bytes, its name durable. After an error there is no file.
func (l *Log) makeFile(f *freeFile, room int64) (err error) {
	file, err := l.opt.FS.Create(f.name)
	if err != nil {
		return fmt.Errorf("new segment: %w", err)
	}
	f.file = file
	defer func() {
		if err != nil {
			l.discard(f)
		}
	}()
	if err := f.file.Allocate(0, room); err != nil {
		return fmt.Errorf("new segment: %w", err)
	}
	if err := l.writeZeroes(f.file, room); err != nil {
		return fmt.Errorf("new segment: %w", err)
	}
	if err := f.file.Datasync(); err != nil {
		return fmt.Errorf("new segment: %w", err)
	}
	if err := l.opt.FS.SyncDir(l.opt.Dir); err != nil {
		return fmt.Errorf("new segment: %w", err)
	}
	return nil
}

// discard closes and removes f.
func (l *Log) discard(f *freeFile) {
	f.file.Close()
	_ = l.opt.FS.Remove(f.name) // a file that stays is taken for a free one at the next start
	f.file = nil
}

// writeZeroes writes a new file once with zeroes, which makes every later fdatasync of it cheaper: the disk's blocks
// need not be marked as written then. It stops as soon as writers may have to wait for the segment or fill segments
// so fast that the zeroes would take from them more than they give: then the first use of the file writes it.
func (l *Log) writeZeroes(f vfs.File, n int64) error {
	z := make([]byte, min(n, zeroStep))
	for off := int64(0); off < n && !l.hurried(time.Now()); off += int64(len(z)) {
		step := min(int64(len(z)), n-off)
		if _, err := f.WriteAt(z[:step], off); err != nil {
			return err
		}
		f.StartWriteback(off, step)
	}
	return nil
}

// hurried reports whether no segment is ready, or the last segment was filled in little time and not long ago.
func (l *Log) hurried(now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	quick := time.Duration(float64(l.opt.SegmentBytes) / zeroRate * float64(time.Second))
	return len(l.mu.ready) == 0 || l.mu.filled > 0 && l.mu.filled < quick && now.Sub(l.mu.rolled) < quick
}
