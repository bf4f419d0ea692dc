package wal

import (
	"fmt"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weirstor/weir/intercept/fair"
)

const (
	filesLeast   = 4  // that a log gets whatever the budget says: with fewer, writers would wait for each destage
	readyMost    = 32 // segments
	readyDivisor = 8  // part of the log's limit that is made ready at most
)

// supply keeps segments ready ahead of need. A file goes
//
//	new or free ─replenish→ ready ─take→ in the log ─give→ free ─shed→ removed
//
// It guards the ready and the free ones, and calls the maker, the latch and the log's share of the budget. Only the log's goroutine
// calls what touches the disk; ready segments go away only under the log's lock.
type supply struct {
	opt   *Options
	maker maker
	latch *latch
	share *fair.Share
	warm  int64 // bytes of free files that stay in the page cache

	mu         sync.Mutex
	ready      []*segment // by number
	free       []logFile  // the last one is used first
	files      int        // whatever their use
	nextName   int        // index in the name of the next new file
	lastNumber uint64     // highest segment number given out
	appetite   appetite
	need       int64 // bytes of a batch that waits and fits no ready segment; 0: none
	exhausted  bool  // what is lacking can not be had until a file is freed
	reason     error // why the disk has no room for a file; nil since one was made ready
	failed     bool  // making one has failed, and is not tried again before retry
}

// fittingLocked returns the index of the first ready segment that takes a batch of n bytes; -1 if there is none.
func (p *supply) fittingLocked(n int64) int {
	return slices.IndexFunc(p.ready, func(s *segment) bool { return n <= BatchBytesMax(s.room) })
}

// has reports whether a segment is ready for a batch of n bytes.
func (p *supply) has(n int64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.fittingLocked(n) >= 0
}

// ask notes that a batch of n bytes waits.
func (p *supply) ask(n int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.fittingLocked(n) < 0 {
		p.need = n
	}
}

// lack reports whether a segment is lacking that can not be had, and the reason if that is the disk and not the budget.
func (p *supply) lack() (exhausted bool, reason error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.exhausted, p.reason
}

// take returns the segment that has has found. Those before it are free again, since numbers only grow.
func (p *supply) take(n int64) *segment {
	p.mu.Lock()
	defer p.mu.Unlock()
	i := p.fittingLocked(n)
	s := p.ready[i]
	p.giveLocked(p.ready[:i])
	p.ready = slices.Delete(p.ready, 0, i+1)
	p.appetite.begin(s.room, time.Now())
	return s
}

// give takes back the files of segments that nobody needs.
func (p *supply) give(list []*segment) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.giveLocked(list)
}

func (p *supply) giveLocked(list []*segment) {
	for _, s := range list {
		p.free, p.exhausted = append(p.free, s.logFile), false
	}
}

func (p *supply) hurried() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.need > 0 || !p.appetite.worthZeroes(time.Now())
}

// retry lets the next replenish try the disk again.
func (p *supply) retry() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failed = false
}

// replenish makes ready what is missing, all at once: a busy disk makes several headers durable in the time of one. It reports
// whether there is news for those who wait.
func (p *supply) replenish() bool {
	diskRoom := p.maker.diskRoom()
	p.mu.Lock()
	was := p.exhausted
	files := p.planLocked(diskRoom, time.Now())
	first, news := p.lastNumber+1, p.exhausted != was
	p.lastNumber += uint64(len(files))
	p.mu.Unlock()
	if len(files) == 0 {
		return news
	}
	made := make([]*segment, len(files))
	var all errgroup.Group
	for i, f := range files {
		all.Go(func() (err error) {
			if made[i], err = p.makeReady(f, first+uint64(i)); err != nil && !noRoom(err) {
				return p.latch.fail(err)
			}
			return err
		})
	}
	err := all.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ready = append(p.ready, slices.DeleteFunc(made, func(s *segment) bool { return s == nil })...)
	if p.fittingLocked(p.need) >= 0 {
		p.need = 0
	}
	p.failed = err != nil
	p.noteLocked(err)
	return true
}

func (p *supply) makeReady(f logFile, number uint64) (*segment, error) {
	s, err := p.maker.segment(f, number)
	if err != nil {
		p.gone(f)
	}
	return s, err
}

// gone takes a file out of the accounts.
func (p *supply) gone(f logFile) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.files--
	p.share.Add(-f.taken())
}

// noteLocked keeps why the disk has no room, and tells of it once.
func (p *supply) noteLocked(reason error) {
	if p.reason == nil && noRoom(reason) {
		p.opt.Logger.Warn("no further log segment can be made; it is tried again until there is room", "dir", p.opt.Dir, "reason", reason)
	}
	p.reason = reason
}

