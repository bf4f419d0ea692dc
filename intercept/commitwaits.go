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

// SyncMode says when a Flush, or a write with FUA, returns (guarantee G3). Without On it returns when the log is on
// stable storage here. With On it returns only when a committed point holds what it covers too.
type SyncMode struct {
	On bool

	// DegradeAfter is how long the longest wait for a commit may take before the group goes on without waiting, until
	// commits keep up again. 0: it waits as long as it takes.
	DegradeAfter time.Duration
}

// SyncStatus is the mode of a group and how it is doing.
type SyncStatus struct {
	SyncMode
	Degraded bool // commits do not keep up: nothing waits for them at present
	Waiting  int  // calls that wait for a commit now
}

// commitWaits keeps flushes waiting for their commit. It guards the group's SyncMode: off, on, or on and degraded.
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

// SetSync changes the mode, for calls that wait already too. It is not kept over a restart.
func (g *Group) SetSync(m SyncMode) { g.commitWaits.set(m) }

func (w *commitWaits) set(m SyncMode) {
	w.Lock()
	w.SyncMode, w.Degraded = m, false
	w.Unlock()
	w.stacks.notify()
}

// SyncStatus returns the mode and how it is doing.
func (g *Group) SyncStatus() SyncStatus { return g.commitWaits.status() }

func (w *commitWaits) status() SyncStatus {
	w.Lock()
	defer w.Unlock()
	return w.SyncStatus
}

// ReleaseSync makes all calls that wait for a commit fail, now and from here on, so that the frontends can be closed while
// the provider is out of reach.
func (g *Group) ReleaseSync() { g.commitWaits.release() }

func (w *commitWaits) release() {
	w.Lock()
	w.released = true
	w.Unlock()
	w.stacks.notify()
}

// await returns when a committed point holds everything up to seq, as far as the mode demands it. What is up to
// seq must be on stable storage here. It fails once hungUp, if not nil, says that the host is gone: that would keep its volume from
// other hosts for as long as the provider is away.
func (w *commitWaits) await(seq ident.Seq, hungUp func() bool) error {
	if ok, _, err := w.decide(seq, 0); ok || err != nil {
		return err
	}
	w.addWaiting(1)
	defer w.addWaiting(-1)
	w.sealer.requestSeal() // after the reservation of seq: what is sealed holds it
	began := time.Now()
	for {
		changed := w.stacks.next()
		ok, left, err := w.decide(seq, time.Since(began))
		if ok || err != nil {
			return err
		}
		if hungUp != nil {
			if time.Since(began) >= hungUpEvery && hungUp() {
				return fmt.Errorf("%w: the host has left while its flush waited for a commit", target.ErrClosed)
			}
			left = min(cmp.Or(left, hungUpEvery), hungUpEvery)
		}
		waitChange(changed, left)
	}
}

const hungUpEvery = 250 * time.Millisecond

// waitChange waits for a change, or for left when that is above 0.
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

// decide decides whether a call that covers seq and has waited for some time may return. left is after which time to
// look again although nothing has changed; 0: never.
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

// degrade changes whether calls wait for commits, and tells of it once.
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
	w.logger.Warn("mode sync", "degraded", on, "reason", why)
	if w.onDegraded != nil {
		w.onDegraded(on, why)
	}
	w.stacks.notify()
}

// noteCommit ends a degradation when an epoch was committed in less time than a flush may wait.
func (w *commitWaits) noteCommit(sealed time.Time) {
	st := w.status()
	if took := w.now().Sub(sealed); st.Degraded && took < st.DegradeAfter {
		w.degrade(false, fmt.Sprintf("an epoch was committed %v after it was sealed", took.Round(time.Millisecond)))
	}
}
