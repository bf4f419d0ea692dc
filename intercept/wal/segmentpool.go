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
	filesMin     = 4  // files granted regardless of the budget; with fewer, writers would wait for each destage
	readyMax     = 32 // maximum number of ready segments
	readyDivisor = 8  // at most 1/readyDivisor of the log's limit is prepared in advance
)

// segmentPool prepares segments before they are needed. The life cycle of a file is:
//
//	new or free ─replenish→ ready ─take→ in the log ─give→ free ─shed→ removed
//
// segmentPool guards the ready segments and the free files, and calls the fileMaker, the latch and
// the log's share of the budget. Methods that do disk I/O are called only by the log's goroutine.
// Ready segments are removed only under the log's lock.
type segmentPool struct {
	opt   *Options
	maker fileMaker
	latch *latch
	share *fair.Share
	warm  int64 // bytes of free files that stay in the page cache

	mu         sync.Mutex
	ready      []*segment // sorted by number
	free       []logFile  // reused last in, first out
	files      int        // number of files in any state
	nextName   int        // index in the name of the next new file
	lastNumber uint64     // highest segment number assigned
	appetite   rateEstimator
	need       int64 // size of a waiting batch that fits no ready segment; 0 if there is none
	exhausted  bool  // a segment is needed and cannot be provided until a file is freed
	reason     error // why the disk has no space for a file; cleared by a successful replenish
	failed     bool  // preparing a segment failed; no new file is created until retry is called
}

// fittingLocked returns the index of the first ready segment that fits a batch of n bytes, or -1.
func (p *segmentPool) fittingLocked(n int64) int {
	return slices.IndexFunc(p.ready, func(s *segment) bool { return n <= BatchBytesMax(s.room) })
}

// has reports whether a segment is ready for a batch of n bytes.
func (p *segmentPool) has(n int64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.fittingLocked(n) >= 0
}

// request records that a batch of n bytes is waiting for a segment.
func (p *segmentPool) request(n int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.fittingLocked(n) < 0 {
		p.need = n
	}
}

// shortage reports whether a segment is needed but cannot be provided. reason is non-nil if the
// cause is the disk rather than the budget.
func (p *segmentPool) shortage() (exhausted bool, reason error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.exhausted, p.reason
}

// take removes and returns the first ready segment that fits a batch of n bytes. The caller has
// checked with has that there is one. Ready segments before it are freed, because segment numbers
// must increase.
func (p *segmentPool) take(n int64) *segment {
	p.mu.Lock()
	defer p.mu.Unlock()
	i := p.fittingLocked(n)
	s := p.ready[i]
	p.giveLocked(p.ready[:i])
	p.ready = slices.Delete(p.ready, 0, i+1)
	p.appetite.begin(s.room, time.Now())
	return s
}

// give adds the files of segments that are no longer needed to the free list.
func (p *segmentPool) give(list []*segment) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.giveLocked(list)
}

func (p *segmentPool) giveLocked(list []*segment) {
	for _, s := range list {
		p.free, p.exhausted = append(p.free, s.logFile), false
	}
}

// inUseLocked returns the number of files that are in the log or are being prepared.
func (p *segmentPool) inUseLocked() int { return p.files - len(p.ready) - len(p.free) }

func (p *segmentPool) urgent() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.need > 0 || !p.appetite.shouldPrezero(time.Now(), p.inUseLocked())
}

// retry lets the next replenish try the disk again.
func (p *segmentPool) retry() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failed = false
}

