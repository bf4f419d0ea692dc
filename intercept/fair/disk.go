package fair

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Disk shares the I/O time of one disk among groups. A sync has to wait for all data that any group
// submitted before it. While hosts are flushing, large amounts are therefore synced in short chunks
// (see SyncSizer), and a group whose large sync delayed others pauses for a while. Disk is safe for
// concurrent use.
type Disk struct {
	zero     time.Time    // the origin of clock
	flushing atomic.Int64 // clock time until which hosts count as flushing

	mu      sync.Mutex
	syncing []running
	last    uint64 // the last id assigned to a sync
}

const (
	// LargeBytes is the size from which the duration of a sync depends on the amount of data rather
	// than on the disk's latency.
	LargeBytes = 256 << 10

	flushWindow = 2 * time.Second       // how long after a flush hosts count as flushing
	flushGapMax = 50 * time.Millisecond // the same for FlushingNow

	// pauseRatio is the ratio of a group's pause to the time for which it delayed a small sync of a
	// group with the same weight. A ratio of 1 would be fair for the disk alone, but the synced
	// data is also packaged and stored, using CPUs and perhaps a disk that the other groups need.
	// With this value, flushes keep about half their rate next to a group that writes at full speed
	// (tests/bench, job neighbours).
	pauseRatio = 12
	pauseMax   = 400 * time.Millisecond
)

// NewDisk returns a Disk without users.
func NewDisk() *Disk { return &Disk{zero: time.Now()} }

func (d *Disk) clock() time.Duration { return time.Since(d.zero) }

// FlushingNow reports whether a host has flushed within flushGapMax. The period is short, so that a
// node does not pace its writes while a cutover holds the hosts.
func (d *Disk) FlushingNow() bool {
	return int64(d.clock()+flushWindow-flushGapMax) < d.flushing.Load()
}

// User is one group on a Disk.
type User struct {
	disk   *Disk
	weight atomic.Int64
	resume atomic.Int64 // clock time at which the group's pause ends
}

// running describes a sync in progress.
type running struct {
	id     uint64
	user   *User
	large  bool
	began  time.Duration
	owed   float64 // pause accrued so far, in nanoseconds
	factor float64 // the highest factor that contributed to owed
}

// Join adds a group with weight 1. The Disk keeps no reference to the group between its syncs.
func (d *Disk) Join() *User {
	u := &User{disk: d}
	u.SetWeight(1)
	return u
}

// SetWeight sets the weight, at least 1.
func (u *User) SetWeight(weight int) { u.weight.Store(int64(weight)) }

// Flushes records that a host is waiting for its writes to reach stable storage.
func (u *User) Flushes() { u.disk.flushing.Store(int64(u.disk.clock() + flushWindow)) }

// Flushing reports whether a host of any group has flushed recently.
func (u *User) Flushing() bool { return int64(u.disk.clock()) < u.disk.flushing.Load() }

// Pause returns how long the group should wait before it submits more large I/O to the disk.
func (u *User) Pause() time.Duration { return max(0, time.Duration(u.resume.Load())-u.disk.clock()) }

// Sync calls sync, which makes n bytes durable, and updates stride with the time that it took.
func (u *User) Sync(n int64, stride *SyncSizer, sync func() error) error {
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
		r.addPause(o, together)
		o.addPause(&r, together)
	}

	// Cap the pause: syncs that were delayed at the same time share one pause.
	if owed := time.Duration(min(r.owed, r.factor*float64(now-r.began))); owed > 0 {
		from := max(now, time.Duration(r.user.resume.Load()))
		r.user.resume.Store(int64(min(from+owed, now+pauseMax)))
	}
}

// addPause adds to the pause that r owes for having run concurrently with o for the given time.
func (r *running) addPause(o *running, together time.Duration) {
	if !r.large || r.user == o.user {
		return
	}
	ratio := float64(o.user.weight.Load()) / float64(r.user.weight.Load())
	factor := pauseRatio * ratio
	if o.large { // each had half of the disk; the lighter one pauses until the shares match the weights
		factor = max(0, (ratio-1)/2)
	}
	r.owed += factor * float64(together)
	r.factor = max(r.factor, factor)
}
