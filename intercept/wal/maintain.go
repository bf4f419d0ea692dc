package wal

import (
	"slices"
	"time"
)

// maintain is the log's only background goroutine. It prepares and removes files, and shrinks the
// log when it becomes idle. After that no timer runs until maintain is woken again.
func (l *Log) maintain() {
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
	files = slices.DeleteFunc(files, func(t shrunkFile) bool { return t.gain == 0 })
	if len(files) == 0 || l.Err() != nil || l.opt.BeforeShrink != nil && l.opt.BeforeShrink() != nil {
		return true
	}

	for _, t := range files {
		if err := t.apply(); err != nil { // a failure damages no record
			l.opt.Logger.Warn("cannot free the unused disk space of an idle write log", "file", t.name, "err", err)
		}
		l.share.Add(-t.gain)
	}

	return true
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
