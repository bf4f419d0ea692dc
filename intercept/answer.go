package intercept

import (
	"fmt"
	"time"

	"github.com/weirstor/weir/intercept/fair"
	"github.com/weirstor/weir/intercept/ident"
)

// A host cannot detect that the gateway has lost its page cache. It treats every acknowledged write as stored, and its next
// flush succeeds because there is nothing left to sync. Writes are therefore made durable before they are acknowledged, unless
// the user has enabled cached writes for the volume.

// Cached reports whether writes without FUA are acknowledged before they are on stable storage.
func (v *Volume) Cached() bool { return v.cached.Load() }

// SetCached turns cached writes on or off; they are off by default. When they are on, a write without FUA is acknowledged as
// soon as it is in the log's page cache. It then survives a crash of the process, but survives a power loss only after a later
// Flush has returned. When they are off, every acknowledged write is on stable storage, including those acknowledged before
// this call. The setting is not persistent; see Options.Cached.
func (v *Volume) SetCached(on bool) error {
	v.cached.Store(on)
	if on {
		return nil
	}
	// A writer that saw the old value had already completed its write, so the watermark covers it.
	if err := v.group.log.Sync(v.group.log.Watermark()); err != nil {
		return fmt.Errorf("volume %q: %w", v.name, deviceError(err))
	}
	return nil
}

// awaitAck blocks until n bytes of writes that end at seq may be acknowledged: they are as durable as promised, and all
// throttling delays have passed. hungUp may be nil.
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
	return v.check(0, 0) // if the volume was deleted meanwhile, its image may have been released without these writes
}

// largeWriteBytes is the size from which a batch of writes is subject to the pauses that share the disk fairly between groups.
const largeWriteBytes = 64 << 10

// durable waits until all records up to seq are on stable storage and, in sync mode, committed.
func (g *Group) durable(seq ident.Seq, hungUp func() bool) error {
	g.disk.Flushes()
	if err := g.log.Sync(seq); err != nil {
		return err
	}
	return g.commitWaits.await(seq, hungUp)
}
