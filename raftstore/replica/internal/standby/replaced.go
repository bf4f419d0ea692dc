package standby

import (
	"context"
	"slices"

	"github.com/weirstor/weir/raftstore/disk"
)

// isReplaced reports whether the newest point lacks the volume of a detaching disk, and has the
// volume of a disk that replaces it.
func (f *follower) isReplaced() bool {
	f.manager.mu.Lock()
	specs := slices.Clone(f.manager.specs)
	f.manager.mu.Unlock()

	replacements := slices.DeleteFunc(specs, func(s disk.Spec) bool { return !s.Replaces(f.d.Spec()) })
	if len(replacements) == 0 || f.d.Status().State != disk.Clean {
		return false
	}

	f.awaitDeletion()
	newest := f.g.Newest()
	if newest == nil || f.follows() {
		return false
	}
	return slices.ContainsFunc(replacements, func(s disk.Spec) bool { return newest.Complete(s.Volume) })
}

// awaitDeletion waits, at most for stallMax, while a queued point may delete the disk's volume. A
// gateway detaches the disk as soon as that point is committed, which can be before it is ingested.
func (f *follower) awaitDeletion() {
	ctx, cancel := context.WithTimeout(f.s.Ctx, stallMax)
	defer cancel()

	for {
		changed, err := f.g.Watch()
		if err != nil || len(f.g.Pending()) == 0 || !f.follows() {
			return
		}

		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}
