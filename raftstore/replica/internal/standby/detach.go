package standby

import (
	"errors"
	"time"

	"github.com/weirstor/weir/raftstore/disk"
)

const (
	stallMax     = 10 * time.Second // that a change of a disk which is let go may stand still, before it is cut off
	probeTimeout = time.Second      // that a look at disks may take
	closeMax     = 20 * time.Second // that the end of the set waits for disks: what a dead file server keeps, nothing can end
)

// detach ends the following of a disk. One that follows no more is left with a mark, and at a point: a change that has begun is finished,
// unless the disk stands still.
func (f *follower) detach(letGo bool) {
	defer close(f.gone)
	if letGo {
		f.stayAtPoint()
	}
	f.cancel()
	<-f.done
	end := f.d.Close
	if letGo {
		end = f.d.LetGo
	}
	err := end()
	if err != nil {
		f.s.Opt.Logger.Error("replica: let go of a disk", "disk", f.d.Spec().ID, "place", f.d.Spec().Place, "err", err)
	}
	f.g.Unpin(f.d.Spec().ID)
	f.g.Schedule() // a group that the node has left gets no other turn to forget what the disk needed
	f.manager.detached(f, err)
}

// stayAtPoint lets the change that has begun end, and no other begin.
func (f *follower) stayAtPoint() {
	f.d.Leave()
	close(f.leaving)
	f.finish()
}

// detached takes note that a disk is closed, with the error of that.
func (t *Manager) detached(f *follower, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.detaching, f)
	if errors.Is(err, disk.ErrTorn) {
		st := f.d.Status()
		st.State, st.Err = disk.Detached, err
		t.torn[st.Spec.ID] = st
	}
}

// finish returns when the change that is under way at the disk is made, or will not be. Where nothing has been shown yet, there is
// nothing to save.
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

// detachPoll is between two looks whether a disk that is let go has come to its point.
const detachPoll = 20 * time.Millisecond

// Close ends the following of all disks, for the end of the set.
func (t *Manager) Close() error {
	t.mu.Lock()
	for _, f := range t.byID {
		t.detaching[f] = true
		go f.detach(false)
	}
	clear(t.byID)
	var all []*follower
	for f := range t.detaching {
		all = append(all, f)
	}
	t.mu.Unlock()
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
