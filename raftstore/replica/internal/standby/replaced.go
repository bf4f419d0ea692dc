package standby

import "github.com/weirstor/weir/raftstore/disk"

// isReplaced reports whether the newest point lacks the volume of a detaching disk, and has the
// volume of a disk that replaces it.
func (f *follower) isReplaced() bool {
	if f.follows() || f.d.Status().State != disk.Clean {
		return false
	}

	f.manager.mu.Lock()
	specs := f.manager.specs
	f.manager.mu.Unlock()

	newest := f.g.Newest()
	for _, s := range specs {
		if newest != nil && s.Replaces(f.d.Spec()) && newest.Complete(s.Volume) {
			return true
		}
	}

	return false
}
