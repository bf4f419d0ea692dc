package intercept

import (
	"fmt"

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

// answerable returns when a write that ends at seq may be answered. Only what asked for FUA waits for a commit too, where
// the mode demands that.
func (v *Volume) answerable(seq ident.Seq, fua bool) error {
	if !fua && v.cached.Load() {
		return nil
	}
	if err := v.group.log.Sync(seq); err != nil || !fua {
		return err
	}
	return v.group.commitWaits.await(seq)
}
