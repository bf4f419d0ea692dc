package disk

import (
	"context"
	"sync"
	"time"
)

// urgency orders the disks that are being changed.
type urgency uint8

const (
	bulk    urgency = iota // a large change, and whatever only reads
	small                  // metadata of a file system, and changes of at most smallBlocks
	awaited                // somebody waits for the disk: weir wait, a cutover
)

const (
	smallBlocks = 4096 // of a change that goes before larger ones of other disks: 16 MiB

	// A disk gives way for giveWayMax at a time, and then works for workMin whatever others do: a fifth of the time is its own.
	giveWayMax = time.Second
	workMin    = giveWayMax / 4
)

// urgencyOf returns how urgent a change of so many blocks is.
func urgencyOf(blocks uint64) urgency {
	if blocks > smallBlocks {
		return bulk
	}
	return small
}

// Precedence has the disks that share it give way, between two steps of their work, while more urgent changes of others
// are made. What a disk shows, and the order in which its own blocks are written, do not depend on it. The zero value is
// ready for use, by several goroutines.
type Precedence struct {
	mu   sync.Mutex
	jobs map[*job]bool
	news chan struct{} // closed when who gives way to whom may have changed; nil: nobody waits for that
}

// job is the work at one disk. All but free is guarded by the lock of its Precedence.
type job struct {
	of      *Precedence
	free    time.Time // until then it does not give way; belongs to the goroutine that works
	usual   urgency   // while nobody waits for the disk
	waiting *int      // who waits for it
	moved   time.Time // when its latest step began: one that stands still delays nobody
}

// begin enters work at a disk for which *waiting wait. It ends with end.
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

// become says how urgent the work is while nobody waits for the disk.
func (j *job) become(u urgency) { j.of.change(func() { j.usual = u }) }

// change makes a change and has those that give way look again.
func (p *Precedence) change(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f()
	if p.news != nil {
		close(p.news)
		p.news = nil
	}
}

// step is called before each step. It waits while more urgent work is done, for giveWayMax at most. Errors: of ctx.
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

// outranked returns nil when j may make a step, else what is closed when it is to look again.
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

// Hurry has other disks of the same Precedence give way to this one until release is called.
func (d *Disk) Hurry() (release func()) {
	d.opt.Precedence.change(func() { d.waiting++ })
	return func() { d.opt.Precedence.change(func() { d.waiting-- }) }
}
