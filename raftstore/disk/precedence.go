package disk

import (
	"context"
	"sync"
	"time"
)

// urgency is the I/O priority of the work on a disk.
type urgency uint8

const (
	bulk    urgency = iota // large changes and read-only work
	small                  // file system metadata, and changes of at most smallBlocks
	awaited                // a caller is waiting for the disk: weir wait, or a cutover
)

const (
	smallBlocks = 4096 // the largest change that gets priority over bigger ones on other disks: 16 MiB

	// A disk yields for at most giveWayMax at a time and then works for workMin regardless of other disks, so it gets
	// at least a fifth of the time.
	giveWayMax = time.Second
	workMin    = giveWayMax / 4
)

// urgencyOf returns the urgency of a change of the given number of blocks.
func urgencyOf(blocks uint64) urgency {
	if blocks > smallBlocks {
		return bulk
	}
	return small
}

// Precedence schedules the disks that share it: between two steps of its work, a disk yields while others have more
// urgent changes. This affects neither a disk's content nor the order in which its own blocks are written. The zero
// value is ready for use and is safe for concurrent use.
type Precedence struct {
	mu   sync.Mutex
	jobs map[*job]bool
	news chan struct{} // closed when priorities may have changed; nil if nobody is waiting
}

// job is an operation on one disk. All fields except free are guarded by the mutex of its Precedence.
type job struct {
	of      *Precedence
	free    time.Time // the job does not yield before this time; owned by the working goroutine
	usual   urgency   // urgency while nobody waits for the disk
	waiting *int      // number of callers waiting for the disk
	moved   time.Time // start of the latest step; a stalled job delays no other
}

// begin registers a job, which lasts until its end method is called. *waiting counts the callers waiting for the disk.
func (p *Precedence) begin(waiting *int) *job {
	j := &job{of: p, waiting: waiting, moved: time.Now()}
	p.change(func() {
		if p.jobs == nil {
			p.jobs = map[*job]bool{}
		}
		p.jobs[j] = true
	})
	return j
}

func (j *job) end() { j.of.change(func() { delete(j.of.jobs, j) }) }

// become sets the urgency that the job has while nobody waits for the disk.
func (j *job) become(u urgency) { j.of.change(func() { j.usual = u }) }

// change runs f under the mutex and wakes the yielding jobs, so that they check again.
func (p *Precedence) change(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f()
	if p.news != nil {
		close(p.news)
		p.news = nil
	}
}

// step must be called before each step. It waits for at most giveWayMax while more urgent work is running. It fails
// only with ctx's error.
func (j *job) step(ctx context.Context) error {
	if news := j.outranked(); news != nil {
		if err := j.giveWay(ctx, news); err != nil {
			return err
		}
	}
	return ctx.Err()
}

func (j *job) giveWay(ctx context.Context, news <-chan struct{}) error {
	enough := time.NewTimer(giveWayMax)
	defer enough.Stop()
	for news != nil {
		select {
		case <-news:
			news = j.outranked()
		case <-enough.C:
			j.free = time.Now().Add(workMin)
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// outranked returns nil if j may take a step. Otherwise it returns a channel that is closed when j should check again.
func (j *job) outranked() <-chan struct{} {
	now, p := time.Now(), j.of
	p.mu.Lock()
	defer p.mu.Unlock()
	if now.After(j.free) {
		for o := range p.jobs {
			if o.urgencyLocked() > j.urgencyLocked() && now.Sub(o.moved) < giveWayMax {
				if p.news == nil {
					p.news = make(chan struct{})
				}
				return p.news
			}
		}
	}
	j.moved = now
	return nil
}

func (j *job) urgencyLocked() urgency {
	if *j.waiting > 0 {
		return awaited
	}
	return j.usual
}

// Hurry gives this disk priority over the other disks of its Precedence until release is called.
func (d *Disk) Hurry() (release func()) {
	d.opt.Precedence.change(func() { d.waiting++ })
	return func() { d.opt.Precedence.change(func() { d.waiting-- }) }
}
