package disk

import (
	"context"
	"sync"
	"time"
)

// priority is the I/O priority of the work on a disk.
type priority uint8

const (
	bulk      priority = iota // large changes and read-only work
	important                 // large changes that consist mostly of metadata and small data
	small                     // changes of at most smallBlocks
	awaited                   // a caller is waiting for the disk: weir wait, or a cutover
)

const (
	smallBlocks = 4096 // the largest change that gets priority over bigger ones on other disks: 16 MiB

	// A disk yields for at most yieldMax at a time and then works for workMin regardless of other
	// disks, so it gets at least a fifth of the time.
	yieldMax = time.Second
	workMin  = yieldMax / 4
)

// priorityOf returns the priority of a change of the given number of blocks, of which notBulk hold
// no bulk data. A disk is unusable until its whole change is written, so all of its blocks have one
// priority.
func priorityOf(blocks, notBulk uint64) priority {
	switch {
	case blocks <= smallBlocks:
		return small
	case notBulk > blocks/2:
		return important
	}
	return bulk
}

// Scheduler schedules the disks that share it: between two steps of its work, a disk yields while
// others have more urgent changes. This affects neither a disk's content nor the order in which its
// own blocks are written. The zero value is ready for use and is safe for concurrent use.
type Scheduler struct {
	mu      sync.Mutex
	jobs    map[*job]bool
	changed chan struct{} // closed when priorities may have changed; nil if nobody is waiting
}

// job is an operation on one disk. All fields except free are guarded by the mutex of its
// Scheduler.
type job struct {
	of           *Scheduler
	free         time.Time // the job does not yield before this time; owned by the working goroutine
	basePriority priority  // priority while nobody waits for the disk
	waiting      *int      // number of callers waiting for the disk
	moved        time.Time // start of the latest step; a stalled job delays no other
}

// begin registers a job, which lasts until its end method is called. *waiting counts the callers
// waiting for the disk.
func (p *Scheduler) begin(waiting *int) *job {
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

// setPriority sets the priority that the job has while nobody waits for the disk.
func (j *job) setPriority(u priority) { j.of.change(func() { j.basePriority = u }) }

// change runs f under the mutex and wakes the yielding jobs, so that they check again.
func (p *Scheduler) change(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f()
	if p.changed != nil {
		close(p.changed)
		p.changed = nil
	}
}

// step must be called before each step. It waits for at most yieldMax while more urgent work is
// running. It fails only with ctx's error.
func (j *job) step(ctx context.Context) error {
	if news := j.outranked(); news != nil {
		if err := j.yield(ctx, news); err != nil {
			return err
		}
	}
	return ctx.Err()
}

func (j *job) yield(ctx context.Context, news <-chan struct{}) error {
	enough := time.NewTimer(yieldMax)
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

// outranked returns nil if j may take a step. Otherwise it returns a channel that is closed when j
// should check again.
func (j *job) outranked() <-chan struct{} {
	now, p := time.Now(), j.of
	p.mu.Lock()
	defer p.mu.Unlock()

	if now.After(j.free) {
		for o := range p.jobs {
			if o.priorityLocked() > j.priorityLocked() && now.Sub(o.moved) < yieldMax {
				if p.changed == nil {
					p.changed = make(chan struct{})
				}
				return p.changed
			}
		}
	}

	j.moved = now
	return nil
}

func (j *job) priorityLocked() priority {
	if *j.waiting > 0 {
		return awaited
	}
	return j.basePriority
}

// Prioritize gives this disk priority over the other disks of its Scheduler until release is
// called.
func (d *Disk) Prioritize() (release func()) {
	d.opt.Precedence.change(func() { d.waiting++ })
	return func() { d.opt.Precedence.change(func() { d.waiting-- }) }
}
