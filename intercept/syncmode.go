package intercept

import (
	"cmp"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/wal"
	"github.com/weirstor/weir/target"
)

// SyncMode determines when a Flush or a write with FUA returns (guarantee G3). If On is false, it
// returns once the local log is on stable storage. If On is true, it also waits until the data is
// in a committed point.
type SyncMode struct {
	On bool

	// DegradeAfter is the longest time to wait for a commit. After that the group stops waiting
	// until commits keep up again. Zero means no limit.
	DegradeAfter time.Duration
}

// SyncStatus is the sync mode of a group and its current state.
type SyncStatus struct {
	SyncMode
	Degraded bool // commits are too slow, so calls do not wait for them at present
	Waiting  int  // number of calls that are waiting for a commit
}

// commitWaits makes flushes wait for their commit in sync mode. It guards the group's SyncStatus.
type commitWaits struct {
	log        *wal.Log
	ledger     *ledger
	stacks     *stacks
	sealer     *sealer
	logger     *slog.Logger
	now        func() time.Time
	onDegraded func(degraded bool, why string) // may be nil

	sync.Mutex
	SyncStatus
	released bool
}

// SetSync changes the sync mode, also for calls that are already waiting. The setting is not
// persistent.
func (g *Group) SetSync(m SyncMode) { g.commitWaits.set(m) }

func (w *commitWaits) set(m SyncMode) {
	w.Lock()
	w.SyncMode, w.Degraded = m, false
	w.Unlock()
	w.stacks.notify()
}

// SyncStatus returns the sync mode and its current state.
func (g *Group) SyncStatus() SyncStatus { return g.commitWaits.status() }

func (w *commitWaits) status() SyncStatus {
	w.Lock()
	defer w.Unlock()
	return w.SyncStatus
}

// ReleaseSync fails all current and future calls that wait for a commit, so that the frontends can
// be closed while the provider is unreachable.
func (g *Group) ReleaseSync() { g.commitWaits.release() }

func (w *commitWaits) release() {
	w.Lock()
	w.released = true
	w.Unlock()
	w.stacks.notify()
}

// await waits until all records up to seq are committed, if the mode requires that. The records
// must already be durable locally. If hungUp is not nil, await fails once it reports that the host
// has disconnected. Otherwise the waiting call would lock other hosts out of the volume for as long
// as the provider is unreachable.
func (w *commitWaits) await(seq ident.Seq, hungUp func() bool) error {
	if ok, _, err := w.decide(seq, 0); ok || err != nil {
		return err
	}

	w.addWaiting(1)
	defer w.addWaiting(-1)

	w.sealer.requestSeal() // seq is already reserved, so the sealed epoch includes it

	began := time.Now()
	for {
		changed := w.stacks.next()
		ok, left, err := w.decide(seq, time.Since(began))
		if ok || err != nil {
			return err
		}

		if hungUp != nil {
			if time.Since(began) >= hungUpEvery && hungUp() {
				return fmt.Errorf("%w: the host disconnected while its flush was waiting for a commit", target.ErrClosed)
			}
			left = min(cmp.Or(left, hungUpEvery), hungUpEvery)
		}

		waitChange(changed, left)
	}
}

const hungUpEvery = 250 * time.Millisecond

// waitChange waits until changed is closed or, if left is positive, until that time has passed.
func waitChange(changed <-chan struct{}, left time.Duration) {
	var late <-chan time.Time
	if left > 0 {
		timer := time.NewTimer(left)
		defer timer.Stop()
		late = timer.C
	}
	select {
	case <-changed:
	case <-late:
	}
}

// decide reports whether a call that covers seq may return after it has waited for the given time.
// If not, left is the time after which to check again even if nothing changes, or 0 for no timeout.
func (w *commitWaits) decide(seq ident.Seq, waited time.Duration) (ok bool, left time.Duration, err error) {
	w.Lock()
	m, released := w.SyncStatus, w.released
	w.Unlock()

	switch {
	case !m.On || m.Degraded || !w.ledger.replicating.Load() || w.ledger.committedEnd() >= seq:
		return true, 0, nil
	case w.log.Err() != nil:
		return false, 0, w.log.Err()
	case released:
		return false, 0, fmt.Errorf("%w: the group is being closed; what was flushed is on the gateway and not committed", target.ErrClosed)
	case m.DegradeAfter == 0:
		return false, 0, nil
	case waited < m.DegradeAfter:
		return false, m.DegradeAfter - waited, nil
	}

	w.degrade(true, fmt.Sprintf("a flush has waited %v for its commit", m.DegradeAfter))
	return true, 0, nil
}

func (w *commitWaits) addWaiting(n int) {
	w.Lock()
	defer w.Unlock()
	w.Waiting += n
}

// degrade enters or leaves the degraded state, and reports each transition once.
func (w *commitWaits) degrade(on bool, why string) {
	w.Lock()
	changed := w.On && w.Degraded != on
	if changed {
		w.Degraded = on
	}
	w.Unlock()

	if !changed {
		return
	}

	w.logger.Warn("sync mode has entered or left the degraded state", "degraded", on, "reason", why)
	if w.onDegraded != nil {
		w.onDegraded(on, why)
	}

	w.stacks.notify()
}

// noteCommit ends the degraded state if the epoch was committed within DegradeAfter of being
// sealed.
func (w *commitWaits) noteCommit(sealed time.Time) {
	st := w.status()
	if took := w.now().Sub(sealed); st.Degraded && took < st.DegradeAfter {
		w.degrade(false, fmt.Sprintf("an epoch was committed %v after it was sealed", took.Round(time.Millisecond)))
	}
}
