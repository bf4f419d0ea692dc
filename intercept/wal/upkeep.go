package wal

import (
	"slices"
	"time"
)

// upkeep is the log's only goroutine: it runs the supply, and shrinks a log that has become quiet. Then no timer runs.
func (l *Log) upkeep() {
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
		l.resupply(shrunk)
		l.supply.cool()
		spare = spare || l.supply.maker.keepSpare()
		was := limit
		if limit = l.share.Limit(); limit < was && l.opt.OnSqueeze != nil {
			l.opt.OnSqueeze()
		}
		if _, reason := l.supply.lack(); reason != nil && retry == nil && l.Err() == nil {
			retry = time.After(l.opt.Retry)
		}
		if !shrunk && idle == nil && l.Err() == nil {
			idle = time.After(l.opt.Idle)
		}
	}
}

// resupply makes segments ready and removes free files, all of them if the log has just shrunk. Removing is slow on some disks,
// so writers come first after each file.
func (l *Log) resupply(shrunk bool) {
	for l.Err() == nil {
		if l.supply.replenish() {
			l.mu.Lock()
			l.queue.changedLocked()
			l.mu.Unlock()
		} else if !l.supply.shed(shrunk && l.supply.idle()) {
			return
		}
	}
}

// shrink gives back the parts of its files that a quiet log does not need: what lies before its start, after a cut, and far beyond its
// tail. It writes no record, so that no point is made. false: the log is not quiet.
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
		if err := t.apply(); err != nil { // no record is harmed
			l.opt.Logger.Warn("a quiet log keeps room that it does not need", "file", t.name, "reason", err)
		}
		l.share.Add(-t.gain)
	}
	return true
}

// shrunkFile is a file as it is to become.
type shrunkFile struct {
	logFile
	gain int64 // bytes
}

// shrink gives up what f has outside its header and [from, end), if that is more than least bytes. The disk follows with apply.
func (f *logFile) shrink(from, end, least int64) shrunkFile {
	t := shrunkFile{logFile: *f}
	t.room = min(f.room, end)
	t.punched = max(f.punched, min(from, t.room)/PageBytes*PageBytes-PageBytes)
	if t.gain = f.taken() - t.taken(); t.gain <= least {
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
