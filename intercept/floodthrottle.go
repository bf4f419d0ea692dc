package intercept

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/intercept/fair"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/wal"
)

const (
	floodWindow   = 250 * time.Millisecond // how long after a large write a volume counts as flooded
	floodPauseMax = 100 * time.Millisecond
)

// floodThrottle protects the flushes of one volume from large writes to another volume of the same
// group. The volumes share a log, so a flush has to sync the large writes before it. The flooded
// volume then pauses for as long as that flush has waited, which leaves the log to the other
// volumes for half of the time. Package fair does the same between groups.
type floodThrottle struct {
	log    *wal.Log
	latest atomic.Pointer[flood] // of the volume with the latest large write
}

// flood is the state that a floodThrottle keeps for each volume.
type flood struct {
	mu      sync.Mutex
	until   time.Time     // the volume counts as flooded until then
	pending time.Duration // the pause that the next large write begins
	resume  time.Time     // the end of the current pause
}

func (f *flood) active(now time.Time) bool {
	if f == nil {
		return false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return now.Before(f.until)
}

// wroteLarge records a large write to the volume of f.
func (t *floodThrottle) wroteLarge(f *flood) {
	f.mu.Lock()
	f.until = time.Now().Add(floodWindow)
	f.mu.Unlock()
	t.latest.Store(f)
}

// sync syncs the log up to seq for the volume of own, and charges the wait to a flooded volume that
// has caused it.
func (t *floodThrottle) sync(own *flood, seq ident.Seq) error {
	began, before := time.Now(), t.log.SyncedBytes()
	err := t.log.Sync(seq)
	if f := t.latest.Load(); f.active(began) && !own.active(began) && t.log.SyncedBytes()-before >= fair.LargeBytes {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.pending = max(f.pending, min(time.Since(began), floodPauseMax)) // flushes that waited together share one pause
	}
	return err
}

// pause returns how long to delay the reply to a large write.
func (f *flood) pause() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	wait := max(f.pending, time.Until(f.resume))
	f.resume, f.pending = time.Now().Add(wait), 0
	return wait
}
