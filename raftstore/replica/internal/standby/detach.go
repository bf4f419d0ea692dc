package standby

import (
	"errors"
	"time"

	"github.com/weirstor/weir/raftstore/disk"
)

const (
	stallMax     = 10 * time.Second // how long the update of a detaching disk may stall before it is cancelled
	probeTimeout = time.Second      // how long a probe of the disks may take
	closeMax     = 20 * time.Second // how long Close waits; I/O to a dead file server cannot be interrupted
)

// detach stops the follower and closes the disk. With final, the disk stops following for good: it is marked as detached, and an
// update in progress is first completed unless it stalls, so that the disk is left at a point.
func (f *follower) detach(final bool) {
	defer close(f.gone)
	if final {
		f.stayAtPoint()
	}
	f.cancel()
	<-f.done
	end := f.d.Close
	if final {
		end = f.d.LetGo
	}
	err := end()
	if err != nil {
		f.s.Opt.Logger.Error("replica: let go of a disk", "disk", f.d.Spec().ID, "place", f.d.Spec().Place, "err", err)
	}
	f.g.Unpin(f.d.Spec().ID)
	f.g.Schedule() // if the node has left the group, nothing else would forget the unpinned points
	f.manager.detached(f, err)
}

// stayAtPoint waits for the update in progress, and prevents further updates.
func (f *follower) stayAtPoint() {
	f.d.Leave()
	close(f.leaving)
	f.finish()
}

// detached records that a disk was closed with the result err.
func (m *Manager) detached(f *follower, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.detaching, f)
	if errors.Is(err, disk.ErrTorn) {
		st := f.d.Status()
		st.State, st.Err = disk.Detached, err
		m.torn[st.Spec.ID] = st
	}
}

// finish waits until the update in progress ends or stalls. It does not wait for a disk that has never reached a point, because
// there is no consistent state to preserve.
func (f *follower) finish() {
	tick := time.NewTicker(detachPoll)
	defer tick.Stop()
	moved, last := time.Now(), int64(-1)
	for {
		st := f.d.Status()
		if st.AppliedBytes != last {
			moved, last = time.Now(), st.AppliedBytes
		}
		if st.State != disk.Applying || st.Point.IsZero() || time.Since(moved) > stallMax {
			return
		}
		select {
		case <-f.done:
			return
		case <-f.ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// detachPoll is the interval at which finish checks the disk.
const detachPoll = 20 * time.Millisecond

// Close stops all followers and closes their disks, without marking them as detached.
func (m *Manager) Close() error {
	m.mu.Lock()
	for _, f := range m.byID {
		m.detaching[f] = true
		go f.detach(false)
	}
	clear(m.byID)
	var all []*follower
	for f := range m.detaching {
		all = append(all, f)
	}
	m.mu.Unlock()
	enough := time.NewTimer(closeMax)
	defer enough.Stop()
	for _, f := range all {
		select {
		case <-f.gone:
		case <-enough.C:
			return errors.New("a disk does not answer, and was not closed: " + f.d.Spec().Place)
		}
	}
	return nil
}
