package wal

import (
	"slices"
	"time"
)

// maintain is the log's only background goroutine. It prepares and removes files, and shrinks the
// log when it becomes idle. After that no timer runs until maintain is woken again.
func (l *Log) maintain() {
	l.shrinkCut()

	var retry, idle <-chan time.Time
	limit, spare := l.share.Limit(), false
	for {
		shrunk := false
		select {
		case <-l.done:
			return
		case <-l.kick:
		case <-retry:
			retry = nil
			l.supply.retry()
		case <-idle:
			idle, shrunk = nil, l.shrink()
		}

		l.refillPool(shrunk)
		l.supply.evictFree()
		spare = spare || l.supply.maker.keepSpare()

		was := limit
		if limit = l.share.Limit(); limit < was && l.opt.OnSqueeze != nil {
			l.opt.OnSqueeze()
		}
		if _, reason := l.supply.shortage(); reason != nil && retry == nil && l.Err() == nil {
			retry = time.After(l.opt.Retry)
		}
		if !shrunk && idle == nil && l.Err() == nil {
			idle = time.After(l.opt.Idle)
		}
	}
}

// refillPool prepares segments and deletes surplus free files, or all free files if the log has
// just shrunk. Deleting is slow on some disks, so it checks after each file whether writers need a
// segment.
func (l *Log) refillPool(shrunk bool) {
	for l.Err() == nil {
		if l.supply.replenish() {
			l.mu.Lock()
			l.queue.changedLocked()
			l.mu.Unlock()
		} else if !l.supply.deleteSurplus(shrunk && l.supply.idle()) {
			return
		}
	}
}

// shrink releases the disk space that an idle log does not need: the space before its start, after
// each cut, and far beyond its tail. It writes no record, so that it does not cause a recovery
// point. It returns false if the log is not idle.
func (l *Log) shrink() bool {
	l.mu.Lock()
	ready, ok := l.supply.shrink()
	if !ok {
		l.mu.Unlock()
		return false
	}

	files := []shrunkFile{ready}
	for _, s := range *l.live.Load() {
		end := s.room
		if s == l.mu.cur {
			end = align(l.mu.off, PageBytes) + l.opt.ShortBytes
		} else if s.cut > 0 {
			end = align(s.cut, PageBytes)
		}
		files = append(files, s.shrink(s.before(l.mu.start), end, l.opt.ShortBytes/2))
	}

	l.countLocked()
	l.mu.Unlock()

	if slices.ContainsFunc(files, func(t shrunkFile) bool { return t.gain > 0 }) && l.prepareShrink() {
		l.release(files)
	}
	return true
}

// shrinkCut releases the unused space of the segments that a recovery has ended. A reopened log
// continues in another file, so each start would otherwise take more disk space without any write.
func (l *Log) shrinkCut() {
	l.mu.Lock()
	start := l.mu.start // prepareShrink does not cover a later one
	l.mu.Unlock()

	isCut := func(s *segment) bool { return s.cut > 0 }
	if !slices.ContainsFunc(*l.live.Load(), isCut) || !l.prepareShrink() {
		return
	}

	l.mu.Lock()
	var files []shrunkFile
	for _, s := range *l.live.Load() {
		if isCut(s) {
			files = append(files, s.shrink(s.before(start), align(s.cut, PageBytes), 0))
		}
	}
	l.countLocked()
	l.mu.Unlock()

	l.release(files)
}

// prepareShrink ensures that no recovery needs the space before the log's start or after a cut. It
// reports whether it has succeeded.
func (l *Log) prepareShrink() bool {
	return l.Err() == nil && (l.opt.BeforeShrink == nil || l.opt.BeforeShrink() == nil)
}

// release gives the files their new shapes on the disk.
func (l *Log) release(files []shrunkFile) {
	for _, t := range files {
		if t.gain == 0 {
			continue
		}
		if err := t.apply(); err != nil { // a failure damages no record
			l.opt.Logger.Warn("cannot free the unused disk space of a write log", "file", t.name, "err", err)
		}
		l.share.Add(-t.gain)
	}
}

// shrunkFile describes the intended shape of a file after shrinking.
type shrunkFile struct {
	logFile
	gain int64 // bytes released
}

// shrink updates f to keep only its header and [from, end), if that releases more than least bytes.
// It does no I/O: the caller must call apply on the result.
func (f *logFile) shrink(from, end, least int64) shrunkFile {
	t := shrunkFile{logFile: *f}
	t.room = min(f.room, end)
	t.punched = max(f.punched, min(from, t.room)/PageBytes*PageBytes-PageBytes)
	if t.gain = f.diskUsage() - t.diskUsage(); t.gain <= least {
		return shrunkFile{}
	}
	f.room, f.punched = t.room, t.punched
	return t
}

func (t shrunkFile) apply() error {
	if err := t.file.Truncate(t.room); err != nil || t.punched == 0 {
		return err
	}
	return t.file.Punch(PageBytes, t.punched)
}
