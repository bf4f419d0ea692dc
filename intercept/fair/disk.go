package fair

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Disk is the time of one disk. A sync waits for all that the disk was given before, by anybody. So while hosts flush, large
// amounts are synced in short strides, and who has kept others waiting with one leaves the disk to them for a while.
// Safe for concurrent use.
type Disk struct {
	zero     time.Time    // of clock
	flushing atomic.Int64 // until when somebody counts as flushing, by clock

	mu      sync.Mutex
	syncing []running
	last    uint64 // id
}

const (
	// LargeBytes is from where on a sync takes its time for the bytes and not for the round trip.
	LargeBytes = 256 << 10

	flushingFor = 2 * time.Second // after a flush

	// payback is how many times as long as it has kept a small sync waiting a group of the same weight pauses. One would be even,
	// but what was synced is also packaged and stored, on processors and maybe a disk that the same neighbours need. With this
	// many, flushes beside a flood keep about half their rate (docs/benchmarks.md).
	payback  = 12
	pauseMax = 400 * time.Millisecond
)

// NewDisk returns a disk that nobody uses yet.
func NewDisk() *Disk { return &Disk{zero: time.Now()} }

func (d *Disk) clock() time.Duration { return time.Since(d.zero) }

// User is one group on a Disk.
type User struct {
	disk   *Disk
	weight atomic.Int64
	resume atomic.Int64 // when its pause ends, by clock
}

// running is a sync that is under way.
type running struct {
	id     uint64
	user   *User
	large  bool
	began  time.Duration
	owed   float64 // ns of pause
	factor float64 // the highest that went into owed
}

// Join adds a group of weight 1. The disk keeps nothing of it between its syncs.
func (d *Disk) Join() *User {
	u := &User{disk: d}
	u.SetWeight(1)
	return u
}

// SetWeight sets the weight, at least 1.
func (u *User) SetWeight(weight int) { u.weight.Store(int64(weight)) }

// Flushes notes that a host waits for stable storage.
func (u *User) Flushes() { u.disk.flushing.Store(int64(u.disk.clock() + flushingFor)) }

// Flushing reports whether a host of any group has done so of late.
func (u *User) Flushing() bool { return int64(u.disk.clock()) < u.disk.flushing.Load() }

// Pause is how long the group shall wait before it gives the disk more large work.
func (u *User) Pause() time.Duration { return max(0, time.Duration(u.resume.Load())-u.disk.clock()) }

// Sync runs sync, which makes n bytes durable, and teaches stride how long that took.
func (u *User) Sync(n int64, stride *Stride, sync func() error) error {
	began := u.disk.clock()
	id := u.disk.begin(u, n, began)
	err := sync()
	now := u.disk.clock()
	u.disk.end(id, now)
	stride.learn(n, now-began)
	return err
}

func (d *Disk) begin(u *User, n int64, now time.Duration) (id uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.last++
	d.syncing = append(d.syncing, running{id: d.last, user: u, large: n >= LargeBytes, began: now})
	return d.last
}

func (d *Disk) end(id uint64, now time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	i := slices.IndexFunc(d.syncing, func(r running) bool { return r.id == id })
	r := d.syncing[i]
	d.syncing = slices.Delete(d.syncing, i, i+1)
	for i := range d.syncing {
		o := &d.syncing[i]
		together := max(0, now-max(r.began, o.began))
		r.delayed(o, together)
		o.delayed(&r, together)
	}
	// One pause serves all who have waited at the same time.
	if owed := time.Duration(min(r.owed, r.factor*float64(now-r.began))); owed > 0 {
		from := max(now, time.Duration(r.user.resume.Load()))
		r.user.resume.Store(int64(min(from+owed, now+pauseMax)))
	}
}

// delayed notes that r and o were under way together for a time.
func (r *running) delayed(o *running, together time.Duration) {
	if !r.large || r.user == o.user {
		return
	}
	ratio := float64(o.user.weight.Load()) / float64(r.user.weight.Load())
	factor := payback * ratio
	if o.large { // each had half of the disk; the heavier one gets it alone until their parts are as their weights
		factor = max(0, (ratio-1)/2)
	}
	r.owed += factor * float64(together)
	r.factor = max(r.factor, factor)
}
