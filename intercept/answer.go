package intercept

import (
	"fmt"
	"time"

	"github.com/weirstor/weir/intercept/fair"
	"github.com/weirstor/weir/intercept/ident"
)

// A host can not know that the gateway's machine has lost its memory: it takes what was answered for written, and its next
// flush finds nothing to make durable and succeeds. So a write is on stable storage before it is answered, unless somebody
// has chosen speed for a volume.

// Cached reports whether plain writes to the volume are answered before they are on stable storage.
func (v *Volume) Cached() bool { return v.cached.Load() }

// SetCached chooses between speed and safety of plain writes. With on, one is answered when the log's page cache has it: it
// survives the death of the process, and power loss only once a later Flush has returned. Without, as at first, all that was
// answered is on stable storage, also what was answered before this call. The choice is not kept over a restart: see
// Options.Cached.
func (v *Volume) SetCached(on bool) error {
	v.cached.Store(on)
	if on {
		return nil
	}
	// Who saw the old value has completed its write before, so that the watermark covers it.
	if err := v.group.log.Sync(v.group.log.Watermark()); err != nil {
		return fmt.Errorf("volume %q: %w", v.name, deviceError(err))
	}
	return nil
}

// awaitAck returns when n bytes of writes that end at seq may be answered: they are as durable as promised, and the host is welcome
// to write more. hungUp may be nil.
func (v *Volume) awaitAck(seq ident.Seq, n int64, fua bool, hungUp func() bool) (err error) {
	g, large := v.group, n >= largeWriteBytes
	switch {
	case fua:
		err = g.durable(seq, hungUp)
	case !v.cached.Load():
		if n < fair.LargeBytes {
			g.disk.Flushes()
		}
		err = g.log.Sync(seq)
	case g.log.Piled():
		large, err = true, g.log.SyncOldest()
	}
	if err != nil {
		return deviceError(err)
	}
	var wait time.Duration
	if large {
		wait = g.disk.Pause()
	}
	if g.destageThrottle.on.Load() {
		wait = max(wait, g.destageThrottle.wait(n, &v.throttleSchedule, len(g.stacks.table.Load().volumes), time.Now()))
	}
	time.Sleep(wait)
	g.replicationThrottle.delay(n)
	return v.check(0, 0) // deleted meanwhile: its image may have been given back without these writes
}

// largeWriteBytes is from where on writes that came together take part in the pauses that their group owes its neighbours.
const largeWriteBytes = 64 << 10

// durable returns when all up to seq is on stable storage, and committed where the mode demands that.
func (g *Group) durable(seq ident.Seq, hungUp func() bool) error {
	g.disk.Flushes()
	if err := g.log.Sync(seq); err != nil {
		return err
	}
	return g.commitWaits.await(seq, hungUp)
}