// replenish prepares the missing segments concurrently, because a busy disk syncs several headers
// as fast as one. It reports whether the state has changed, so that waiting writers should be
// woken.
func (p *segmentPool) replenish() bool {
	diskRoom := p.maker.availableBytes()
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
			if made[i], err = p.makeReady(f, first+uint64(i)); err != nil && !isOutOfSpace(err) {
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

func (p *segmentPool) makeReady(f logFile, number uint64) (*segment, error) {
	s, err := p.maker.segment(f, number)
	if err != nil {
		p.fileRemoved(f)
	}
	return s, err
}

// fileRemoved subtracts a removed file from the file count and from the log's share of the budget.
func (p *segmentPool) fileRemoved(f logFile) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.files--
	p.share.Add(-f.diskUsage())
}

// noteLocked records why the disk has no space, and logs a warning when the condition begins.
func (p *segmentPool) noteLocked(reason error) {
	if p.reason == nil && isOutOfSpace(reason) {
		p.opt.Logger.Warn("no further log segment can be created; retrying until there is space", "dir", p.opt.Dir, "reason", reason)
	}
	p.reason = reason
}

// planLocked chooses the files to prepare: one if no suitable segment is ready, and more according
// to the write rate as far as space allows. It chooses short files unless the log is busy and its
// limit allows several full-length ones.
func (p *segmentPool) planLocked(diskRoom int64, now time.Time) (files []logFile) {
	least, limit := p.opt.fileBytesFor(p.need), p.share.Limit()
	size, missing := least, min(p.appetite.readyBytes(now), limit/readyDivisor)
	if missing > p.opt.ShortBytes && limit >= filesMin*p.opt.SegmentBytes && p.reason == nil {
		size = p.opt.SegmentBytes
	}

	for _, s := range p.ready {
		missing -= s.room
	}

	lacking, refused := p.fittingLocked(p.need) < 0, false
	for lacking || missing > 0 && len(p.ready)+len(files) < readyMax {
		f, ok := p.obtainLocked(size, &diskRoom)
		if refused = !ok; refused && lacking {
			f, ok = p.forceObtainLocked(least, diskRoom)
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

// obtainLocked returns a free file of at least size bytes, or a new one within the budget and
// diskRoom.
func (p *segmentPool) obtainLocked(size int64, diskRoom *int64) (logFile, bool) {
	if f, ok := p.reuseLocked(size); ok {
		return f, true
	}
	if p.failed || size > *diskRoom || !p.share.Take(size) {
		return logFile{}, false
	}
	*diskRoom -= size
	return p.nameLocked(size), true
}

// forceObtainLocked is like obtainLocked, for a log that cannot continue without the file. A log
// with fewer than filesMin files may exceed the budget. Ready and free files do not count, as they
// are too short for the waiting batch.
func (p *segmentPool) forceObtainLocked(size, diskRoom int64) (logFile, bool) {
	f, ok := p.obtainLocked(size, &diskRoom)
	switch {
	case ok || p.failed:
	case p.inUseLocked() < filesMin:
		p.share.Add(size)
		return p.nameLocked(size), true
	case size > diskRoom:
		p.noteLocked(fmt.Errorf("new segment: %w: %d bytes are free in %s, and the log leaves %d", syscall.ENOSPC,
			diskRoom+p.opt.LeaveBytes, p.opt.Dir, p.opt.LeaveBytes))
	default:
		p.reason = nil // the budget is exhausted, not the disk
	}

	return f, ok
}

// reuseLocked removes and returns the most recently freed file that has at least size bytes and no
// hole.
func (p *segmentPool) reuseLocked(size int64) (logFile, bool) {
	for i, f := range slices.Backward(p.free) {
		if f.room >= size && f.punched == 0 {
			p.free = slices.Delete(p.free, i, i+1)
			return f, true
		}
	}
	return logFile{}, false
}

// nameLocked assigns the name of a new file. It does not create the file.
func (p *segmentPool) nameLocked(size int64) logFile {
	p.nextName++
	p.files++
	return logFile{name: segmentName(p.opt.Dir, p.nextName-1), room: size}
}

// first prepares the segment in which a new log begins or a recovered log continues. The segment
// has at least size bytes and may exceed the budget.
func (p *segmentPool) first(size int64) (*segment, error) {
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

// deleteSurplus deletes one free file that is not worth reusing or whose space is needed. If all is
// set, any free file qualifies. It returns false if no file qualifies.
func (p *segmentPool) deleteSurplus(all bool) bool {
	p.mu.Lock()
	all = all || p.exhausted && p.reason == nil || p.share.ShouldShrink()
	i := slices.IndexFunc(p.free, func(f logFile) bool { return all || f.punched > 0 || f.room < p.opt.ShortBytes })
	if i < 0 {
		p.mu.Unlock()
		return false
	}

	f := p.free[i]
	p.free = slices.Delete(p.free, i, i+1)
	p.mu.Unlock()

	p.maker.remove(f)
	p.fileRemoved(f)
	return true
}

// shrink shortens one ready segment and frees the others. It does nothing and returns false if a
// segment was started within Options.Idle or a needed segment is missing.
func (p *segmentPool) shrink() (shrunkFile, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.ready) == 0 || p.need > 0 || time.Since(p.appetite.began) < p.opt.Idle {
		return shrunkFile{}, false
	}
	p.giveLocked(p.ready[1:])
	p.ready, p.appetite = p.ready[:1], rateEstimator{}
	return p.ready[0].shrink(0, p.opt.ShortBytes, 0), true
}

// idle reports whether no segment has been started since the log was opened or last shrunk.
func (p *segmentPool) idle() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.appetite.burst == 0
}

func (p *segmentPool) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.giveLocked(p.ready)
	for _, f := range p.free {
		f.file.Close()
	}
	p.share.Leave()
}