// planLocked chooses the files to make ready: one in any case, and what the appetite asks for as far as there is room. They are short
// unless the log is busy and its limit has room for several long ones.
func (p *supply) planLocked(diskRoom int64, now time.Time) (files []logFile) {
	least, limit := p.opt.roomFor(p.need), p.share.Limit()
	size, missing := least, min(p.appetite.ahead(now), limit/readyDivisor)
	if missing > p.opt.ShortBytes && limit >= filesLeast*p.opt.SegmentBytes && p.reason == nil {
		size = p.opt.SegmentBytes
	}
	for _, s := range p.ready {
		missing -= s.room
	}
	lacking, refused := p.fittingLocked(p.need) < 0, false
	for lacking || missing > 0 && len(p.ready)+len(files) < readyMost {
		f, ok := p.obtainLocked(size, &diskRoom)
		if refused = !ok; refused && lacking {
			f, ok = p.lastResortLocked(least, diskRoom)
		}
		if ok {
			files, missing, lacking = append(files, f), missing-f.room, false
		}
		if refused {
			break
		}
	}
	p.exhausted = lacking
	p.share.Want(refused && p.reason == nil)
	return files
}

// obtainLocked returns a free file of at least size bytes, or a new one within the budget and diskRoom.
func (p *supply) obtainLocked(size int64, diskRoom *int64) (logFile, bool) {
	if f, ok := p.reuseLocked(size); ok {
		return f, true
	}
	if p.failed || size > *diskRoom || !p.share.Take(size) {
		return logFile{}, false
	}
	*diskRoom -= size
	return p.nameLocked(size), true
}

// lastResortLocked is obtainLocked for a log that can not go on without the file. One with few files gets it beyond the budget;
// those that are too short for the batch that waits do not count.
func (p *supply) lastResortLocked(size, diskRoom int64) (logFile, bool) {
	f, ok := p.obtainLocked(size, &diskRoom)
	switch {
	case ok || p.failed:
	case p.files-len(p.ready)-len(p.free) < filesLeast:
		p.share.Add(size)
		return p.nameLocked(size), true
	case size > diskRoom:
		p.noteLocked(fmt.Errorf("new segment: %w: %d bytes are free in %s, and the log leaves %d", syscall.ENOSPC,
			diskRoom+p.opt.LeaveBytes, p.opt.Dir, p.opt.LeaveBytes))
	default:
		p.reason = nil // it is the budget
	}
	return f, ok
}

// reuseLocked returns the free file of at least size bytes that was used last.
func (p *supply) reuseLocked(size int64) (logFile, bool) {
	for i, f := range slices.Backward(p.free) {
		if f.room >= size && f.punched == 0 {
			p.free = slices.Delete(p.free, i, i+1)
			return f, true
		}
	}
	return logFile{}, false
}

// nameLocked returns a file that is still to be made.
func (p *supply) nameLocked(size int64) logFile {
	p.nextName++
	p.files++
	return logFile{name: segmentName(p.opt.Dir, p.nextName-1), room: size}
}

// first makes the segment in which a log begins or goes on after a start, of at least size bytes, whatever the budget says.
func (p *supply) first(size int64) (*segment, error) {
	p.mu.Lock()
	f, ok := p.reuseLocked(size)
	if !ok {
		p.share.Add(size)
		f = p.nameLocked(size)
	}
	p.lastNumber++
	number := p.lastNumber
	p.mu.Unlock()
	return p.makeReady(f, number)
}

// shed removes one free file that is of no use, or whose room is wanted, or with all any; false if there is none.
func (p *supply) shed(all bool) bool {
	p.mu.Lock()
	all = all || p.exhausted && p.reason == nil || p.share.Crowded()
	i := slices.IndexFunc(p.free, func(f logFile) bool { return all || f.punched > 0 || f.room < p.opt.ShortBytes })
	if i < 0 {
		p.mu.Unlock()
		return false
	}
	f := p.free[i]
	p.free = slices.Delete(p.free, i, i+1)
	p.mu.Unlock()
	p.maker.remove(f)
	p.gone(f)
	return true
}

// shrink keeps one ready segment, made short, and frees the others; false if a segment was begun within Options.Idle, or one is lacking.
func (p *supply) shrink() (shrunkFile, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.ready) == 0 || p.need > 0 || time.Since(p.appetite.began) < p.opt.Idle {
		return shrunkFile{}, false
	}
	p.giveLocked(p.ready[1:])
	p.ready, p.appetite = p.ready[:1], appetite{}
	return p.ready[0].shrink(0, p.opt.ShortBytes, 0), true
}

// idle reports whether no segment was begun since the start or the last shrink.
func (p *supply) idle() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.appetite.burst == 0
}

func (p *supply) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.giveLocked(p.ready)
	for _, f := range p.free {
		f.file.Close()
	}
	p.share.Leave()
}
